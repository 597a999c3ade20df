"""An operator's mistakes with the bucket cost no record that PostgreSQL still has, and never split the history."""

import os
import re
import shutil
import subprocess
import tempfile

import pytest

import cli_command
import tiering
from harness import CLI, ROOT, sql, wait_until
from object_store import ObjectStore
from rest_client import Rest
from tiering import configure, create_topic, fill, object_keys, offsets_of, values, wait_offloaded

pytestmark = pytest.mark.slow

KEEP_LOCAL = tiering.OFFLOAD_ALL | {"local.retention.ms": 3600000, "segment.ms": 100}


@pytest.fixture
def start(start_broker, database, bucket):
    return lambda bucket=bucket, **settings: start_broker(database, **bucket.settings | tiering.PROMPT | settings)


@pytest.fixture
def other_server(scratch, bucket):
    """An empty bucket with the same URL on a second server."""
    store = ObjectStore(tempfile.mkdtemp(prefix="s3-", dir=scratch))
    other = store.new_bucket()
    other.prefix, other.settings["remote_storage_url"] = bucket.prefix, bucket.url
    yield other
    store.stop()


def add_object(dsn):
    """Appends 100 records, and returns the key of their object."""
    fill(dsn, "t", 100)
    wait_until(lambda: (offsets := offsets_of(dsn, "t")).remote_end == offsets.end, what="the upload")
    return object_keys(dsn, "stored")[-1]


def is_foreign(broker):
    return broker.metric("pgcursus_remote_store_foreign")


def is_owned(broker):
    return broker.metric("pgcursus_remote_store_owned")


def doctor_says(broker, text):
    wait_until(lambda: text in cli_command.run(broker, "doctor")[1], what=f'doctor to say "{text}"')


def wait_for_checks(bucket, count=20):
    """Waits for longer than an adoption or a failover does."""
    before = len(bucket.requests)
    wait_until(lambda: len(bucket.requests) > before + count, what="checks of the store")


def test_an_emptied_bucket_costs_no_local_record(start, database, bucket):
    broker = start()
    create_topic(database, "t", configs=KEEP_LOCAL)
    add_object(database)

    def is_emptied():  # a token may be on its way
        for key in bucket.keys():
            bucket.delete(key)
        return is_foreign(broker)

    wait_until(is_emptied)
    configure(database, "t", tiering.OFFLOAD_ALL)
    sql(database, "SELECT pgcursus.claim_remote_storage()")
    doctor_says(broker, "lacks the object")
    wait_for_checks(bucket)
    assert offsets_of(database, "t").local_start == 0
    sql(database, "SELECT pgcursus.claim_remote_storage(force => true)")
    wait_offloaded(database, "t")
    assert values(broker) == list(range(100))


@pytest.mark.parametrize("damage", ["deleted", "header", "block", "footer", "truncated"])
def test_a_damaged_object_is_uploaded_again_instead_of_being_offloaded(start, database, bucket, damage):
    broker = start()
    create_topic(database, "t", configs=KEEP_LOCAL)
    first, second, _ = (add_object(database) for _ in range(3))
    data = bucket.get(second)
    if damage == "deleted":
        bucket.delete(second)
    else:
        at = dict(header=0, block=50).get(damage, len(data) - 20)
        bucket.put(second, data[:at] + (b"" if damage == "truncated" else b"XXXX" + data[at + 4 :]))
    configure(database, "t", tiering.OFFLOAD_ALL)
    wait_offloaded(database, "t")
    assert values(broker) == list(range(300))
    assert first in object_keys(database, "stored") and second in object_keys(database, "retired")
    assert broker.metric('pgcursus_remote_offloads_total{outcome="damaged"}') == 1


def test_records_stay_local_while_their_object_cannot_be_read(start, database, bucket):
    broker = start()
    bucket.fault = lambda method, key: "error" if method == "GET" and key.endswith(".parquet") else None
    create_topic(database, "t")
    key = add_object(database)
    wait_until(lambda: broker.metric('pgcursus_remote_offloads_total{outcome="failed"}') >= 2)
    assert offsets_of(database, "t").local_start == 0
    bucket.fault = None
    wait_offloaded(database, "t")
    assert object_keys(database) == [key]


def test_storage_verify_has_a_missing_local_object_uploaded_again(start, database, bucket):
    broker = start()
    create_topic(database, "t", configs=KEEP_LOCAL)
    bucket.delete(add_object(database))
    assert cli_command.run(broker, "storage", "verify")[0] == 1
    wait_until(lambda: offsets_of(database, "t") == (0, 0, 100, 100), what="the new object")
    assert cli_command.run(broker, "storage", "verify")[0] == 0


def test_a_changed_object_is_not_served(start, database, bucket):
    broker = start()
    create_topic(database, "t")
    sql(database, f"SELECT pgcursus.publish_now('t', payload => 'pay=100;'::bytea || '\\x{os.urandom(64).hex()}')")
    wait_offloaded(database, "t")
    [key] = object_keys(database, "stored")
    data = bucket.get(key).replace(b"pay=100;", b"pay=999;")  # a short page of random bytes is not compressed
    bucket.put(key, data)
    assert Rest(broker).begin_read("t", offset=0).finish().status >= 500
    assert broker.metric('pgcursus_remote_block_loads_total{outcome="damaged"}')


def test_a_claim_does_not_accept_a_mistyped_prefix(start, database, bucket):
    broker = start()
    create_topic(database, "t")
    add_object(database)
    wait_offloaded(database, "t")
    broker.stop()
    broker = start(remote_storage_url=bucket.url + "x")
    sql(database, "SELECT pgcursus.claim_remote_storage()")
    fill(database, "t", 100)
    doctor_says(broker, "lacks the object")
    assert offsets_of(database, "t") == (0, 100, 100, 200)
    broker.stop()
    broker = start()
    wait_offloaded(database, "t")
    assert values(broker) == list(range(200))


def test_two_addresses_of_one_store_both_write(start, bucket):
    brokers = start(), start(**bucket.direct_settings)
    wait_until(lambda: all(map(is_owned, brokers)))


def test_the_guide_moves_the_store_to_another_endpoint(start, database, bucket, other_server):
    if not shutil.which("rclone"):
        pytest.skip("no rclone: make deps-test-full")
    guide = (ROOT / "docs/operations/tiered-storage.md").read_text().partition("## Moving the store")[2]
    copy, finish = re.findall(r"```sh\n(.*?)```", guide.replace("shop-events/pgcursus", bucket.url[5:]), re.S)[:2]
    environment = cli_command.ENVIRONMENT | {"PATH": f"{CLI.parent}:{os.environ['PATH']}"}
    for name, store in ("OLD", bucket.store), ("NEW", other_server.store):
        options = {key.removeprefix("AWS_"): value for key, value in store.environment.items()}
        options |= dict(TYPE="s3", PROVIDER="Other", ENDPOINT=store.endpoint)
        environment |= {f"RCLONE_CONFIG_{name}_{key}": value for key, value in options.items()}
    environment.pop("AWS_CA_BUNDLE", None)  # rclone 1.60 rejects it

    def run(script, broker):
        script = script.replace("psql ", f"psql '{database}' ")
        subprocess.run(["sh", "-ec", script], env=environment | {"PGCURSUS_BROKER": broker.listen}, check=True)

    old = start()
    create_topic(database, "t")
    add_object(database)
    run(copy, old)
    new = start(other_server)
    wait_until(lambda: is_foreign(new))
    doctor_says(old, "outdated copy")
    for _ in range(3):
        add_object(database)
    wait_offloaded(database, "t")
    old.stop()
    fill(database, "t", 100)
    doctor_says(new, "lacks the object")
    assert not [key for method, key, _ in other_server.requests if method == "PUT" and key.endswith(".parquet")]
    run(finish, new)
    wait_offloaded(database, "t")
    assert values(new) == list(range(500))


def test_one_broker_cannot_shorten_the_deletion_delay(start, database, bucket):
    careful = start(remote_delete_delay_ms=35 * 86400000)
    create_topic(database, "t")
    key = add_object(database)
    careful.stop()
    hasty = start(remote_delete_delay_ms=0)
    sql(database, "SELECT pgcursus.drop_topic('t')")
    wait_until(lambda: object_keys(database, "retired") and is_owned(hasty))
    wait_for_checks(bucket)
    assert key in bucket.keys()
    sql(database, "SELECT pgcursus.set_remote_delete_delay('0')")
    wait_until(lambda: key not in bucket.keys(), what="the deletion")

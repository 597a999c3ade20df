"""Uploads and deletions under faults, and the safety of the store from restored and cloned databases."""

import json
import os
import signal
import subprocess
import tempfile

import pytest

import deployment
import tiering
from harness import SqlSession, sql, wait_until
from tiering import create_topic, fill, object_keys, offsets_of, store_state, values, wait_offloaded

pytestmark = pytest.mark.slow


def objects_in(bucket):
    return sorted(key for key in bucket.keys() if key.endswith(".parquet"))


def writes(bucket):
    return [(method, key) for method, key, _ in bucket.requests if method in ("PUT", "DELETE")]


def uploads(bucket):
    return [key for method, key in writes(bucket) if method == "PUT" and key.endswith(".parquet")]


def end_leases_and_delays(dsn):
    sql(
        dsn,
        "UPDATE pgcursus_internal.remote_objects SET retired_at = now() - interval '8 days' WHERE state <> 'stored'",
    )
    sql(dsn, "UPDATE pgcursus_internal.cleaner_states SET transfer_until = now() WHERE transfer_until > now()")


def assert_bucket_equals_table(dsn, bucket):
    def is_clean():
        end_leases_and_delays(dsn)
        return not object_keys(dsn, "retired", "uploading")

    wait_until(is_clean, every=0.2, what="the deletions")
    assert objects_in(bucket) == object_keys(dsn)


@pytest.fixture
def start(start_broker, bucket):
    return lambda dsn, bucket=bucket, **settings: start_broker(dsn, **bucket.settings | tiering.PROMPT | settings)


@pytest.fixture
def same_bucket(object_store, bucket):
    """The same prefix through another proxy, which shows the requests of one broker."""
    other = object_store.new_bucket()
    other.prefix, other.settings["remote_storage_url"] = bucket.prefix, bucket.url
    yield other
    other.close()


def test_a_broker_that_has_checked_its_settings_for_an_upgrade_uploads(start, database):
    start(database, replace_brokers=True)  # it opens the store's client twice
    create_topic(database, "t")
    fill(database, "t", 3)
    wait_offloaded(database, "t")


def test_erased_records_are_not_uploaded(start, database):
    broker = start(database)
    create_topic(database, "t", configs={})
    fill(database, "t", 500)
    erased = [0, 50, *range(100, 200), 299, *range(400, 500)]  # parts of batches, a whole one, and the last
    sql(database, f"SELECT pgcursus.erase('t', partition => 0, offsets => ARRAY{erased})")
    sql(database, f"SELECT pgcursus.alter_topic('t', settings => '{json.dumps(tiering.OFFLOAD_ALL)}')")
    wait_offloaded(database, "t")
    assert values(broker) == [n for n in range(500) if n not in erased]
    fill(database, "t", 1)
    wait_offloaded(database, "t")
    assert values(broker)[-2:] == [399, 500]


@pytest.mark.parametrize("fault", ["error", "lose_response", "drop"])
def test_records_stay_local_until_an_upload_succeeds(start, database, bucket, fault):
    broker = start(database)
    create_topic(database, "t")
    bucket.fault = lambda method, key: fault if key.endswith(".parquet") else None
    fill(database, "t", 100)
    wait_until(lambda: broker.metric('pgcursus_remote_uploads_total{outcome="failed"}') >= 2)
    assert offsets_of(database, "t") == (0, 0, None, 100)
    bucket.fault = None
    wait_offloaded(database, "t")
    assert values(broker) == list(range(100))
    assert_bucket_equals_table(database, bucket)


def test_another_broker_takes_over_an_upload_from_a_dead_one(start, database, bucket, same_bucket):
    dead = start(database, same_bucket)
    create_topic(database, "t")
    same_bucket.fault = lambda method, key: "stall" if key.endswith(".parquet") else None
    fill(database, "t", 100)
    [late] = wait_until(lambda: uploads(same_bucket))
    dead.kill()
    broker = start(database)
    wait_offloaded(database, "t")
    same_bucket.fault = None
    wait_until(lambda: late in objects_in(bucket), what="the dead broker's request")
    assert_bucket_equals_table(database, bucket)
    assert late not in objects_in(bucket) and values(broker) == list(range(100))


def test_a_frozen_broker_cannot_finish_an_upload_that_another_has_made(start, database, bucket, same_bucket):
    frozen = start(database, same_bucket)
    create_topic(database, "t")
    same_bucket.fault = lambda method, key: "stall" if key.endswith(".parquet") else None
    fill(database, "t", 100)
    wait_until(lambda: uploads(same_bucket))
    os.kill(frozen.pid, signal.SIGSTOP)
    try:
        broker = start(database)
        end_leases_and_delays(database)
        wait_offloaded(database, "t")
        wait_until(lambda: not object_keys(database, "retired", "uploading"), what="the deletion of its object")
    finally:
        same_bucket.fault = None
        os.kill(frozen.pid, signal.SIGCONT)
    wait_until(lambda: frozen.metric("pgcursus_remote_uploads_total") == 1, what="the end of its upload")
    wait_until(lambda: object_keys(database, "retired"), what="its object to be retired again")
    assert_bucket_equals_table(database, bucket)
    assert values(broker) == list(range(100))


def test_partitions_upload_at_once_and_one_that_fails_delays_no_other(start, database, bucket):
    start(database)
    bucket.fault = lambda method, key: "error" if "/refused/" in key else "stall" if "/slow/" in key else None
    for topic, partitions in ("refused", 20), ("slow", 100), ("t", 1):
        create_topic(database, topic, partitions)
        sql(
            database,
            f"""SELECT pgcursus.publish_now('{topic}', payload => '0'::text, partition => n)
                  FROM generate_series(0, {partitions - 1}) n""",
        )
    wait_until(lambda: len({key for key in uploads(bucket) if "/slow/" in key}) >= 4)
    wait_offloaded(database, "t")
    assert len({key for key in uploads(bucket) if "/slow/" in key}) < 100, "it has not waited for each of those"
    assert {key.split("/")[1] for key in object_keys(database, "stored")} == {"t"}


def test_locked_partitions_delay_no_other(start, database, bucket):
    broker = start(database)
    bucket.fault = lambda method, key: "stall" if "/locked/" in key else None
    create_topic(database, "locked", 130)
    publish = (
        "SELECT pgcursus.publish_now('locked', payload => '0'::text, partition => n) FROM generate_series(0, 129) n"
    )
    sql(database, publish)
    due = "SELECT count(transfer_at) FROM pgcursus_internal.cleaner_states"
    wait_until(lambda: len(uploads(bucket)) >= 16 and sql(database, due) == [["130"]])
    with SqlSession(database) as session:
        session.run("BEGIN")
        session.run("SELECT count(*) FROM (SELECT FROM pgcursus_internal.partition_states FOR SHARE) p")
        bucket.fault = None
        create_topic(database, "t")
        fill(database, "t", 100)
        wait_offloaded(database, "t")
        assert not broker.metric('pgcursus_remote_uploads_total{outcome="failed"}'), "it waited for their deadline"
    wait_offloaded(database, "locked")


def test_segments_that_wait_together_become_one_object(start, database):
    broker = start(database)
    create_topic(database, "t", configs={"segment.bytes": 1000})
    fill(database, "t", 5000)
    tiering.configure(database, "t", tiering.OFFLOAD_ALL)
    wait_offloaded(database, "t")
    assert len(object_keys(database)) == 1 and values(broker) == list(range(5000))


def test_a_large_segment_becomes_several_objects(start, database):
    broker = start(database)
    create_topic(database, "t", configs={"segment.ms": 1000000})
    fill(database, "t", 1500, size=100000)
    tiering.configure(database, "t", tiering.OFFLOAD_ALL)
    wait_offloaded(database, "t")
    assert len(object_keys(database, "stored")) >= 2
    with broker.client() as client:
        assert [int(record.payload[-9:]) for record in client.consume_all("t")] == list(range(1500))


def test_a_restored_dump_reads_its_history_and_writes_only_after_a_claim(
    start, database, empty_database, bucket, same_bucket, tmp_path
):
    original = start(database)
    create_topic(database, "t")
    fill(database, "t", 100)
    wait_offloaded(database, "t")
    subprocess.run(["pg_dump", "-Fc", "-f", tmp_path / "dump", database], check=True)
    sql(database, "SELECT pgcursus.drop_topic('t')")
    wait_until(lambda: object_keys(database, "retired"), what="the original to retire the objects")

    subprocess.run(["pg_restore", "-d", empty_database, tmp_path / "dump"], check=True)
    sql(empty_database, "SELECT pgcursus.after_restore()")
    restored = start(empty_database, same_bucket, remote_delete_delay_ms=0)
    assert values(restored) == list(range(100))
    fill(empty_database, "t", 100)
    wait_until(lambda: len(same_bucket.requests) > 20 and restored.metric("pgcursus_remote_store_foreign"))
    assert (writes(same_bucket), offsets_of(empty_database, "t")) == ([], (0, 100, 100, 200))

    sql(empty_database, "SELECT pgcursus.claim_remote_storage()")
    wait_until(lambda: original.metric("pgcursus_remote_store_foreign"), what="the original to give way")
    end_leases_and_delays(database)
    wait_offloaded(empty_database, "t")
    assert values(restored) == list(range(200))
    assert not [key for method, key in writes(bucket) if method == "DELETE"]


def test_a_physical_clone_never_writes_to_the_store(start, make_cluster, scratch, bucket, same_bucket):
    primary = make_cluster()
    dsn = primary.create_database()
    original = start(dsn)
    create_topic(dsn, "t")
    fill(dsn, "t", 100)
    wait_offloaded(dsn, "t")
    copy = deployment.Standby(tempfile.mkdtemp(prefix="clone-", dir=scratch), primary)
    try:
        copy.promote()
        clone_dsn = dsn.replace(f":{deployment.port_of_dsn(dsn)}/", f":{deployment.port_of_dsn(copy.dsn)}/")
        # With the default interval, the clone waits long enough for the original even on a slow machine.
        clone = start(clone_dsn, same_bucket, remote_delete_delay_ms=0, remote_storage_check_interval_ms=None)
        assert values(clone) == list(range(100))
        create_topic(clone_dsn, "other")
        fill(clone_dsn, "other", 10)
        sql(clone_dsn, "SELECT pgcursus.drop_topic('t')")
        wait_until(lambda: store_state(clone_dsn) == "foreign" and object_keys(clone_dsn, "retired"))
        clone.stop()
        clone = start(clone_dsn, same_bucket, remote_delete_delay_ms=0)
        before = len(same_bucket.requests)
        wait_until(lambda: len(same_bucket.requests) > before + 15, what="more checks than a failover waits for")
        clone.stop()
    finally:
        copy.crash()
    assert writes(same_bucket) == []
    fill(dsn, "t", 100)
    wait_offloaded(dsn, "t")
    assert values(original) == list(range(200))


def test_uploads_resume_after_a_failover_without_a_claim(start, pair, bucket):
    dsn = pair.create_database()
    broker = start(dsn)
    create_topic(dsn, "t")
    bucket.fault = lambda method, key: "stall" if key.endswith(".parquet") else None
    fill(dsn, "t", 100)
    [interrupted] = wait_until(lambda: uploads(bucket))
    pair.fail_over("refusing")
    bucket.fault = None
    wait_offloaded(dsn, "t")
    assert interrupted not in object_keys(dsn, "stored") and values(broker) == list(range(100))
    assert_bucket_equals_table(dsn, bucket)

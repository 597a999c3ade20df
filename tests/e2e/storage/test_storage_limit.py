"""max_storage_bytes. See docs/operations/disk-space.md#storage-limit."""

import contextlib
import os
import re
import urllib.request

import pytest

import cli_command
import kafka_wire
import srwv_wire
from api_client import Api
from crs2client import Batch, BrokerError, Record
from harness import SLOWNESS, SqlSession, sql, status_of, wait_until

LIMIT = 12 << 20
MESSAGE = rf"storage limit exceeded: \d+ bytes are in use, and max_storage_bytes is {LIMIT}"
SETTINGS = dict(max_storage_bytes=LIMIT, removal_check_interval_ms=50)
POLICY_VIOLATION = 44
CREATE_COMPACTED = """SELECT pgcursus.create_topic('state', settings => '{"cleanup.policy": "compact"}')"""
RANDOM_100_KB = "(SELECT string_agg(sha256(uuid_send(gen_random_uuid())), '') FROM generate_series(1, 3200))"


def publish(client, topic, size=10):
    """Returns False if the limit rejects the record."""
    try:
        client.publish_batch(Batch(topic, records=[Record(os.urandom(size))]))
        return True
    except BrokerError as error:
        assert re.search(MESSAGE, str(error))
        return False


def is_rejecting(database):
    return sql(database, "SELECT state FROM pgcursus_internal.storage_status()") == [["over_limit"]]


def wait_for(condition, what):
    wait_until(condition, 60 * SLOWNESS, 0.1, what=what)


def health(broker):
    return urllib.request.urlopen(f"http://{broker.http}/health").read().decode()


def exceed_with_an_object(database, hundreds_of_kb):
    """One transaction, so that the limit cannot reject a part of it."""
    sql(
        database,
        "SELECT pgcursus.create_object_store('ballast');"
        "SELECT pgcursus.object_put('ballast', 'o', (SELECT string_agg(r, '')"
        f"  FROM (SELECT {RANDOM_100_KB} AS r) s, generate_series(1, {hundreds_of_kb})))",
    )
    wait_for(lambda: is_rejecting(database), "the limit")


def test_the_limit_rejects_new_data_and_nothing_else(database, start_broker):
    broker = start_broker(database, **SETTINGS)
    with broker.client() as client, srwv_wire.Client(broker.listen) as srwv, SqlSession(database) as application:
        for topic in "t", "jobs", "rows":
            client.call("CREATE", topic=topic, partitions=1)
        client.call("CREATE", topic="events", partitions=1, event_sourcing="true")
        sql(
            database,
            "CREATE TABLE orders (id int PRIMARY KEY); SELECT pgcursus.outbox('orders', 'rows');"
            "SELECT pgcursus.create_bucket('b'); SELECT pgcursus.kv_put('b', k, 'v') FROM unnest('{x,y}'::text[]) k;"
            "SELECT pgcursus.publish_now('jobs', payload => 'job') FROM generate_series(1, 2)",
        )
        producer = client.call("INIT_PRODUCER_ID", transactional_id="open").ok_fields
        session = dict(transactional_id="open", producerId=producer["producerId"], epoch=producer["epoch"])
        client.call("BEGIN_TXN", **session)
        client.call("TXN_PUBLISH", topic="t", partition=0, message="transaction", seqNum=1, **session)
        buffered = srwv.call("cross_topic_txn_begin", timeout_seconds=900)["transaction_id"]
        srwv.call("cross_topic_txn_add_write", transaction_id=buffered, topic="t", value=b"buffered")
        kafka = kafka_wire.Client(broker.listen)
        records = [(None, "idempotent")]
        idempotent = kafka_wire.encode_batch(records, producer_id=7, producer_epoch=0, base_sequence=0)
        assert kafka.produce_batch("t", idempotent)["error_code"] == 0
        application.run("BEGIN; SELECT pgcursus.publish('t', payload => 'outbox')")

        [[used]] = sql(database, "SELECT used_bytes FROM pgcursus_internal.storage_status()")
        exceed_with_an_object(database, round((1.1 * LIMIT - int(used)) / 102400))  # triggers may use 1.25 times

        assert not publish(client, "t")
        response = kafka.produce_batch("t", kafka_wire.encode_batch(records))
        assert response["error_code"] == POLICY_VIOLATION and re.search(MESSAGE, response["error_message"])
        assert re.search(MESSAGE, str(Api(broker).post("/topics/t/records", {"records": [{"value": "x"}]})))
        with pytest.raises(BrokerError, match=MESSAGE):
            client.call("TXN_PUBLISH", topic="t", partition=0, message="x", seqNum=2, **session)
        with pytest.raises(BrokerError, match=MESSAGE):
            client.call("APPEND_STREAM", topic="events", key="k", version=1, message="x")
        for name, fields in {
            "produce": dict(topic="t", records=[(None, b"x")]),
            "kv_put": dict(bucket="b", key="k", value=b"x"),
        }.items():
            with pytest.raises(srwv_wire.Rejected, match=MESSAGE):
                srwv.call(name, **fields)
        assert srwv.error_code("cross_topic_txn_add_write", transaction_id=buffered, topic="t", value=b"x")
        for call in (
            "publish('t', payload => 'x')",
            "publish('t', payload => 'x', deliver_at => now() + interval '1 day')",
            "publish_now('t', payload => 'x')",
            "publish_batch('t', ARRAY['k'], ARRAY['x'])",
            "publish_batch_now('t', ARRAY['k'], ARRAY['x'])",
            "append_stream('events', 'k', 1, 'created', 'x')",
            "kv_put('b', 'k', 'x')",
            "object_put('ballast', 'p', 'x')",
        ):
            with pytest.raises(RuntimeError, match=MESSAGE):
                sql(database, f"SELECT pgcursus.{call}")

        # Everything that was accepted before reaches the log, and a retry is still recognized.
        assert kafka.produce_batch("t", idempotent)["error_code"] == 0
        kafka.close()
        client.call("END_TXN", result="commit", **session)
        srwv.call("cross_topic_txn_commit", transaction_id=buffered)
        application.run("COMMIT")
        sql(database, "INSERT INTO orders VALUES (1)")
        accepted = {b"transaction", b"idempotent", b"buffered", b"outbox"}
        wait_for(lambda: {r.payload for r in client.consume_all("t")} >= accepted, "the relay")
        wait_for(lambda: len(client.consume_all("rows")) == 1, "the trigger's record")
        sql(
            database,
            "SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('workers', 'jobs', 1);"
            "SELECT pgcursus.reject(receipt) FROM pgcursus.take('workers', 'jobs', 1);"
            "SELECT count(*) FROM pgcursus.consume('readers', 't'); SELECT pgcursus.kv_delete('b', 'x')",
        )
        wait_for(lambda: len(client.consume_all("jobs.dlq")) == 1, "the dead letter")
        puts = [srwv.begin("kv_put", bucket="b", key="k", value=b"x") for _ in range(20)]
        assert srwv.call("kv_delete", bucket="b", key="y")["revision"] == 4  # it shares a transaction with the puts
        for put in puts:
            with pytest.raises(srwv_wire.Rejected, match=MESSAGE):
                srwv.finish(put)

        status, _, errors = cli_command.run(broker, "cluster")
        assert status == 1 and "publishes are rejected" in errors
        wait_for(lambda: "publishes are rejected" in health(broker), "/health")
        assert "publishes are rejected" in str(Api(broker).get("/overview")["warnings"])
        assert broker.metric("pgcursus_storage_bytes") > broker.metric("pgcursus_storage_max_bytes") == LIMIT
        assert status_of(broker, "/ready") == status_of(broker, "/health") == 200

        sql(database, "SELECT pgcursus.object_delete('ballast', 'o')")
        sql(database, "UPDATE pgcursus_internal.object_versions SET touched_at = now() - interval '1 day'")
        wait_for(lambda: publish(client, "t"), "publishing to resume")


@pytest.mark.slow
def test_tombstones_for_a_compacted_topic_are_accepted_at_the_limit(database, start_broker):
    broker = start_broker(database, **SETTINGS)
    sql(database, f"SELECT pgcursus.create_topic('t'); {CREATE_COMPACTED}")
    exceed_with_an_object(database, 120)
    with contextlib.closing(kafka_wire.Client(broker.listen)) as kafka:
        for topic, records, error in (
            ("state", [("a", None), ("b", None)], 0),
            ("state", [("a", None), ("b", "")], POLICY_VIOLATION),
            ("t", [("a", None)], POLICY_VIOLATION),
        ):
            assert kafka.produce_batch(topic, kafka_wire.encode_batch(records))["error_code"] == error
    assert Api(broker).post("/topics/state/records", {"records": [{"key": "k", "value": None}]})[0] == 200
    assert cli_command.run(broker, "produce", "state", "-Z", "-K:", data=b"k:\n")[0] == 0  # CRS2
    assert cli_command.run(broker, "produce", "state", "-Z", "-K:", "--transactional-id", "x", data=b"k:\n")[0] == 0
    with srwv_wire.Client(broker.listen) as srwv:  # concurrent requests, which the broker could merge
        values = [b"x", None] * 10
        requests = [srwv.begin("produce", topic="state", records=[(b"k", value)]) for value in values]
        for request, value in zip(requests, values):
            with pytest.raises(srwv_wire.Rejected, match=MESSAGE) if value else contextlib.nullcontext():
                srwv.finish(request)
    for call in (
        "publish('{}', 'k', NULL::text)",
        "publish_now('{}', 'k', NULL::text)",
        "publish_batch('{}', ARRAY['k'], ARRAY[NULL::text])",
        "publish_batch_now('{}', ARRAY['k'], ARRAY[NULL::text])",
    ):
        sql(database, "SELECT pgcursus." + call.format("state"))
        with pytest.raises(RuntimeError, match=MESSAGE):
            sql(database, "SELECT pgcursus." + call.format("t"))


@pytest.mark.slow
def test_triggers_are_rejected_a_quarter_above_the_limit(database, start_broker):
    start_broker(database, **SETTINGS)
    sql(database, "SELECT pgcursus.create_topic('t'); CREATE TABLE o (id int); SELECT pgcursus.outbox('o', 't')")
    exceed_with_an_object(database, 200)
    with pytest.raises(RuntimeError, match=MESSAGE):
        sql(database, "INSERT INTO o VALUES (1)")


@pytest.mark.slow
def test_tombstones_can_add_only_a_quarter_of_the_limit(database, start_broker):
    start_broker(database, **SETTINGS)
    sql(database, CREATE_COMPACTED)
    exceed_with_an_object(database, 200)
    sql(
        database,
        "SELECT pgcursus.publish_batch_now('state', array_agg(r || int4send(n)), array_agg(NULL::bytea))"
        f"  FROM (SELECT {RANDOM_100_KB} AS r) s, generate_series(1, 60) n",
    )

    def is_rejected():
        try:
            sql(database, "SELECT pgcursus.publish('state', 'k', NULL::text)")
        except RuntimeError as error:
            return re.search(MESSAGE, str(error))

    wait_for(is_rejected, "the end of the allowance")


@pytest.mark.slow
@pytest.mark.parametrize("kept_per_deleted", [0, 2])
def test_publishing_resumes_after_a_topic_is_deleted(database, start_broker, kept_per_deleted):
    # The amount is fixed and written without a limit: by how much a writer overshoots one depends on the machine.
    topics = (["deleted"] + ["kept"] * kept_per_deleted) * (1260 // (1 + kept_per_deleted))
    unlimited = start_broker(database, storage_table_bytes=LIMIT // 8, removal_check_interval_ms=50)
    with unlimited.client() as client:
        for topic in "kept", "deleted":
            client.call("CREATE", topic=topic, partitions=1)
        assert all(publish(client, topic, 7900) for topic in topics)  # each fills a page
    unlimited.stop()
    with start_broker(database, **SETTINGS).client() as client:
        wait_for(lambda: is_rejecting(database), "the limit")
        assert not publish(client, "kept")
        sql(database, "SELECT pgcursus_internal.delete_topic('deleted', false)")
        wait_for(lambda: publish(client, "kept"), "publishing to resume")
        assert [r.offset for r in client.consume_all("kept")] == list(range(topics.count("kept") + 1))


@pytest.mark.slow
def test_the_lowest_limit_applies_and_a_difference_is_reported(database, start_broker):
    strict = start_broker(database, **SETTINGS)
    lenient = start_broker(database, removal_check_interval_ms=50)
    assert "different values of max_storage_bytes" in lenient.log_text()
    text = f"max_storage_bytes is 0 on this broker, but {LIMIT} applies"
    wait_for(lambda: text in str(Api(lenient).get("/overview")["warnings"]), "the warning")
    exceed_with_an_object(database, 120)
    with lenient.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        assert not publish(client, "t")
    strict.stop()
    with start_broker(database, removal_check_interval_ms=50).client() as client:
        assert publish(client, "t")

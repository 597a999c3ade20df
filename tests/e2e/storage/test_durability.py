"""A change is acknowledged only once the synchronous standby has it, even if a retry finds it already applied."""

import concurrent.futures
import contextlib
import subprocess
import tempfile
import threading

import pytest

import kafka_wire
import srwv_wire
from crs2_consumer import Consumer
from crs2_producer import Txn
from crs2client import BrokerError
from deployment import Standby, make_synchronous
from harness import BROKER, CLI, SLOWNESS, SqlSession, sql, wait_until
from registry_client import Registry

pytestmark = pytest.mark.slow

WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
TOPIC_ALREADY_EXISTS, UNKNOWN_TOPIC_OR_PARTITION = 36, 3


@pytest.fixture(scope="module")
def standby(make_shared_cluster, scratch):
    standby = Standby(tempfile.mkdtemp(prefix="standby-", dir=scratch), make_shared_cluster())
    make_synchronous(standby.primary, standby)
    yield standby
    standby.crash()


@contextlib.contextmanager
def stopped(standby):
    standby.stop()
    try:
        yield
    finally:
        standby.start()


def silent(standby):
    return standby.stopped_receiver()


@contextlib.contextmanager
def cancelled_waits(primary):
    """Cancels every wait for the standby, which makes the commit visible on the primary alone."""
    done = threading.Event()

    def cancel():
        with SqlSession(primary.dsn) as session:
            while not done.wait(0.02):
                session.run(f"SELECT pg_cancel_backend(pid) {WAITING}")

    thread = threading.Thread(target=cancel)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def kafka(broker, api, version, **fields):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        return client.call(api, version, **fields)


def crs2(command, **fields):
    def attempt(broker):
        with broker.client() as client, contextlib.suppress(BrokerError):
            return bool(client.call(command, **fields))
        return False

    return attempt


def srwv(request, success, **fields):
    def attempt(broker):
        with srwv_wire.Client(broker.listen) as client:
            return client.error_code(request, **fields) in (0, success)

    return attempt


def prepare_changes(broker):
    """Returns name -> function that sends a change to a broker and returns whether a client would see success."""
    with broker.client() as client, srwv_wire.Client(broker.listen) as surgewave:
        for topic in ("ended", "open", "idempotent", "consumed", "gone", "gone-srwv", "gone-crs2"):
            client.call("CREATE", topic=topic, partitions=1)
        client.call("CREATE", topic="events", partitions=1, event_sourcing=True, aggregate_replay=True, idempotent=True)
        client.publish("consumed", "x", acks="all")
        consumer = Consumer(client, "g", "consumed")
        ending, running = Txn(client, "ending").begin(), Txn(client, "running").begin()
        ending.publish("ended", "x")
        unknown_topic = surgewave.error_code("delete_topic", name="never")
    offsets = [{"name": "consumed", "partitions": [{"partition_index": 0, "committed_offset": 1}]}]
    return {
        "end of a transaction": crs2("END_TXN", result="commit", **ending.session),
        "record in a transaction": crs2("TXN_PUBLISH", topic="open", message="x", seqNum=1, **running.session),
        "idempotent record": crs2(
            "PUBLISH",
            topic="idempotent",
            partition=0,
            message="x",
            producerId="p",
            acks="all",
            isIdempotent=True,
            seqNum=1,
        ),
        "event": crs2(
            "APPEND_STREAM", topic="events", key="k", version=1, event_id="e", producerId="p", seqNum=1, message="x"
        ),
        "CRS2 offset": crs2("COMMIT_OFFSET", **consumer.fields(partition=0, offset=1)),
        "CRS2 deletion": crs2("DELETE", topic="gone-crs2", if_exists=True),
        "SRWV deletion": srwv("delete_topic", unknown_topic, name="gone-srwv"),
        "schema": lambda b: Registry(b).register("s", '"int"')[0] == 200,
        "Kafka offset": lambda b: kafka(
            b, "offset_commit", 7, group_id="k", generation_id_or_member_epoch=-1, topics=offsets
        )["topics"][0]["partitions"][0]["error_code"]
        == 0,
        "Kafka creation": lambda b: kafka(
            b, "create_topics", 5, topics=[{"name": "new", "num_partitions": 1, "replication_factor": 1}]
        )["topics"][0]["error_code"]
        in (0, TOPIC_ALREADY_EXISTS),
        "Kafka deletion": lambda b: kafka(b, "delete_topics", 4, topic_names=["gone"])["responses"][0]["error_code"]
        in (0, UNKNOWN_TOPIC_OR_PARTITION),
        "topic config": lambda b: kafka(
            b,
            "incremental_alter_configs",
            1,
            resources=[
                {
                    "resource_type": 2,
                    "resource_name": "consumed",
                    "configs": [{"name": "retention.ms", "config_operation": 0, "value": "3600000"}],
                }
            ],
        )["responses"][0]["error_code"]
        == 0,
    }


def acknowledged(changes, broker):
    with concurrent.futures.ThreadPoolExecutor(len(changes)) as pool:
        results = pool.map(lambda attempt: attempt(broker), changes.values())
        return {name for name, result in zip(changes, results) if result}


def test_a_retry_on_another_broker_is_acknowledged_only_when_the_standby_has_the_change(standby, start_broker):
    dsn = standby.primary.create_database()
    first, second = start_broker(dsn), start_broker(dsn, client_request_timeout_ms=1500)
    changes = prepare_changes(first)
    with silent(standby):
        # The first attempts commit on the primary alone, as if their waits had been cancelled.
        sql(dsn, "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()")
        try:
            assert acknowledged(changes, first) == set(changes)
        finally:
            make_synchronous(standby.primary, standby)
        with cancelled_waits(standby.primary):
            wait_until(
                lambda: "canceling wait" in psql(dsn, "SELECT pg_logical_emit_message(true, 'test', '')"),
                what="synchronous commits",
            )
            assert acknowledged(changes, second) == set()
    with stopped(standby):
        assert acknowledged(changes, second) == set()
    wait_until(standby.is_synchronous, what="synchronous standby")
    assert acknowledged(changes, first) == set(changes)


def psql(dsn, statement):
    """Runs a statement and returns its warnings."""
    return subprocess.run(["psql", "-X", dsn, "-c", statement], capture_output=True, text=True, check=True).stderr


def test_reads_heartbeats_and_acks_1_continue_while_changes_wait_for_the_standby(standby, start_broker):
    dsn = standby.primary.create_database()
    broker = start_broker(dsn)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "x", acks="all")
        client.call("CREATE", topic="u", partitions=1)
        transaction = Txn(client, "tx").begin()
        transaction.publish("u", "x")
    joined = kafka(
        broker,
        "join_group",
        3,
        group_id="g",
        session_timeout_ms=300000,
        rebalance_timeout_ms=300000,
        protocol_type="consumer",
        protocols=[{"name": "range", "metadata": ""}],
    )
    member = {"group_id": "g", "generation_id": joined["generation_id"], "member_id": joined["member_id"]}
    kafka(broker, "sync_group", 3, assignments=[{"member_id": joined["member_id"], "assignment": ""}], **member)
    changes = [crs2("END_TXN", result="commit", **transaction.session)] * 5 + [
        crs2("CREATE", topic="v", partitions=1)
    ] * 3
    with concurrent.futures.ThreadPoolExecutor(len(changes)) as pool:
        with stopped(standby):
            results = [pool.submit(change, broker) for change in changes]
            wait_until(
                lambda: broker.metric("pgcursus_control_retries_total") > 3 * len(changes), what="waiting changes"
            )
            for reader in (broker, start_broker(dsn)):
                assert kafka(reader, "heartbeat", 3, **member)["error_code"] == 0
                listed = kafka(reader, "metadata", 8, topics=None)["topics"]
                assert {topic["name"] for topic in listed if not topic["is_internal"]} == {"t", "u"}
                with reader.client() as client:
                    assert [record.payload for record in client.consume("t").records] == [b"x"]
                    client.publish("u", "y", acks="1")
            assert not any(result.done() for result in results)
        assert all(result.result(60 * SLOWNESS) for result in results)


def test_repeated_idempotent_sql_calls_wait_for_the_standby(standby, start_broker):
    dsn = standby.primary.create_database()
    with start_broker(dsn).client() as client:
        client.call("CREATE", topic="e", partitions=1, event_sourcing=True, aggregate_replay=True, idempotent=True)
    calls = [
        "create_topic('t', if_not_exists => true)",
        "publish('t', key => 'k', payload => 'v', idempotency_key => 'once')",
        "commit_offset('g', 't', 0, 0)",
        "append_stream('e', key => 'k', expected_version => 1, event_type => 'x', payload => 'v'::text, event_id => 'e',"
        " producer_id => 'p', sequence => 1, producer_epoch => 0)",
        "create_bucket('b', if_not_exists => true)",
        "kv_put('b', 'k', 'v'::text, expected_revision => 0)",
        "create_object_store('o')",
        "add_acl_entry('topic', 'x', 'User:ann', 'read', 'deny')",
    ]
    sql(dsn, "".join(f"SELECT pgcursus.{call};" for call in calls))
    with silent(standby), cancelled_waits(standby.primary):
        assert [call for call in calls if "canceling wait" not in psql(dsn, f"SELECT pgcursus.{call}")] == []


def test_the_migrator_and_the_cli_fail_when_their_wait_is_cancelled(standby):
    dsn = standby.primary.create_database(template=None)
    migrate = [BROKER, "migrate", "--database", dsn]

    def assert_fails(command):
        with silent(standby), cancelled_waits(standby.primary):
            done = subprocess.run(command, capture_output=True, text=True)
        assert done.returncode != 0 and "synchronous standby was cancelled" in done.stderr

    assert_fails(migrate)
    subprocess.run(migrate, check=True, capture_output=True)
    assert_fails([CLI, "--database", dsn, "user", "add", "ann", "--permissions", "admin"])

"""PyPI's cursus-client, with and without the Wire v1 adapter of examples/cursus."""

import asyncio
import contextlib
import gzip
import importlib
import json
import os
import socket
import threading

import pytest

from balanced_brokers import port_of
from crs2_consumer import wait_for_log_start
from cursus_sdk import Adapter
from harness import SLOWNESS, free_port, sql, wait_until

pytestmark = pytest.mark.slow

TIMEOUT = 90 * SLOWNESS  # seconds
TEXTS = [" spaces  around ", "grüße, 세계", "a message=b metadata=c\n", '{"leader":"host:1"}', "x" * 100000]


@pytest.fixture(scope="module")
def cursus():
    return importlib.import_module("cursus")


@pytest.fixture
def adapter(broker, tmp_path):
    with Adapter(broker.listen, tmp_path) as adapter:
        yield adapter


def connect(cursus, address):
    return cursus.connection.sync_conn.SyncConnection(address, timeout_ms=TIMEOUT * 1000)


def call(connection, request):
    connection.write_frame(request.encode() if isinstance(request, str) else request)
    return connection.read_frame().decode()


def producer_config(cursus, address, topic, partitions=1, **options):
    timeouts = {"write_timeout_ms": TIMEOUT * 1000, "flush_timeout_ms": TIMEOUT * 1000}
    return cursus.ProducerConfig(topic, [address], partitions, **timeouts, **options)


def publish(cursus, address, topic, payloads, key="", **options):
    with cursus.Producer(producer_config(cursus, address, topic, **options)) as producer:
        for payload in payloads:
            producer.send(payload, key=key)
        producer.flush()
        assert producer.unique_ack_count == len(payloads)


@contextlib.contextmanager
def consuming(cursus, address, topic, mode, **options):
    """Yields the growing list of a consumer's records. The group has the topic's name. Uses the guide's workarounds."""
    options |= {"mode": cursus.ConsumerMode(mode), "immediate_commit": True, "heartbeat_interval_ms": 300}
    consumer = cursus.Consumer(cursus.ConsumerConfig(topic, [address], group_id=topic, **options))
    records, stopping = [], threading.Event()

    def read():
        while not stopping.wait(0.1):
            with contextlib.suppress(cursus.ConnectionError):
                for record in consumer:
                    records.append(record)

    thread = threading.Thread(target=read, daemon=True)
    thread.start()
    try:
        yield records
    finally:
        stopping.set()
        consumer.close()
        thread.join(TIMEOUT)


def wait_for_rows(broker, query, rows):
    wait_until(lambda: sql(broker.dsn, query) == rows, TIMEOUT, 0.2, f"{rows} from {query}")


def wait_for_commits(broker, group, total):
    wait_for_rows(
        broker, f"""SELECT sum(committed) FROM pgcursus.group_lag WHERE "group" = '{group}'""", [[str(total)]]
    )


# ---- groups --------------------------------------------------------------------------------------


@pytest.mark.parametrize("mode", ["polling", "streaming"])
def test_two_consumers_settle_and_read_everything(cursus, broker, adapter, new_name, mode):
    topic, payloads = new_name(), [str(number) for number in range(60)]
    group = f"""SELECT members, generation FROM pgcursus.groups WHERE "group" = '{topic}'"""
    publish(cursus, adapter.address, topic, payloads[:20], partitions=2)
    with consuming(cursus, adapter.address, topic, mode) as first:
        wait_until(lambda: first, TIMEOUT)
        with consuming(cursus, adapter.address, topic, mode) as second:
            wait_for_rows(broker, group, [["2", "2"]])
            publish(cursus, adapter.address, topic, payloads[20:], partitions=2)
            wait_for_commits(broker, topic, 60)
            assert sql(broker.dsn, group) == [["2", "2"]]
    assert {record.payload for record in first + second} == set(payloads)
    assert len({record.partition for record in second}) == 1


@pytest.mark.parametrize("mode", ["polling", "streaming"])
def test_a_group_that_retention_has_overtaken_resumes(cursus, start_broker, database, tmp_path, mode):
    broker = start_broker(database, log_segment_bytes=1, log_retention_check_interval_ms=200)
    with Adapter(broker.listen, tmp_path) as adapter, broker.client() as client:
        publish(cursus, adapter.address, "t", ["read"])
        with consuming(cursus, adapter.address, "t", mode):
            wait_for_commits(broker, "t", 1)
        client.publish("t", "removed")
        client.publish("t", "retained")
        client.call("CREATE", topic="t", retention_bytes=1)
        wait_for_rows(broker, "SELECT committed, earliest_offset FROM pgcursus.group_lag", [["1", "2"]])
        wait_for_log_start(broker, "t", 2)
        with consuming(cursus, adapter.address, "t", mode) as records:
            wait_for_commits(broker, "t", 3)
    assert {record.payload for record in records} == {"retained"}


# ---- without the adapter -------------------------------------------------------------------------


@pytest.mark.parametrize("sender", ["producer", "batch", "gzip_batch", "consumer"])
def test_the_log_names_wire_v1_and_the_guide(cursus, start_broker, database, sender):
    broker = start_broker(database)
    if sender == "producer":
        cursus.Producer(producer_config(cursus, broker.listen, "t")).close()
    elif sender == "consumer":
        with cursus.Consumer(cursus.ConsumerConfig("t", [broker.listen])) as consumer:
            with pytest.raises(cursus.ConnectionError, match="Wire v1"):
                next(iter(consumer))
    else:
        batch = cursus.protocol.encoder.encode_batch("t", 0, "1", False, [cursus.Message(0, 1, "x")])
        if sender == "gzip_batch":
            batch = gzip.compress(batch)
        with connect(cursus, broker.listen) as connection:
            assert "Wire v1" in call(connection, batch)
    wait_until(lambda: "Wire v1" in broker.log_text() and "docs/guides/crs2.md" in broker.log_text())


# ---- the adapter ---------------------------------------------------------------------------------


@pytest.mark.parametrize("acks, compression", [("0", "none"), ("1", "gzip"), ("-1", "none")])
def test_records_arrive_unchanged_and_are_stored_once(cursus, broker, tmp_path, new_name, acks, compression):
    topic = new_name()
    options = ["--gzip-consumers"] if compression == "gzip" else []
    with Adapter(broker.listen, tmp_path, *options) as adapter:
        publish(cursus, adapter.address, topic, TEXTS, "a ké", acks=cursus.Acks(acks), compression_type=compression)
        with consuming(cursus, adapter.address, topic, "polling", compression_type=compression) as records:
            wait_for_commits(broker, topic, len(TEXTS))
    assert {record.offset: record.payload for record in records} == dict(enumerate(TEXTS))
    assert {record.key for record in records} == {"a ké"}


def test_event_streams_keep_their_fields_and_snapshots(cursus, adapter, new_name):
    with cursus.EventStore(adapter.address, new_name(), "p") as store:
        store.create_topic(1)
        assert store.read_stream("k").events == [] and store.read_snapshot("k") is None
        for version, text in enumerate(TEXTS, start=1):
            store.append("k", version, cursus.Event("Noted", text, 7, '{"by": "a b"}'))
        events = store.read_stream("k").events
        assert [(event.version, event.payload) for event in events] == list(enumerate(TEXTS, start=1))
        assert {(event.type, event.schema_version, event.metadata) for event in events} == {
            ("Noted", 7, '{"by": "a b"}')
        }
        with pytest.raises(cursus.ConnectionError, match="version_conflict"):
            store.append("k", 1, cursus.Event("Noted", "late"))
        store.save_snapshot("k", 4, TEXTS[1])
        stream = store.read_stream("k")
        assert stream.snapshot == store.read_snapshot("k") == cursus.Snapshot(4, TEXTS[1])
        assert stream.events == events[4:]


def test_the_asyncio_classes_work(cursus, broker, adapter, new_name):
    topic = new_name()

    async def run():
        async with cursus.AsyncProducer(producer_config(cursus, adapter.address, topic, partitions=2)) as producer:
            for text in TEXTS:
                await producer.send(text)
            await producer.flush()
        missing = set(TEXTS)
        async with cursus.AsyncConsumer(cursus.ConsumerConfig(topic, [adapter.address], group_id=topic)) as consumer:
            while missing:
                missing.discard((await anext(consumer)).payload)
        async with cursus.AsyncEventStore(adapter.address, new_name(), "p") as store:
            with pytest.raises(cursus.ConnectionError, match="topic_not_found"):
                await store.read_stream("k")
            await store.create_topic(1)
            await store.append("k", 1, cursus.Event("Noted", "a b"))
            assert [event.payload for event in (await store.read_stream("k")).events] == ["a b"]

    asyncio.run(asyncio.wait_for(run(), TIMEOUT))
    wait_for_commits(broker, topic, len(TEXTS))  # by BATCH_COMMIT


def test_responses_name_the_adapter_instead_of_the_broker(cursus, broker, adapter, topic):
    with connect(cursus, adapter.address) as connection:
        for command in "METADATA", "DESCRIBE", "PUBLISH", "LIST_CLUSTER", "CLUSTER_STATUS":
            response = call(connection, f"{command} topic={topic} producerId=p message=x")
            assert adapter.address in response and broker.listen not in response
        assert f"host=127.0.0.1 port={port_of(adapter.address)}" in call(connection, "FIND_COORDINATOR group=g")


def test_a_connection_stays_usable_after_errors_and_unacknowledged_records(cursus, adapter, new_name):
    topic = new_name()
    batch = cursus.protocol.encoder.encode_batch(topic, 0, "1", False, [cursus.Message(0, 1, "x")])
    with connect(cursus, adapter.address) as connection:
        assert "topic_not_found" in json.loads(call(connection, batch))["error"]
        assert "topic_not_found" in call(connection, f"STREAM topic={topic} partition=0 group=g")
        assert call(connection, f"PUBLISH topic={topic} acks=0 producerId=p message=x") == "OK"
        assert call(connection, f"CREATE topic={topic} event_sourcing=true").startswith("OK")
        assert "invalid_from_version" in call(connection, f"READ_STREAM topic={topic} key=k from_version=x")
        assert call(connection, f"STREAM_VERSION topic={topic} key=k") == "OK version=0"


def test_a_stream_ends_with_its_control_frame(cursus, start_broker, database, tmp_path):
    broker = start_broker(database)
    with Adapter(broker.listen, tmp_path) as adapter, connect(cursus, adapter.address) as connection:
        publish(cursus, adapter.address, "t", ["x"])
        connection.write_frame(b"STREAM topic=t partition=0 group=g offset=0")
        frames = filter(None, iter(connection.read_frame, None))  # without keepalives
        next(frames)
        broker.stop()
        assert next(frames) == b"STREAM_CONTROL type=CLOSE reason=stopped offset=1"


def test_either_the_client_or_the_adapter_logs_in(cursus, start_broker, database, tmp_path):
    users = tmp_path / "users.yaml"
    users.write_text(json.dumps([{"principal": "ann", "token": "secret", "permissions": ["*"]}]))
    broker = start_broker(database, enable_sasl=True, sasl_users=users)
    with Adapter(broker.listen, tmp_path) as adapter, connect(cursus, adapter.address) as connection:
        assert call(connection, "LIST").startswith("ERROR: authentication_required")
        assert call(connection, "AUTH principal=ann token=secret").startswith("OK")
        assert call(connection, "LIST").startswith("OK")
    for password, response in ("secret", "OK"), ("wrong", "ERROR: authentication_failed"):
        with Adapter(
            broker.listen, tmp_path, "--user=ann", env=os.environ | {"PGCURSUS_PASSWORD": password}
        ) as adapter:
            with connect(cursus, adapter.address) as connection:
                assert call(connection, "LIST").startswith(response)


def test_a_connection_stays_usable_after_a_malformed_command(cursus, adapter):
    with connect(cursus, adapter.address) as connection:
        for _ in range(2):
            assert "malformed_command" in call(connection, "READ_STREAM topic=t key=two words")
            assert call(connection, "LIST").startswith("OK")


def test_the_adapter_explains_its_own_errors(cursus, tmp_path):
    cases = {
        b"LIST": "broker_unavailable",
        b"": "malformed_frame",
        b"\xba\x7c\x00": "malformed_frame",
        b"\x1f\x8bnot gzip": "malformed_frame",
        b"\x04\x22\x4d\x18 an lz4 frame": "other than gzip",
        b"DANCE": "unknown_command",
        b"READ_STREAM topic=t key=two words": "malformed_command",
        gzip.compress(bytes(65 << 20), 1): "frame_too_large",
    }
    with Adapter(f"127.0.0.1:{free_port()}", tmp_path) as adapter:
        for frame, error in cases.items():
            with connect(cursus, adapter.address) as connection:
                assert error in call(connection, frame) and error in adapter.log_text()
        with socket.create_connection(("127.0.0.1", port_of(adapter.address)), TIMEOUT) as connection:
            connection.sendall(b"\xff\xff\xff\xff")
            assert b"frame_too_large" in connection.recv(1000, socket.MSG_WAITALL)


def test_the_adapter_limits_its_connections_and_listens_on_one_address(cursus, broker, tmp_path):
    def is_served():
        with contextlib.suppress(cursus.ConnectionError), connect(cursus, adapter.address) as connection:
            return call(connection, "LIST").startswith("OK")

    with Adapter(broker.listen, tmp_path) as adapter:
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(connect(cursus, adapter.address)) for _ in range(401)]
            assert b"too_many_connections" in connections[-1].read_frame()
        wait_until(is_served, TIMEOUT)
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.2", port_of(adapter.address)))

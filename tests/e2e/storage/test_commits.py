"""How many commits and queries requests take: pipelining, shared transactions, and reads through another broker."""

import contextlib
import random
import socket
import struct

import pytest

import crs2client
import kafka_codecs
import srwv_wire
from harness import SEED, SqlSession, sql, wait_until
from kafka_requests import Error, Kafka, produce_outcomes, produce_request, values_of
from kafka_wire import MINUTES, encode_batch

PARTITIONS = 12
REQUESTS = 5


def text(size):
    """Compresses to about half."""
    return random.Random(SEED).randbytes(size // 2).hex()


@pytest.fixture
def kafka(broker):
    with contextlib.closing(Kafka(broker.listen)) as client:
        yield client


@pytest.fixture
def wide(kafka, new_name):
    """A topic whose definition the broker has cached."""
    name = new_name()
    assert kafka.create_topics(name, partitions=PARTITIONS) == {name: 0}
    kafka.fetch(name)
    return name


@contextlib.contextmanager
def stalled_appends(broker, pending):
    """No append commits within the block, nor afterwards until the broker has this many that wait for it."""
    with SqlSession(broker.dsn) as session:
        session.run("BEGIN; LOCK pgcursus_internal.newest_batches IN SHARE MODE")
        yield
        wait_until(lambda: broker.metric("pgcursus_appends_pending") == pending, what=f"{pending} pending appends")
        session.run("COMMIT")


def count_commits(broker, topic):
    batches = "pgcursus_internal.record_batches b JOIN pgcursus.topics USING (log_id)"
    return int(sql(broker.dsn, f"SELECT count(DISTINCT b.xmin::text) FROM {batches} WHERE topic = '{topic}'")[0][0])


@pytest.mark.parametrize("size", [16_000, 150_000])
@pytest.mark.parametrize("codec", range(5), ids=kafka_codecs.NAMES)
def test_kafka_requests_are_pipelined_in_order(broker, kafka, wide, codec, size):
    producer = kafka.init_producer()["producer_id"]
    with stalled_appends(broker, REQUESTS):
        for number in range(REQUESTS):
            header = dict(codec=codec, producer_id=producer, producer_epoch=0, base_sequence=number)
            kafka.begin("produce", 9, produce_request({wide: {0: encode_batch([("k", text(size))], **header)}}))
    assert [produce_outcomes(kafka.finish()) for _ in range(REQUESTS)] == [[(0, n)] for n in range(REQUESTS)]
    assert count_commits(broker, wide) <= 2


def large_batch(sequence, producer):
    """A batch that takes several rows."""
    records = [("k", text(100_000))] * 4
    return encode_batch(records, producer_id=producer, producer_epoch=0, base_sequence=sequence)


@pytest.mark.parametrize(
    "sequences, outcomes",
    [
        ([0, 4, 8, 12], [(0, 0), (0, 4), (0, 8), (0, 12)]),
        ([0, 4, 4, 8], [(0, 0), (0, 4), (0, 4), (0, 8)]),
        ([0, 4, 20, 8], [(0, 0), (0, 4), (Error.OUT_OF_ORDER_SEQUENCE_NUMBER, -1), (0, 8)]),
    ],
    ids=["in sequence", "duplicate", "gap"],
)
def test_batches_of_several_rows_share_a_commit_and_fail_singly(broker, kafka, wide, sequences, outcomes):
    producer = kafka.init_producer()["producer_id"]
    with stalled_appends(broker, len(sequences)):
        for sequence in sequences:
            kafka.begin("produce", 9, produce_request({wide: {0: large_batch(sequence, producer)}}))
    assert [produce_outcomes(kafka.finish())[0] for _ in sequences] == outcomes
    assert kafka.offset(wide) == outcomes[-1][1] + 4
    assert count_commits(broker, wide) <= (3 if 20 in sequences else 2)


def test_a_small_request_is_pipelined_behind_a_large_one(broker, kafka, wide):
    with stalled_appends(broker, 2):
        batches = encode_batch([("k", text(200_000))], codec=kafka_codecs.LZ4), encode_batch([("k", "v")])
        kafka.socket.sendall(b"".join(kafka.frame("produce", 9, produce_request({wide: {0: one}})) for one in batches))
    assert [produce_outcomes(kafka.finish()) for _ in batches] == [[(0, 0)], [(0, 1)]]


@pytest.mark.parametrize("compression", [0, 1], ids=["uncompressed", "gzip"])
def test_crs2_requests_are_pipelined_in_order(broker, wide, compression):
    with crs2client.Client(broker.listen, compressions=(compression,)) as client:
        fields = dict(topic=wide, partition=0, producerId="p", acks="all", message=text(300_000))
        with stalled_appends(broker, REQUESTS):
            ids = [client.send("PUBLISH", fields) for _ in range(REQUESTS)]
        assert [client.response(sent).json["last_offset"] for sent in ids] == list(range(REQUESTS))


@pytest.mark.parametrize("protocol", ["kafka", "crs2"])
def test_pipelined_requests_with_different_acks_keep_their_order(broker, kafka, wide, protocol):
    levels = random.Random(SEED).choices([1, -1], k=60)
    values = [f"{number} {text(20_000 if number % 3 else 2)}" for number in range(len(levels))]
    if protocol == "kafka":
        for acks, value in zip(levels, values):
            kafka.begin("produce", 9, produce_request({wide: {0: encode_batch([("k", value)])}}, acks))
        offsets = [produce_outcomes(kafka.finish())[0][1] for _ in values]
    else:
        with crs2client.Client(broker.listen) as client:
            fields = dict(topic=wide, partition=0, producerId="p")
            ids = [client.send("PUBLISH", fields | dict(acks=a, message=v)) for a, v in zip(levels, values)]
            offsets = [client.response(sent).json["last_offset"] for sent in ids]
    assert offsets == list(range(len(values)))


def test_a_client_may_disconnect_while_a_request_waits_for_one_with_other_acks(broker, wide):
    with stalled_appends(broker, 1), contextlib.closing(Kafka(broker.listen)) as client:
        for acks in 1, -1:
            client.begin("produce", 9, produce_request({wide: {0: encode_batch([("k", "v")])}}, acks))
        wait_until(lambda: broker.metric("pgcursus_appends_pending") == 1)
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    wait_until(lambda: broker.metric("pgcursus_appends_pending") == 0 and count_commits(broker, wide))


def test_pipelined_records_of_a_key_keep_their_order_when_partitions_are_added(broker, client, make_topic):
    topic = make_topic(1)
    client.publish(topic, "cached")
    lock = f"pgcursus_internal.partition_lock_key(log_id, 0)) FROM pgcursus.topics WHERE topic = '{topic}'"
    with broker.client() as producer, SqlSession(broker.dsn) as session:
        session.run(f"BEGIN; SELECT pg_advisory_xact_lock({lock}")
        fields = dict(topic=topic, producerId="p", acks="all", key="k1")  # of partition 1
        sent = [producer.send("PUBLISH", fields | dict(message="first"))]
        wait_until(lambda: broker.metric("pgcursus_appends_pending") == 1)
        client.call("CREATE", topic=topic, partitions=2)
        sent.append(producer.send("PUBLISH", fields | dict(message="second")))
        client.publish(topic, "other", partition=1)
        session.run("COMMIT")
        for request in sent:
            producer.response(request)
    assert [record.payload for record in client.consume_all(topic, 1)] == [b"other", b"first", b"second"]


def test_a_quota_throttles_a_producer_before_its_next_request_starts(start_broker, database):
    sql(database, """SELECT pgcursus.set_client_quota('*', '*', '{"producer_byte_rate": 10}')""")
    broker = start_broker(database, drain_timeout_ms=1)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.create_topics("t")
        with stalled_appends(broker, 1):
            request = produce_request({"t": {0: encode_batch([("k", text(10_000))])}})
            kafka.socket.sendall(b"".join(kafka.frame("produce", 9, request) for _ in range(REQUESTS)))
        assert kafka.finish()["throttle_time_ms"] > 0
    assert sql(database, "SELECT count(*) FROM pgcursus.records WHERE topic = 't'") == [["1"]]


def test_a_request_beside_a_long_poll_starts_when_memory_is_released(start_broker, database):
    broker = start_broker(database, request_memory_bytes=16 << 20)
    with broker.client() as other, srwv_wire.Client(broker.listen) as client:
        for topic in "t", "idle":
            other.call("CREATE", topic=topic, partitions=1)
        other.send_raw(crs2client.HEADER.pack(b"CRS2", 2, 3, 1, 10, 0, 1, 6 << 20, 6 << 20, 0) + bytes(5 << 20))
        wait_until(lambda: broker.metric("pgcursus_request_memory_bytes") > 4 << 20)
        client.begin("fetch", topic="idle", offset=0, max_wait_ms=MINUTES)
        request = client.begin("produce", topic="t", records=[(None, bytes(100_000))])
        assert broker.metric("pgcursus_records_appended_total") == 0
        other.close()
        assert client.finish(request)["base_offset"] == 0


def test_a_large_put_does_not_overtake_earlier_ones(broker, new_name):
    bucket = new_name()
    with srwv_wire.Client(broker.listen) as client:
        client.call("kv_create_bucket", name=bucket, max_history=1, max_value_bytes=1 << 20)
        for _ in range(20):
            values = [b"old"] * 20 + [bytes(140_000)]
            sent = [client.begin("kv_put", bucket=bucket, key="k", value=value) for value in values]
            revisions = [client.finish(request)["revision"] for request in sent]
            assert revisions == sorted(revisions)


def test_srwv_requests_are_pipelined_in_order(broker, wide):
    with srwv_wire.Client(broker.listen) as client:
        with stalled_appends(broker, REQUESTS):
            sent = [client.begin("produce", topic=wide, records=[(None, bytes(300_000))]) for _ in range(REQUESTS)]
        assert [client.finish(request)["base_offset"] for request in sent] == list(range(REQUESTS))


@pytest.mark.parametrize("acks", [1, -1])
@pytest.mark.parametrize("codec", [kafka_codecs.NONE, kafka_codecs.LZ4])
def test_a_request_takes_one_commit(broker, kafka, wide, codec, acks):
    batches = {p: encode_batch([("k", text(16_000 if p % 2 else 100))], codec=codec) for p in range(PARTITIONS)}
    assert produce_outcomes(kafka.call("produce", 9, **produce_request({wide: batches}, acks))) == [(0, 0)] * PARTITIONS
    assert count_commits(broker, wide) == 1


def test_a_request_takes_one_commit_if_one_of_its_partitions_is_in_use(broker, kafka, wide):
    batch = encode_batch([("k", text(16_000))], codec=kafka_codecs.LZ4)
    with stalled_appends(broker, 1 + PARTITIONS):
        kafka.begin("produce", 9, produce_request({wide: {0: batch}}))
        wait_until(lambda: broker.metric("pgcursus_appends_pending") == 1)
        kafka.begin("produce", 9, produce_request({wide: dict.fromkeys(range(PARTITIONS), batch)}))
    assert not any(error for _ in range(2) for error, _ in produce_outcomes(kafka.finish()))
    assert count_commits(broker, wide) <= 2  # one, if the first request still had to wait for a connection


def test_a_corrupt_batch_does_not_keep_the_others_of_its_request_waiting(kafka, wide):
    good = encode_batch([("k", text(16_000))], codec=kafka_codecs.LZ4)
    bad = encode_batch([("k", text(16_000))], codec=kafka_codecs.LZ4, record_count=2, last_offset_delta=1)
    outcomes = produce_outcomes(kafka.call("produce", 9, **produce_request({wide: {0: good, 1: bad, 2: good}})))
    assert [(bool(error), offset) for error, offset in outcomes] == [(False, 0), (True, -1), (False, 0)]


@pytest.mark.parametrize("configs", [{}, {"pgcursus.storage.format": "packed"}], ids=["arrays", "packed"])
def test_another_broker_reads_the_partitions_of_a_notification_with_one_query(kafka, second_broker, new_name, configs):
    topic, width = new_name(), 100
    assert kafka.create_topics(topic, partitions=width, configs=configs) == {topic: 0}
    with contextlib.closing(Kafka(second_broker.listen)) as consumer:

        def count_queries(offset):
            consumer.begin_fetch(topic, dict.fromkeys(range(width), offset), max_wait_ms=1, min_bytes=1)
            consumer.finish_fetch()
            before = second_broker.metric("pgcursus_read_queries_total")
            consumer.begin_fetch(
                topic, dict.fromkeys(range(width), offset), max_wait_ms=MINUTES, min_bytes=width * 1000
            )
            batches = {p: encode_batch([("k", f"{p:01000}")]) for p in range(width)}
            kafka.call("produce", 9, **produce_request({topic: batches}))
            received = [values_of(partition) for partition in consumer.finish_fetch() if partition["records"]]
            assert received[0] == {offset: f"{0:01000}"} and len(received) > width * 0.9
            return second_broker.metric("pgcursus_read_queries_total") - before

        # A poll may notice the records before the notification arrives.
        assert any(count_queries(offset) < 5 for offset in range(10))


@pytest.mark.slow
def test_a_broker_stops_while_a_part_of_a_request_waits_for_its_topic(make_cluster, start_broker):
    """If the shutdown failed the lookup, the other part would be submitted to a component that is being freed."""
    cluster = make_cluster()
    broker = start_broker(cluster.create_database(), drain_timeout_ms=200)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.create_topics("t", partitions=1)
        kafka.fetch("t")
        cluster.freeze()
        try:
            idle = broker.metric("pgcursus_request_memory_bytes")
            kafka.begin("produce", 9, produce_request({"t": {p: encode_batch([("k", "v")]) for p in (0, 1)}}))
            wait_until(lambda: broker.metric("pgcursus_request_memory_bytes") > idle)
            broker.stop()
        finally:
            cluster.thaw()

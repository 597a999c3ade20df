"""Delayed delivery through a broker, for every protocol (docs/guides/queues.md#send-a-message-later)."""

import contextlib
import json
import time

import pytest

import crs2client
import kafka_wire
import srwv_wire
from crs2client import BrokerError
from harness import SLOWNESS, sql, wait_until
from kafka_wire import sized, varint
from rest_client import Rest

HEADER = "cursus-deliver-at"
FAR = "32503680000000"  # the year 3000
INVALID_RECORD, POLICY_VIOLATION, OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH = 87, 44, 45, 47


@pytest.fixture
def topic(client, new_name):
    name = new_name()
    client.call("CREATE", topic=name, partitions=1)
    return name


@pytest.fixture
def kafka(broker):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as connection:
        yield connection


def soon(seconds=0.5):
    return str(int((time.time() + seconds) * 1000))


def produce(kafka, topic, records, transactional_id=None, **batch):
    """Sends values and (value, header value) pairs in one batch. Returns the error code and the base offset."""
    body = b""
    for index, record in enumerate(records):
        value, *times = [record] if isinstance(record, str) else record
        headers = b"".join(sized(HEADER.encode()) + sized(None if at is None else at.encode()) for at in times)
        inner = b"\0" + varint(0) + varint(index) + sized(None) + sized(value.encode()) + varint(len(times)) + headers
        body += varint(len(inner)) + inner
    data = kafka_wire.encode_batch(
        [], record_count=len(records), last_offset_delta=len(records) - 1, body=body, **batch
    )
    response = kafka.produce_batch(topic, data, version=12, transactional_id=transactional_id)
    return response["error_code"], response["base_offset"]


def log(dsn, topic):
    query = f"SELECT left(pgcursus.text_of(payload), 20) FROM pgcursus.raw_records WHERE topic = '{topic}' AND NOT is_control"
    return [row[0] for row in sql(dsn, query + ' ORDER BY "offset"')]


def delayed(dsn, topic):
    query = f"SELECT left(pgcursus.text_of(payload), 20) FROM pgcursus.delayed WHERE topic = '{topic}' ORDER BY id"
    return [row[0] for row in sql(dsn, query)]


def test_records_of_every_protocol_arrive_when_due_and_not_before(broker, client, first, kafka, topic):
    at = soon(3600)
    metadata = json.dumps({HEADER: int(at)})
    assert produce(kafka, topic, [("kafka", at)]) == (0, -1)
    assert first.call("produce", topic=topic, records=[(None, b"srwv", [(HEADER, at.encode())])])
    client.publish(topic, "crs2", metadata=metadata)
    client.publish_batch(
        crs2client.Batch(topic=topic, records=[crs2client.Record(b"batch", metadata=metadata.encode())])
    )
    times = f"SELECT (extract(epoch FROM deliver_at) * 1000)::bigint FROM pgcursus.delayed WHERE topic = '{topic}'"
    assert sql(broker.dsn, times) == [[at]] * 4 and log(broker.dsn, topic) == []

    # The stored times are brought forward, and publish() makes the relay notice them.
    due = f"to_timestamp({soon(0.3)} / 1000.0)"
    sql(
        broker.dsn,
        f"""UPDATE pgcursus_internal.delayed_records SET deliver_at = {due} WHERE topic = '{topic}';
            SELECT pgcursus.publish('{topic}', payload => 'sql', deliver_at => {due})""",
    )
    assert client.consume(topic, wait_ms=25_000).records
    wait_until(lambda: len(client.consume_all(topic)) == 5, what="all records")
    assert sorted(log(broker.dsn, topic)) == ["batch", "crs2", "kafka", "sql", "srwv"]
    assert sql(broker.dsn, f"SELECT 1 FROM pgcursus.raw_records WHERE topic = '{topic}' AND appended_at < {due}") == []


def test_a_mixed_batch_appends_its_immediate_records(broker, client, kafka, topic):
    waiting = client.send("CONSUME", dict(topic=topic, partition=0, offset=0, member="m", wait_ms=25_000))
    assert produce(kafka, topic, ["a", ("b", FAR), ("c", "0")]) == (0, -1)
    assert [record.payload for record in client.response(waiting).batch.records] == [b"a", b"c"]
    assert delayed(broker.dsn, topic) == ["b"]
    assert produce(kafka, topic, [("copied by a mirror", soon(-60))]) == (0, 2)


def test_an_idempotent_producer_may_repeat_any_batch(broker, kafka, topic):
    large = " " * 200_000  # the batch is stored as several rows
    batches = [["a"], [("b", FAR), "c"], [("d", FAR)], ["e"], [("f" + large, FAR), "g" + large], ["h"], [("i", FAR)]]
    producer = kafka.call("init_producer_id", 4, transactional_id=None, producer_id=-1, producer_epoch=-1)[
        "producer_id"
    ]

    def send(records, sequence, epoch=0):
        return produce(kafka, topic, records, producer_id=producer, producer_epoch=epoch, base_sequence=sequence)

    sequences = [sum(map(len, batches[:index])) for index in range(len(batches))]
    expected = [(0, 0), (0, -1), (0, -1), (0, 2), (0, -1), (0, 4), (0, -1)]
    for count in range(1, len(batches) + 1):
        assert list(map(send, batches[:count], sequences)) == expected[:count]
    assert send([("gap", FAR)], 10)[0] == send(["gap"], 10)[0] == OUT_OF_ORDER_SEQUENCE_NUMBER
    assert [send([("j", FAR)], 0, epoch=1), send(["k"], 1, epoch=1)] == [(0, -1), (0, 5)]
    assert [value.strip() for value in log(broker.dsn, topic)] == list("aceghk")
    assert [value.strip() for value in delayed(broker.dsn, topic)] == list("bdfij")


def test_a_delayed_batch_fences_the_older_epoch(broker, kafka, topic):
    response = kafka.call("init_producer_id", 4, transactional_id=None, producer_id=-1, producer_epoch=-1)

    def send(record, epoch, sequence):
        fields = dict(producer_id=response["producer_id"], producer_epoch=epoch, base_sequence=sequence)
        return produce(kafka, topic, [record], **fields)[0]

    assert [send("a", 0, 0), send(("b", FAR), 1, 0), send("late", 0, 1)] == [0, 0, INVALID_PRODUCER_EPOCH]
    assert log(broker.dsn, topic) == ["a"]


def test_a_retry_after_the_delivery_is_still_a_duplicate(broker, client, topic):
    fields = dict(acks="all", isIdempotent=True)
    metadata = json.dumps({HEADER: soon()})
    client.publish(topic, "first", seqNum=1, **fields)
    client.publish(topic, "second", seqNum=2, metadata=metadata, **fields)
    wait_until(lambda: [r.payload for r in client.consume_all(topic)] == [b"first", b"second"], what="the delivery")
    client.publish(topic, "second", seqNum=2, metadata=metadata, **fields)
    assert client.publish(topic, "third", seqNum=3, **fields)["last_offset"] == 2


def test_an_invalid_time_rejects_the_whole_batch(broker, client, first, kafka, topic):
    for value in "", "soon", "-1", "1.5", "2030-01-01T00:00:00Z", "9" * 30, None:
        assert produce(kafka, topic, ["a", ("b", value)])[0] == INVALID_RECORD, value
        with pytest.raises(srwv_wire.Rejected, match=f"invalid {HEADER}"):
            header = HEADER, None if value is None else value.encode()
            first.call("produce", topic=topic, records=[(None, b"a"), (None, b"b", [header])])
        with pytest.raises(BrokerError, match="invalid_metadata"):
            client.publish(topic, "a", metadata=json.dumps({HEADER: value}))
    assert log(broker.dsn, topic) == delayed(broker.dsn, topic) == []


def test_the_rest_api_delays_records(broker, topic):
    rest = Rest(broker)
    response = rest.produce(topic, {"value_text": "a"}, {"value_text": "b", "headers": {HEADER: FAR}})
    assert [record["offset"] for record in response.records] == [-1, -1]
    assert rest.produce(topic, {"value_text": "c", "headers": {HEADER: "soon"}}).status == 400
    assert (log(broker.dsn, topic), delayed(broker.dsn, topic)) == (["a"], ["b"])


def test_a_transaction_accepts_only_a_time_that_has_passed(broker, kafka, topic):
    ids = kafka.call(
        "init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=600_000, producer_id=-1, producer_epoch=-1
    )
    producer = dict(transactional_id=topic, producer_id=ids["producer_id"], producer_epoch=ids["producer_epoch"])
    assert produce(kafka, topic, [("future", FAR)], attributes=16, base_sequence=0, **producer)[0] == INVALID_RECORD
    assert produce(kafka, topic, [("past", "1")], attributes=16, base_sequence=0, **producer) == (0, 0)
    assert kafka.call("end_txn", 3, committed=False, **producer)["error_code"] == 0
    assert delayed(broker.dsn, topic) == []


@pytest.mark.slow
def test_the_limit_applies_to_producers(database, start_broker):
    broker = start_broker(database, max_delayed_records_per_topic=2)
    limit = "SELECT max_delayed_records_per_topic FROM pgcursus_internal.broker_limits"
    wait_until(lambda: sql(database, limit) == [["2"]], what="the stored limit")
    with broker.client() as client, contextlib.closing(kafka_wire.Client(broker.listen)) as kafka:
        client.call("CREATE", topic="t", partitions=1)
        assert produce(kafka, "t", [("a", FAR), ("b", FAR)]) == (0, -1)
        assert produce(kafka, "t", ["c", ("d", FAR)])[0] == POLICY_VIOLATION
        with pytest.raises(BrokerError, match="limit of 2 delayed records"):
            client.publish("t", "e", metadata=json.dumps({HEADER: FAR}))
        assert produce(kafka, "t", ["f"]) == (0, 0)


@pytest.mark.slow
def test_a_burst_survives_the_death_of_the_relay(database, start_broker):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
    sql(
        database,
        """SELECT count(pgcursus.publish('t', payload => n, deliver_at => clock_timestamp() + interval '2 s'))
             FROM generate_series(1, 8000) n""",
    )
    wait_until(lambda: broker.metric("pgcursus_outbox_records_total") > 0, what="the first records")
    broker.kill()
    start_broker(database)
    wait_until(lambda: len(log(database, "t")) >= 8000, within=60 * SLOWNESS, every=0.3, what="the other records")
    assert sorted(map(int, log(database, "t"))) == list(range(1, 8001))

"""The extensions for records: version 500 with headers and tombstones, transactions, and times."""

import contextlib
import json
import struct
import urllib.request

import pytest

from crs2_producer import Txn
from crs2client import Batch, BrokerError, Record, encode_batch, sized
from harness import sql
from kafka_requests import Kafka

HEADERS, DIGEST = 1 << 24, 1 << 16


def test_malformed_headers_are_rejected(client, topic):
    def publish(block):
        # The headers have the place and the layout of the last field of version 3.
        batch = encode_batch(
            Batch(topic=topic, partition=0, acks="1", records=[Record(payload=b"x", payload_digest=block)])
        )
        extended = batch.replace(struct.pack(">HQ", 3, DIGEST), struct.pack(">HQ", 500, HEADERS))
        return client.response(client.send_payload("PUBLISH", extended), "PUBLISH").json

    one = sized("a") + sized("b")
    for count, rest in (0, b""), (2, one), (1, one + b"\0"), (1, one[:-1]), (2**32 - 1, one):
        with pytest.raises(BrokerError, match="batch_decode_failed"):
            publish(struct.pack(">I", count) + rest)
    assert publish(struct.pack(">I", 1) + one)["last_offset"] == 0
    assert client.consume(topic).records[0].metadata == b'{"a":"b"}', "other clients get no extended records"


def test_txn_publish_checks_headers_and_compares_them_in_a_retry(client, topic):
    txn = Txn(client, topic)
    txn.begin()
    block = struct.pack(">I", 1) + sized("a") + sized("b")
    future = struct.pack(">I", 1) + sized("cursus-deliver-at") + sized("253402300799999")
    for invalid in block[:-1], block + b"\0", bytes(4), future:
        with pytest.raises(BrokerError, match="invalid_metadata"):
            txn.publish(topic, "x", header_block=invalid)
    for _ in range(2):
        txn.publish(topic, "", number=1, header_block=block, message_is="null")
    for other in {"message_is": "null"}, {"message_is": "empty", "header_block": block}:
        with pytest.raises(BrokerError, match="conflicts with existing client sequence"):
            txn.publish(topic, "", number=1, **other)
    assert txn.end() == ("committed", 1, 0)


def pipeline(txn, topic, messages, partition=0):
    """Sends {sequence number: message} at once, and returns "OK" or the reason for each."""
    fields = txn.session | dict(topic=topic, partition=partition)
    requests = [txn.client.send("TXN_PUBLISH", fields | dict(seqNum=n, message=m)) for n, m in messages.items()]
    outcomes = []
    for request in requests:
        try:
            outcomes.append(txn.client.response(request, "TXN_PUBLISH").text[:2])
        except BrokerError as error:
            outcomes.append(error.fields["reason"])
    return outcomes


@pytest.mark.parametrize("partition", [0, -1])
def test_pipelined_requests_of_a_transaction_are_deduplicated_one_by_one(client, topic, partition):
    txn = Txn(client, topic).begin()
    assert pipeline(txn, topic, {n: f"m{n}" for n in range(1, 31)}, partition) == ["OK"] * 30
    outcomes = pipeline(txn, topic, {n: f"m{n}" for n in range(21, 41)} | {25: "other"}, partition)
    assert "conflicts" in outcomes.pop(4) and outcomes == ["OK"] * 19
    assert txn.status()[1] == 40 and txn.end() == ("committed", 40, 0)
    assert [record.payload for record in client.consume_all(topic)] == [b"m%d" % n for n in range(1, 41)]


def test_pipelined_requests_may_have_any_sequence_numbers(client, topic):
    txn = Txn(client, topic).begin()
    numbers = [10, 20, 30, 5000, 2**63 - 2, 2**63 - 1, 15, 25, 3, 2]
    for _ in range(2):
        assert pipeline(txn, topic, {n: f"m{n}" for n in numbers}) == ["OK"] * len(numbers)
    assert txn.end() == ("committed", len(numbers), 0)
    assert [record.payload for record in client.consume_all(topic)] == [b"m%d" % n for n in numbers]


@pytest.mark.slow
def test_pipelined_requests_fill_a_transaction_exactly(client, topic):
    txn = Txn(client, topic).begin()
    outcomes = []
    for first in range(1, 10010, 455):
        outcomes += pipeline(txn, topic, dict.fromkeys(range(first, first + 455), "m"))
    assert outcomes == ["OK"] * 10000 + ["transaction capacity exceeded: 10000 records"] * 10
    assert txn.end() == ("committed", 10000, 0)


@pytest.mark.parametrize("result, state", [("commit", b"committed"), ("abort", b"aborted")])
def test_only_an_extended_reader_sees_the_outcome_in_a_record(client, topic, result, state):
    def states(**more):
        return [client.consume(topic, isolation="read_uncommitted", **more).records[0].transaction_state]

    txn = Txn(client, topic).begin()
    txn.publish(topic, "x")
    assert states() + states(headers="true") == [b"open", b"open"]
    txn.end(result)
    assert states() + states(headers="true") == [b"open", state]


def test_every_interface_shows_the_same_time(broker, shared, client, make_topic):
    topic = make_topic(event_sourcing=True)
    client.call("APPEND_STREAM", topic=topic, key="k", version=1, message="x")
    client.call("APPEND_STREAM", topic=topic, key="k", version=2, message="x", timestamp_ms=1234)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.produce(topic, "x", timestamp=-1)
    client.call("APPEND_STREAM", topic=topic, key="k", version=3, message="x")
    query = f"""SELECT floor(extract(epoch FROM "timestamp") * 1000) FROM pgcursus.records('{topic}')"""
    times = [int(time) for [time] in sql(shared.dsn, query)]
    assert times[1] == 1234 and times[0] <= times[2] <= times[3]

    assert [record.timestamp for record in client.consume(topic).records] == times
    with urllib.request.urlopen(
        f"http://{broker.http}/api/v1/topics/{topic}/partitions/0/records?offset=0"
    ) as response:
        assert [record["timestamp"] for record in json.load(response)["records"]] == times
    for count, expected in (2, times[:2]), (3, times[:2] + times[3:]):  # adjacent events are read differently
        request = client.send("READ_STREAM", dict(topic=topic, key="k", max_events=count))
        client.response(request)
        assert [event.timestamp for event in client.response(request).batch.records] == expected

"""PUBLISH of CBV2 batches: validation, atomicity, record fields and idempotence."""

import dataclasses
import threading

import pytest

import crs2client as crs2
from crs2client import Batch, BrokerError, Record
from parallel import on_connections
from rejection import Text, batch_rejected, same

pytestmark = pytest.mark.smoke

EVERY_BYTE = bytes(range(256))


def batch_of(topic, *payloads, **more):
    return Batch(topic, records=[Record(payload) for payload in payloads], **more)


def numbered(topic, *sequences, epoch=1, producer=b"p", **more):
    records = [Record(b"s%d" % n, producer_id=producer, seq_num=n, epoch=epoch) for n in sequences]
    return Batch(topic, records=records, acks="all", idempotent=True, **more)


def payloads(client, topic):
    return [r.payload for r in client.consume(topic).records]


# ---- rejections ----------------------------------------------------------------------------------

FORBIDDEN = {
    "transactional_id": {"transactional_id": b"t"},
    "transaction_state": {"transaction_state": b"open"},
    "transaction_marker": {"transaction_marker": b"commit"},
    "control_batch_type": {"control_batch_type": b"transaction"},
    "control_batch_version": {"control_batch_version": 2},
    "control_coordinator_epoch": {"control_batch_coordinator_epoch": 1},
    "control_key": {"control_batch_key": b""},
    "control_value": {"control_batch_value": b"x"},
}


@pytest.mark.parametrize("case", FORBIDDEN)
def test_transaction_and_control_fields_reject_the_whole_batch(client, topic, case):
    batch = Batch(topic, records=[Record(b"good"), Record(b"bad", **FORBIDDEN[case]), Record(b"good")])
    batch_rejected(client, batch, "transaction_metadata_forbidden", command="PUBLISH")
    assert payloads(client, topic) == []


def test_a_malformed_batch_gets_an_error_even_with_acks_0(client, topic):
    payload = crs2.encode_batch(batch_of(topic, b"x", acks="0"))
    request_id = client.send_payload("PUBLISH", payload[:-1])
    with pytest.raises(BrokerError) as caught:
        client.response(request_id, "PUBLISH")
    assert (caught.value.code, list(caught.value.fields)) == ("batch_decode_failed", ["reason"])
    assert client.is_open() and payloads(client, topic) == []


# name: (changes to a valid batch, error code, error fields)
REJECTIONS = {
    "topic_internal": (
        {"topic": "__consumer_offsets"},
        "internal_topic_write_forbidden",
        {"topic": "__consumer_offsets"},
    ),
    "topic_unknown": ({"topic": "no-such-topic"}, "topic_not_found", {"topic": "no-such-topic"}),
    "idempotent_without_acks_all": (
        {"idempotent": True, "acks": "1"},
        "invalid_acks",
        {"reason": "idempotent publish requires acks=all or acks=-1"},
    ),
} | {
    f"partition_{n}": ({"partition": n}, "partition_not_found", {"partition": str(n)})
    for n in (-1, 1, 2**31 - 1, -(2**31))
}


@pytest.mark.parametrize("case", REJECTIONS)
def test_a_rejected_batch_stores_nothing(client, topic, case):
    changes, code, fields = REJECTIONS[case]
    batch_rejected(client, dataclasses.replace(batch_of(topic, b"x"), **changes), code, **fields)
    assert payloads(client, topic) == []


@pytest.mark.parametrize("name", [b"'; DROP SCHEMA pgcursus CASCADE; --", b"a\0b", b"\xff", b"", b"a b"])
def test_malformed_topic_names_are_not_found(client, name):
    request_id = client.send_payload("PUBLISH", crs2.encode_batch(batch_of(name, b"x")))
    with pytest.raises(BrokerError) as caught:
        client.response(request_id)
    assert caught.value.code in ("topic_not_found", "missing_topic")
    assert client.is_open()


def test_the_topic_policy_is_checked_before_the_partition(client, make_topic):
    topic = make_topic(auth_policy="deny_write")
    batch_rejected(
        client, batch_of(topic, b"x", partition=9), "NOT_AUTHORIZED_FOR_TOPIC", operation="write", topic=topic
    )


def test_an_empty_batch_is_rejected(client, topic):
    with pytest.raises(BrokerError) as caught:
        client.publish_batch(Batch(topic))
    assert (caught.value.code, caught.value.class_name) == ("empty_messages", "validation")
    assert payloads(client, topic) == []


def test_a_batch_with_too_few_in_sync_replicas_is_rejected(client, make_topic):
    topic = make_topic(min_in_sync_replicas=2)
    batch_rejected(
        client,
        batch_of(topic, b"x", acks="-1"),
        "insufficient_in_sync_replicas",
        current="1",
        required="2",
        reason=Text("storage_copies"),
    )
    assert payloads(client, topic) == []


@pytest.mark.parametrize(
    "batch",
    [
        lambda t: Batch(t, acks="0"),
        lambda t: batch_of("no-such-topic", b"x", acks="0"),
        lambda t: batch_of(t, b"x", acks="none", partition=7),
        lambda t: batch_of(t, b"x", acks="0", idempotent=True),
        lambda t: Batch(t, records=[Record(b"x", transactional_id=b"t")], acks="none"),
        lambda t: batch_of("__consumer_offsets", b"x", acks="0"),
    ],
    ids=["empty", "unknown_topic", "unknown_partition", "idempotent", "transactional", "internal_topic"],
)
def test_a_rejected_batch_with_acks_0_gets_no_response(client, topic, batch):
    client.send_payload("PUBLISH", crs2.encode_batch(batch(topic)))
    help_id = client.send("HELP")
    assert client.recv().request_id == help_id
    assert payloads(client, topic) == []


# ---- acknowledgements ----------------------------------------------------------------------------


@pytest.mark.parametrize("acks", ["", "1", "-1", "all"])
def test_every_nonzero_acks_value_gets_a_response(client, topic, acks):
    assert client.publish_batch(batch_of(topic, b"a", b"b", acks=acks))["last_offset"] == 1


@pytest.mark.parametrize("acks", ["0", "none"])
def test_acks_0_and_none_store_without_a_response(client, topic, acks):
    client.send_payload("PUBLISH", crs2.encode_batch(batch_of(topic, b"a", b"b", acks=acks)))
    assert client.call("HELP").text.startswith("OK commands=")
    assert [r.payload for r in client.consume(topic, wait_ms=30000).records] == [b"a", b"b"]


def test_the_acknowledgement_has_the_first_and_last_sequence(client, topic):
    records = [Record(b"a", producer_id=b"p", seq_num=7, epoch=1), Record(b"b", producer_id=b"q", seq_num=3, epoch=2)]
    request_id = client.send_payload("PUBLISH", crs2.encode_batch(Batch(topic, records=records)))
    text = client.response(request_id).text
    assert text.startswith(
        '{"status":"OK","last_offset":1,"producer_id":"q","producer_epoch":2,"seq_start":7,"seq_end":3,"leader":"'
    )


def test_each_record_keeps_its_own_producer_fields(client, topic):
    records = [Record(b"x", producer_id=b"p%d" % (n % 3), seq_num=n * n, epoch=-n) for n in range(9)]
    client.publish_batch(Batch(topic, records=records + [Record(b"no producer")]))
    got = client.consume(topic).records
    assert [(r.producer_id, r.seq_num, r.epoch) for r in got] == [
        (r.producer_id, r.seq_num, r.epoch) for r in records
    ] + [(b"", 0, 0)]


# ---- record fields -------------------------------------------------------------------------------


@pytest.mark.parametrize("compression", [0, 1, 2, 3])
def test_every_record_field_round_trips(broker, topic, compression):
    full = Record(
        EVERY_BYTE,
        timestamp=1_700_000_000_123,
        producer_id=b"p",
        seq_num=5,
        epoch=-1,
        key=EVERY_BYTE,
        event_type="Ünder".encode(),
        schema_version=3,
        aggregate_version=1 << 40,
        metadata=b"{}",
    )
    empty, negative = Record(b""), Record(b"t", timestamp=-62_135_596_800_000)
    with broker.client([compression]) as client:
        client.publish_batch(Batch(topic, records=[full, empty, negative]))
        got = client.consume(topic).records
    assert [r.offset for r in got] == [0, 1, 2]
    for sent, back in zip([full, empty, negative], got):
        for name in (
            "payload",
            "producer_id",
            "seq_num",
            "epoch",
            "key",
            "event_type",
            "schema_version",
            "aggregate_version",
            "metadata",
        ):
            assert getattr(back, name) == getattr(sent, name), name
    assert (got[0].timestamp, got[2].timestamp) == (full.timestamp, negative.timestamp)


def test_records_of_version_3_are_read_and_version_2_is_written(client, topic):
    client.publish_batch(Batch(topic, records=[Record(b"two", version=2), Record(b"three", version=3)]))
    assert [(r.version, r.payload) for r in client.consume(topic).records] == [(2, b"two"), (2, b"three")]


def test_event_id_and_digest_are_kept_in_a_record_of_version_3(client, second_client, topic):
    sent = [Record(b"a", event_id=b"id-1", payload_digest=b"00ff"), Record(b"b"), Record(b"c", event_id=b"id-3")]
    client.publish_batch(Batch(topic, records=sent))
    for connection in (client, second_client):  # the second broker reads from the database
        got = connection.consume(topic).records
        assert [(r.version, r.event_id, r.payload_digest) for r in got] == [
            (3, b"id-1", b"00ff"),
            (2, b"", b""),
            (3, b"id-3", b""),
        ]


def test_offsets_and_bounds_sent_by_the_client_are_ignored(client, topic):
    batch = Batch(topic, records=[Record(b"a", offset=99), Record(b"b", offset=5)], batch_start=77, batch_end=3)
    assert client.publish_batch(batch)["last_offset"] == 1
    assert [r.offset for r in client.consume(topic).records] == [0, 1]


@pytest.mark.parametrize("value", [b"\xff", b"a\0b"])
@pytest.mark.parametrize("name", ["producer_id", "event_type", "metadata"])
def test_text_fields_reject_nul_and_invalid_utf8(client, topic, name, value):
    batch = Batch(topic, records=[Record(b"good"), Record(b"bad", **{name: value})])
    with pytest.raises(BrokerError) as caught:
        client.publish_batch(batch)
    assert caught.value.class_name == "validation"
    assert payloads(client, topic) == [] and client.is_open()


def test_present_but_empty_values_are_accepted(client, topic):
    client.publish_batch(Batch(topic, records=[Record(b"x", presence=0x7F)]))
    assert payloads(client, topic) == [b"x"]


@pytest.mark.slow
def test_a_batch_of_100000_records_is_stored_whole(client, topic):
    records = [Record(b"%d" % n, key=b"k%d" % (n % 10)) for n in range(100_000)]
    assert client.publish_batch(Batch(topic, records=records))["last_offset"] == 99_999
    got = client.consume_all(topic)
    assert same([(r.offset, r.payload, r.key) for r in got], [(n, r.payload, r.key) for n, r in enumerate(records)])


@pytest.mark.slow
def test_one_invalid_record_rejects_a_whole_large_batch(client, topic):
    records = [Record(b"x" * 1000) for _ in range(2000)] + [Record(b"bad", event_type=b"\xff")]
    with pytest.raises(BrokerError):
        client.publish_batch(Batch(topic, records=records))
    assert payloads(client, topic) == []


@pytest.mark.slow
def test_a_batch_stored_in_several_rows_becomes_visible_atomically(broker, client, topic):
    """A consumer that polls while batches of 1 MB are appended never sees a partial batch."""
    done = threading.Event()

    def write():
        with broker.client() as writer:
            for _ in range(10):
                writer.publish_batch(batch_of(topic, *[b"x" * 10_000] * 100, acks="all"))
        done.set()

    thread = threading.Thread(target=write)
    thread.start()
    sizes = set()
    while not (sizes and done.is_set()):
        sizes.add(int(client.call("LIST_OFFSETS", topic=topic).ok_fields["offsets"].rpartition("=")[2]))
    thread.join()
    assert {size % 100 for size in sizes} == {0}


# ---- idempotence ---------------------------------------------------------------------------------


def test_leading_duplicates_are_skipped_and_the_rest_is_appended(client, topic):
    client.publish_batch(batch_of(topic, *[b"pad"] * 10))
    client.publish_batch(numbered(topic, 1, 2, 3))
    response = client.publish_batch(numbered(topic, 2, 3, 4, 5))
    assert (response["last_offset"], response["seq_start"], response["seq_end"]) == (14, 2, 5)
    response = client.publish_batch(numbered(topic, 4, 5))
    assert (response["last_offset"], response["seq_start"], response["seq_end"]) == (14, 4, 5)
    assert payloads(client, topic)[10:] == [b"s1", b"s2", b"s3", b"s4", b"s5"]
    batch_rejected(
        client,
        numbered(topic, 6, 8),
        "broker_error",
        reason=Text("idempotency gap", "producer p", "expected 7", "got 8"),
    )
    assert len(payloads(client, topic)) == 15
    response = client.publish_batch(numbered(topic, 6, 6, 7))
    assert (response["last_offset"], response["seq_start"], response["seq_end"]) == (16, 6, 7)
    assert payloads(client, topic)[15:] == [b"s6", b"s7"]


@pytest.mark.slow
def test_a_duplicate_batch_returns_its_original_offset(client, second_client, topic):
    for first in (1, 4, 7):
        client.publish_batch(numbered(topic, first, first + 1, first + 2))
    for connection in (client, second_client):
        assert connection.publish_batch(numbered(topic, 1, 2, 3))["last_offset"] == 2
        assert connection.publish_batch(numbered(topic, 5))["last_offset"] == 4
        assert connection.publish_batch(numbered(topic, 3, 4, 5))["last_offset"] == 4
        assert connection.publish_batch(numbered(topic, 7, 8, 9))["last_offset"] == 8


def test_a_first_sequence_other_than_1_is_rejected(client, topic):
    batch_rejected(client, numbered(topic, 2, 3), "broker_error", reason=Text("idempotency error"))
    assert payloads(client, topic) == []


def test_an_older_epoch_rejects_the_whole_batch(client, topic):
    client.publish_batch(numbered(topic, 1, 2, epoch=5))
    batch_rejected(client, numbered(topic, 3, epoch=4), "stale_producer_epoch", producer="p", current="5", got="4")
    client.publish_batch(numbered(topic, 1, epoch=6))
    batch_rejected(client, numbered(topic, 3, epoch=5), "stale_producer_epoch", producer="p", current="6", got="5")
    assert payloads(client, topic) == [b"s1", b"s2", b"s1"]


def test_a_batch_of_several_producers_is_deduplicated_per_record(client, topic):
    def mixed(*pairs):
        records = [Record(b"%s%d" % (p, n), producer_id=p, seq_num=n, epoch=1) for p, n in pairs]
        return Batch(topic, records=records, acks="all", idempotent=True)

    assert client.publish_batch(mixed((b"a", 1), (b"b", 1), (b"a", 2)))["last_offset"] == 2
    batch_rejected(client, mixed((b"a", 3), (b"b", 3)), "broker_error", reason=Text("idempotency gap"))
    assert client.publish_batch(mixed((b"a", 2), (b"b", 2), (b"a", 3)))["last_offset"] == 4
    assert payloads(client, topic) == [b"a1", b"b1", b"a2", b"b2", b"a3"]


def test_an_idempotent_producer_id_is_limited_to_1024_bytes(client, topic):
    """The limit exists because the id is part of an index key. Other producer ids in batches are not restricted."""
    longest, longer, huge = b"p" * 1024, b"p" * 1025, b"h" * 100_000
    assert client.publish_batch(numbered(topic, 1, 2, producer=longest))["last_offset"] == 1
    assert client.publish_batch(numbered(topic, 1, 2, producer=longest))["last_offset"] == 1
    for producer in (longer, huge):
        batch_rejected(
            client,
            numbered(topic, 1, producer=producer),
            "batch_decode_failed",
            reason=Text("producer id", "longer than 1024 bytes"),
        )
    plain = Batch(topic, records=[Record(b"plain", producer_id=huge, seq_num=1)])
    assert client.publish_batch(plain)["last_offset"] == 2
    assert payloads(client, topic) == [b"s1", b"s2", b"plain"]


def test_records_without_producer_or_sequence_are_never_duplicates(client, topic):
    records = [
        Record(b"n"),
        Record(b"z", producer_id=b"p", seq_num=0, epoch=1),
        Record(b"one", producer_id=b"p", seq_num=1, epoch=1),
    ]
    for _ in range(2):
        client.publish_batch(Batch(topic, records=records, acks="all", idempotent=True))
    assert payloads(client, topic) == [b"n", b"z", b"one", b"n", b"z"]


@pytest.mark.slow
def test_two_brokers_that_get_the_same_batch_store_it_once(broker, second_broker, client, topic):
    batch = numbered(topic, *range(1, 51))
    responses = on_connections((broker, second_broker), 6, lambda connection, _: connection.publish_batch(batch))
    assert [response["last_offset"] for response in responses] == [49] * 6
    assert payloads(client, topic) == [b"s%d" % n for n in range(1, 51)]


def test_a_large_idempotent_batch_is_deduplicated_across_rows(client, topic):
    big = [Record(b"x" * 1000, producer_id=b"p", seq_num=n, epoch=1) for n in range(1, 2001)]
    batch = Batch(topic, records=big, acks="all", idempotent=True)
    for _ in range(2):
        assert client.publish_batch(batch)["last_offset"] == 1999
    assert client.call("LIST_OFFSETS", topic=topic).ok_fields["offsets"].endswith("leo=2000:hwm=2000")


@pytest.mark.slow
def test_a_large_idempotent_batch_with_a_gap_stores_nothing(client, topic):
    big = [Record(b"x" * 1000, producer_id=b"p", seq_num=n, epoch=1) for n in range(1, 2001)]
    big.append(Record(b"gap", producer_id=b"p", seq_num=5000, epoch=1))
    batch_rejected(
        client, Batch(topic, records=big, acks="all", idempotent=True), "broker_error", reason=Text("idempotency gap")
    )
    assert payloads(client, topic) == []
    assert client.publish_batch(numbered(topic, 1))["last_offset"] == 0

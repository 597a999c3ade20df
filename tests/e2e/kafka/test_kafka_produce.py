"""Produce: offsets, acknowledgements, the validation of batches, and idempotent producers (KIP-98)."""

import contextlib

import pytest

import kafka_codecs
from harness import SqlSession, sql
from kafka_requests import LATEST, Error, Kafka, batch, produce_outcomes, produce_request
from kafka_wire import encode_batch

pytestmark = pytest.mark.smoke


def encoded(*values, **header):
    return encode_batch(**batch(*values, **header))


# ---- offsets and acknowledgements ----------------------------------------------------------------


def test_one_request_appends_to_each_of_its_partitions_at_that_partitions_end(kafka, create_topic):
    wide, narrow = create_topic(2), create_topic()
    kafka.produce(wide, "a", "b", partition=1)
    request = produce_request({wide: {0: batch("c"), 1: batch("d")}, narrow: {0: batch("e", "f")}})
    assert produce_outcomes(kafka.call("produce", 9, **request)) == [(0, 0), (0, 2), (0, 0)]
    assert [kafka.read(wide), kafka.read(wide, 2, partition=1)] == [{0: "c"}, {2: "d"}]
    assert kafka.read(narrow) == {0: "e", 1: "f"}


def test_a_rejected_partition_does_not_fail_the_others_of_its_request(kafka, create_topic):
    topic = create_topic(2)
    request = produce_request({topic: {0: batch("a", crc=1), 1: batch("b"), 2: batch("c")}})
    outcomes = produce_outcomes(kafka.call("produce", 9, **request))
    assert outcomes == [(Error.CORRUPT_MESSAGE, -1), (0, 0), (Error.UNKNOWN_TOPIC_OR_PARTITION, -1)]
    assert [kafka.read(topic, partition=index) for index in (0, 1)] == [{}, {0: "b"}]


@pytest.mark.parametrize("acks", [1, -1])
def test_pipelined_requests_are_appended_in_order(kafka, topic, acks):
    for number in range(20):
        kafka.begin("produce", 9, produce_request({topic: {0: batch(str(number))}}, acks))
    assert [produce_outcomes(kafka.finish()) for _ in range(20)] == [[(0, number)] for number in range(20)]
    assert kafka.read(topic) == {number: str(number) for number in range(20)}


def test_acks_0_appends_without_a_response(kafka, topic):
    kafka.begin("produce", 9, produce_request({topic: {0: batch("a")}}, acks=0))
    kafka.waiting.clear()  # a response would have the wrong correlation ID for the next request
    assert kafka.produce_batch(topic, batch("b"), acks=1)["base_offset"] == 1
    assert kafka.read(topic) == {0: "a", 1: "b"}


def test_an_error_with_acks_0_closes_the_connection(kafka, topic):
    """The producer has no other way to learn that it must refresh its metadata."""
    kafka.begin("produce", 9, produce_request({topic: {1: batch("a")}}, acks=0))
    assert kafka.socket.recv(1) == b""


def test_producers_on_two_brokers_get_distinct_offsets_without_gaps(kafka, second_kafka, topic):
    sent = [(client, f"{name}{number}") for number in range(10) for name, client in zip("ab", (kafka, second_kafka))]
    for client, value in sent:
        client.begin("produce", 9, produce_request({topic: {0: batch(value)}}))
    acknowledged = {produce_outcomes(client.finish())[0][1]: value for client, value in sent}
    assert sorted(acknowledged) == list(range(20))
    assert kafka.read(topic) == second_kafka.read(topic) == acknowledged


def test_the_response_has_the_log_start_offset(kafka, topic):
    kafka.produce(topic, "a", "b", "c")
    kafka.delete_records(topic, 2)
    response = kafka.produce_batch(topic, batch("d"))
    assert (response["base_offset"], response["log_start_offset"]) == (3, 2)


def test_create_time_keeps_the_timestamps_of_the_producer(kafka, second_kafka, topic):
    """KIP-32. The timestamps need not increase, and -1 means that there is none."""
    timestamps = [5000, 1000, -1]
    for timestamp in timestamps:
        assert kafka.produce_batch(topic, batch("a", timestamp=timestamp))["log_append_time_ms"] == -1
    for client in kafka, second_kafka:
        assert [found["records"][0]["timestamp"] for found in client.fetch(topic)["records"]] == timestamps


# ---- validation ----------------------------------------------------------------------------------

INVALID_BATCHES = {
    "no records": batch(),
    "magic 1": batch("a", magic=1),
    "count too high": batch("a", record_count=2, last_offset_delta=1),
    "count too low": batch("a", "b", record_count=1, last_offset_delta=0),
    "wrong last offset": batch("a", last_offset_delta=5),
    "base offset": batch("a", base_offset=7),
    "control batch": batch("a", attributes=0x20),
    "producer without a sequence": batch("a", producer_id=1 << 40, producer_epoch=0),
    "two batches": encoded("a") + encoded("b"),
}


@pytest.mark.parametrize("case", INVALID_BATCHES)
def test_an_invalid_batch_is_rejected_and_takes_no_offset(kafka, topic, case):
    assert kafka.produce_batch(topic, INVALID_BATCHES[case])["error_code"] == Error.INVALID_RECORD
    assert kafka.produce(topic, "valid") == (0, 0)


def test_zstd_needs_produce_v7(kafka, topic):
    """KIP-110"""
    compressed = batch("a", codec=kafka_codecs.ZSTD)
    errors = [kafka.produce_batch(topic, compressed, version)["error_code"] for version in (6, 7)]
    assert errors == [Error.UNSUPPORTED_COMPRESSION_TYPE, 0]


def test_max_message_bytes_limits_the_whole_batch_to_the_byte(kafka, create_topic):
    topic = create_topic(configs={"max.message.bytes": str(len(encoded("a", "b")))})
    assert kafka.produce(topic, "a", "bb") == (Error.MESSAGE_TOO_LARGE, -1)
    assert kafka.produce(topic, "a", "b") == (0, 0)


def test_max_message_bytes_counts_compressed_bytes(kafka, create_topic):
    topic = create_topic(configs={"max.message.bytes": "200"})
    assert kafka.produce(topic, "x" * 2000, codec=kafka_codecs.GZIP) == (0, 0)


def test_the_records_without_a_key_are_named_and_their_whole_batch_is_rejected(kafka, create_topic):
    """KIP-467"""
    topic = create_topic(configs={"cleanup.policy": "compact"})
    response = kafka.produce_batch(topic, {"records": [("k", "a"), (None, "b"), ("", "c"), (None, "d")]})
    assert response["error_code"] == Error.INVALID_RECORD
    assert [error["batch_index"] for error in response["record_errors"]] == [1, 3]
    assert kafka.offset(topic, LATEST) == 0


# ---- idempotent producers ------------------------------------------------------------------------


def test_no_two_producers_get_the_same_id(kafka, second_kafka):
    assert len({client.init_producer()["producer_id"] for client in (kafka, second_kafka) * 3}) == 6


def test_sequences_are_counted_for_each_producer_and_partition(kafka, create_topic):
    topic, ann, bob = create_topic(2), kafka.init_producer(), kafka.init_producer()
    assert kafka.produce(topic, "a", base_sequence=0, **ann) == (0, 0)
    assert kafka.produce(topic, "b", base_sequence=0, **bob) == (0, 1)
    assert kafka.produce(topic, "c", base_sequence=0, partition=1, **ann) == (0, 0)
    assert kafka.produce(topic, "d", base_sequence=1, **ann) == (0, 2)
    assert [kafka.read(topic), kafka.read(topic, partition=1)] == [{0: "a", 1: "b", 2: "d"}, {0: "c"}]


def test_a_batch_that_overlaps_the_last_one_is_out_of_order(kafka, topic):
    producer = kafka.init_producer()
    kafka.produce(topic, "a", "b", base_sequence=0, **producer)
    assert kafka.produce(topic, "b", "c", base_sequence=1, **producer) == (Error.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
    assert kafka.read(topic) == {0: "a", 1: "b"}


def test_a_rejected_batch_does_not_use_up_its_sequence_numbers(kafka, create_topic):
    topic, producer = create_topic(configs={"max.message.bytes": "100"}), kafka.init_producer()
    kafka.produce(topic, "a", base_sequence=0, **producer)
    assert kafka.produce(topic, "x" * 100, base_sequence=1, **producer) == (Error.MESSAGE_TOO_LARGE, -1)
    assert kafka.produce(topic, "c", base_sequence=2, **producer) == (Error.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
    assert kafka.produce(topic, "b", base_sequence=1, **producer) == (0, 1)


def test_a_batch_that_reaches_two_brokers_at_once_is_appended_once(kafka, second_kafka, topic):
    producer = kafka.init_producer()
    for sequence in range(5):
        request = produce_request({topic: {0: batch("a", base_sequence=sequence, **producer)}})
        for client in kafka, second_kafka:
            client.begin("produce", 9, request)
        assert [produce_outcomes(client.finish()) for client in (kafka, second_kafka)] == [[(0, sequence)]] * 2
    assert kafka.offset(topic, LATEST) == 5


def test_sequence_numbers_wrap_around_to_0(kafka, topic):
    producer, largest = kafka.init_producer(), 2**31 - 1
    kafka.produce(topic, "first")
    assert kafka.produce(topic, "a", "b", base_sequence=largest - 1, **producer) == (0, 1)
    assert kafka.produce(topic, "c", base_sequence=0, **producer) == (0, 3)
    assert kafka.produce(topic, "d", base_sequence=2, **producer) == (Error.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)


def test_a_producers_sequence_outlives_its_deleted_records(kafka, topic):
    """KIP-360"""
    producer = kafka.init_producer()
    kafka.produce(topic, "a", "b", base_sequence=0, **producer)
    assert kafka.delete_records(topic, 2) == (0, 2)
    assert kafka.produce(topic, "d", base_sequence=3, **producer) == (Error.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
    assert kafka.produce(topic, "c", base_sequence=2, **producer) == (0, 2)


def test_describe_producers_has_a_coordinator_epoch_for_an_open_transaction(kafka, topic):
    """Java's abortTransaction() requires one."""
    session = kafka.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=600000)
    batch = {name: session[name] for name in ("producer_id", "producer_epoch")}
    partitions = [{"name": topic, "partitions": [0]}]
    request = {
        f"v3_and_below_{name}": value for name, value in dict(batch, transactional_id=topic, topics=partitions).items()
    }
    kafka.call("add_partitions_to_txn", 3, **request)
    batch |= dict(records=[[None, "a"]], base_sequence=0, attributes=16)
    assert kafka.produce_batch(topic, batch, transactional_id=topic)["error_code"] == 0
    response = kafka.call("describe_producers", 0, topics=[{"name": topic, "partition_indexes": [0]}])
    [row] = response["topics"][0]["partitions"][0]["active_producers"]
    assert (row["current_txn_start_offset"], row["coordinator_epoch"]) == (0, 0)
    kafka.call(
        "end_txn", 3, transactional_id=topic, producer_id=row["producer_id"], producer_epoch=row["producer_epoch"]
    )


def test_describe_producers_has_the_last_sequence_of_each_idempotent_producer(kafka, topic):
    """KIP-664"""
    ann, bob = kafka.init_producer(), kafka.init_producer()
    kafka.produce(topic, "a", "b", "c", base_sequence=0, **ann)
    kafka.produce(topic, "d", base_sequence=0, **bob)
    kafka.produce(topic, "e")
    response = kafka.call("describe_producers", 0, topics=[{"name": topic, "partition_indexes": [0]}])
    rows = response["topics"][0]["partitions"][0]["active_producers"]
    described = {row["producer_id"]: (row["last_sequence"], row["current_txn_start_offset"]) for row in rows}
    assert described == {ann["producer_id"]: (2, -1), bob["producer_id"]: (0, -1)}


@pytest.mark.parametrize("reconnects", [False, True])
@pytest.mark.parametrize("first_sequence", [0, 40], ids=["new producer", "expired producer"])
def test_a_batch_does_not_overtake_a_first_batch_that_timed_out(broker, kafka, topic, first_sequence, reconnects):
    producer = kafka.init_producer()
    first, second = (
        produce_request({topic: {0: batch(value, base_sequence=first_sequence + number, **producer)}})
        for number, value in enumerate(("first", "second"))
    )
    with SqlSession(broker.dsn) as application, contextlib.closing(Kafka(broker.listen)) as other:
        application.run(f"BEGIN; SELECT pgcursus.publish_now('{topic}', payload => 'application')")
        later = other if reconnects else kafka
        kafka.begin("produce", 9, first | {"timeout_ms": 50})
        if not reconnects:
            later.begin("produce", 9, second)
        assert produce_outcomes(kafka.finish())[0][0] != 0
        if reconnects:
            later.begin("produce", 9, second)
        application.run("COMMIT")
        assert produce_outcomes(later.finish())[0][0] != 0
        for retry in first, second:
            later.begin("produce", 9, retry)
        assert [produce_outcomes(later.finish()) for _ in range(2)] == [[(0, 1)], [(0, 2)]]
    assert kafka.read(topic) == {0: "application", 1: "first", 2: "second"}


def test_a_batch_does_not_overtake_a_first_batch_that_found_no_topic(kafka, new_name):
    producer, topic = kafka.init_producer(), new_name()
    first, second = (batch("v", base_sequence=number, **producer) for number in range(2))
    assert kafka.produce_batch(topic, first)["error_code"] == Error.UNKNOWN_TOPIC_OR_PARTITION
    kafka.create_topics(topic)
    assert kafka.produce_batch(topic, second)["error_code"] == Error.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert [kafka.produce_batch(topic, retry)["base_offset"] for retry in (first, second)] == [0, 1]


def test_describe_producers_omits_a_producer_that_has_been_idle_for_a_day(broker, kafka, topic):
    kafka.produce(topic, "a", base_sequence=0, **kafka.init_producer())
    sql(
        broker.dsn,
        f"""UPDATE pgcursus_internal.record_batches SET appended_at = appended_at - interval '25 hours'
             WHERE log_id = (SELECT log_id FROM pgcursus_internal.topic_definition('{topic}'))""",
    )
    response = kafka.call("describe_producers", 0, topics=[{"name": topic, "partition_indexes": [0]}])
    assert response["topics"][0]["partitions"][0]["active_producers"] == []

"""Produce, Fetch, offset lookups, DeleteRecords and idempotent producers."""

import itertools

import pytest

import kafka_codecs
import kafka_wire
from comparison import boundary_values, scenario
from responses import START_MS
from session import batch, versions_of
from steps import (
    EARLIEST,
    LATEST,
    MINUTES_MS,
    Topic,
    create_topic,
    delete_records_request,
    fetch,
    fetch_request,
    filled_topic,
    list_offsets,
    list_offsets_request,
    produce,
    produce_request,
)

pytestmark = [pytest.mark.slow, pytest.mark.alone]


# There is no response with acks=0, and Kafka sends none if the records are null.
@boundary_values("produce", skip=r"acks=(0|next)|.*records=null")
def test_produce(s):
    s.vary("produce", **produce_request(create_topic(s), batch("a", "b")))


@boundary_values("fetch")
def test_fetch(s):
    s.vary("fetch", **fetch_request(s.fixture(filled_topic), offset=0))


@boundary_values("list_offsets")
def test_list_offsets(s):
    s.vary("list_offsets", **list_offsets_request(s.fixture(filled_topic), LATEST))


@boundary_values("offset_for_leader_epoch")
def test_offset_for_leader_epoch(s):
    topics = [{"topic": s.fixture(filled_topic).name, "partitions": [{"partition": 0, "leader_epoch": 0}]}]
    s.vary("offset_for_leader_epoch", replica_id=-1, topics=topics)


@boundary_values("delete_records")
def test_delete_records(s):
    topic = create_topic(s)
    produce(s, topic, batch("a", "b", "c"))
    s.vary("delete_records", **delete_records_request(topic, 2))
    list_offsets(s, topic, EARLIEST)


def encoded(*values, **header):
    return kafka_wire.encode_batch(**batch(*values, **header))


BATCHES = {
    "null key and value": batch(None, key=None),
    "empty key and value": batch("", key=""),
    "no records": batch(),
    "wrong checksum": batch("a", crc=1),
    "magic 1": batch("a", magic=1),
    "magic 3": batch("a", magic=3),
    "count too high": batch("a", record_count=2, last_offset_delta=1),
    "count too low": batch("a", "b", record_count=1, last_offset_delta=0),
    "negative count": batch("a", record_count=-1),
    "wrong last offset": batch("a", last_offset_delta=5),
    "base offset": batch("a", base_offset=7),
    "leader epoch": batch("a", leader_epoch=7),
    "control batch": batch("a", attributes=0x20),
    "log append time": batch("a", attributes=0x08),
    "unknown attribute": batch("a", attributes=0x100),
    "unknown codec": batch("a", attributes=7),
    "not gzip": batch("a", attributes=1),
    "transactional without an id": batch("a", attributes=0x10, producer_id=1 << 40, producer_epoch=0, base_sequence=0),
    "producer without a sequence": batch("a", producer_id=1 << 40, producer_epoch=0),
    "producer without an epoch": batch("a", producer_id=1 << 40, base_sequence=0),
    "sequence without a producer": batch("a", base_sequence=3),
    "no timestamp": batch("a", timestamp=-1),
    "negative timestamp": batch("a", timestamp=-2),
    "timestamp 0": batch("a", timestamp=0),
    "far future": batch("a", timestamp=(1 << 63) - 1),
    "wrong max timestamp": batch("a", max_timestamp=5),
    "too large": batch("a" * 1048588),
    "two batches": encoded("a") + encoded("b"),
    "truncated": encoded("a")[:-1],
    "only a header": encoded("a")[:12],
    "trailing bytes": encoded("a") + b"\0",
}


@scenario
def test_batches(s):
    for label, records in BATCHES.items():
        s.case(label)
        topic = create_topic(s)
        produce(s, topic, records)
        produce(s, topic, records, version=3)
        fetch(s, topic)


@scenario
def test_removed_produce_versions(s):
    """They are advertised but not served (KIP-896)."""
    for version in range(3):
        s.call("produce", version)


@scenario
def test_compression(s):
    topic = create_topic(s)
    produce(s, topic, batch("a", codec=kafka_codecs.GZIP))
    list_offsets(s, topic, LATEST)
    s.case("zstd before version 7")
    produce(s, topic, batch("a", attributes=4), version=6)
    s.case("too large after decompression")
    topic = create_topic(s, configs={"compression.type": "uncompressed", "max.message.bytes": "200"})
    produce(s, topic, batch("a" * 200, codec=kafka_codecs.GZIP))


@scenario
def test_compression_types(s):
    for name in ("producer", *kafka_codecs.NAMES):
        s.case(name)
        topic = create_topic(s, configs={"compression.type": name})
        for codec in range(len(kafka_codecs.NAMES)):
            produce(s, topic, batch("a", "b", codec=codec))
        fetch(s, topic)
        fetch(s, topic, offset=3, version=9)  # Kafka 4 sends zstd to clients from before KIP-110, too


@scenario
def test_configs_that_limit_records(s):
    for name, value, records in (
        ("cleanup.policy", "compact", batch("a", "b", key=None)),
        ("max.message.bytes", "100", batch("a" * 31)),
        ("max.message.bytes", "100", batch("a" * 32)),
        ("message.timestamp.type", "LogAppendTime", batch("a")),
        ("message.timestamp.before.max.ms", "10", batch("a", "b")),
        ("message.timestamp.after.max.ms", "10", batch("a", timestamp=3 * START_MS)),
    ):
        s.case(name)
        topic = create_topic(s, configs={name: value})
        produce(s, topic, records)
        produce(s, topic, records, version=7)
        fetch(s, topic)


@scenario
def test_offsets_by_timestamp(s):
    topic = create_topic(s)
    times = [START_MS - age for age in (5000, 3000, 4000, 3000)]

    def look_up(label):
        for timestamp in (*range(-7, 1), times[0], times[0] + 1, times[1], times[1] + 1):
            for version in (1, 6, 7, 8, 9, 11):
                s.case(f"{label}, timestamp {timestamp if timestamp <= 0 else timestamp - START_MS}")
                list_offsets(s, topic, timestamp, version)

    look_up("empty")
    for timestamp in times:
        produce(s, topic, batch("a", timestamp=timestamp))
    look_up("filled")
    s.call("delete_records", **delete_records_request(topic, 1))
    look_up("trimmed")


@scenario
def test_trimmed_log(s):
    topic = create_topic(s)
    for value in "abcd":
        produce(s, topic, batch(value))
    for before in (2, 1, 5, -1):
        s.case(f"delete before {before}")
        s.call("delete_records", **delete_records_request(topic, before))
        for offset in range(6):
            fetch(s, topic, offset)
            fetch(s, topic, offset, isolation_level=1)
    produce(s, topic, batch("e"))
    for policy in ("compact", ""):
        s.case(f"cleanup.policy={policy}")
        s.call("delete_records", **delete_records_request(create_topic(s, configs={"cleanup.policy": policy}), 0))


@scenario(clustered=True)
def test_partly_fetched_log(s):
    """The fetching broker has the records in its cache only if it has appended them."""
    for writer, isolation_level, max_wait_ms in itertools.product(("main", "second broker"), (0, 1), (0, MINUTES_MS)):
        s.case(f"written through {writer}, isolation level {isolation_level}, wait {max_wait_ms}")
        s.call(
            "create_topics",
            4,
            topics=[{"name": s.name, "num_partitions": 2, "replication_factor": 1}],
            timeout_ms=MINUTES_MS,
        )
        topic = Topic(s.name, s.peek("metadata", topics=[{"name": s.name}])["topics"][0]["topic_id"])
        limits = {"max_bytes": 1, "min_bytes": 1, "max_wait_ms": max_wait_ms, "isolation_level": isolation_level}
        for partition in 0, 0, 0, 0, 1:
            produce(s, topic, batch("a", "b"), partition=partition, connection=writer)
        for offset in 0, 2, 4, 6:
            request = fetch_request(topic, offset, **limits)
            request["topics"][0]["partitions"].append({"partition": 1, "partition_max_bytes": 1 << 20})
            s.call("fetch", **request)
            for partition in 0, 1:
                produce(s, topic, batch("c"), partition=partition, connection="second broker")
            s.call("delete_records", connection=writer, **delete_records_request(topic, offset))


@scenario
def test_diverging_epoch(s):
    request = fetch_request(s.fixture(filled_topic))
    for offset in 3, 4:
        request["topics"][0]["partitions"][0] |= {"fetch_offset": offset, "last_fetched_epoch": 0}
        s.call("fetch", **request)


@scenario
def test_recreated_topic(s):
    old = create_topic(s)
    produce(s, old, batch("a"))
    s.call("delete_topics", topics=[{"name": old.name}], timeout_ms=60000)
    for label in ("deleted", "recreated"):
        for api, request in (("produce", produce_request(old, batch("b"))), ("fetch", fetch_request(old))):
            for version in (12, versions_of(api)[-1]):
                s.case(label)
                s.call(api, version, **request)
        create_topic(s, old.name)


# Each is a series of batches of two records: (epoch, first sequence number).
SEQUENCES = {
    "in order": [(0, 0), (0, 2), (0, 4)],
    "retry": [(0, 0), (0, 2), (0, 2), (0, 0)],
    "retry after five batches": [*((0, 2 * number) for number in range(7)), (0, 0)],
    "gap": [(0, 0), (0, 3), (0, 2)],
    "overlap": [(0, 0), (0, 1)],
    "overlap of two batches": [(0, 0), (0, 2), (0, 1)],
    "first sequence is not 0": [(0, 5), (0, 7)],
    "new epoch": [(0, 0), (1, 0), (0, 2), (1, 2)],
    "retry of an old epoch": [(0, 0), (1, 0), (0, 0)],
    "new epoch without sequence 0": [(0, 0), (1, 2)],
    "last epoch": [(32767, 0), (32767, 2)],
}


@scenario
def test_idempotence(s):
    for label, batches in SEQUENCES.items():
        s.case(label)
        topic = create_topic(s)
        producer = s.call("init_producer_id", transactional_id=None)["producer_id"]
        for epoch, sequence in batches:
            produce(s, topic, batch("a", "b", producer_id=producer, producer_epoch=epoch, base_sequence=sequence))
        fetch(s, topic)
        s.call("describe_producers", topics=[{"name": topic.name, "partition_indexes": [0]}])

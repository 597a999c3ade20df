"""compression.type, and the compressed batches that consumers receive."""

import contextlib
import random
import struct

import pytest

import crs2compress
import kafka_codecs
import kafka_wire
from harness import SqlSession, sql, wait_until
from kafka_codecs import GZIP, LZ4, NAMES, NONE, SNAPPY, ZSTD
from kafka_wire import MINUTES

pytestmark = pytest.mark.gate

MESSAGE_TOO_LARGE, INVALID_RECORD = 10, 87
COMPRESSED = "pgcursus_fetch_compressed_batches_total"


class Client(kafka_wire.Client):
    def create(self, name, configs=None):
        configs = [{"name": key, "value": value} for key, value in (configs or {}).items()]
        topic = {"name": name, "num_partitions": 1, "replication_factor": 1, "configs": configs}
        assert self.call("create_topics", 5, topics=[topic], timeout_ms=MINUTES)["topics"][0]["error_code"] == 0
        return name

    def alter(self, name, configs):
        configs = [{"name": key, "value": value} for key, value in configs.items()]
        resource = {"resource_type": 2, "resource_name": name, "configs": configs}
        assert self.call("incremental_alter_configs", 1, resources=[resource])["responses"][0]["error_code"] == 0

    def produce(self, topic, values, codec, **header):
        """Returns the compressed records as they were sent, in hex."""
        batch = kafka_wire.encode_batch([("k", value) for value in values], codec=codec, **header)
        assert self.produce_batch(topic, batch)["error_code"] == 0
        return batch[61:].hex()

    def begin_fetch(self, topic, offset=0, max_bytes=1 << 20, **fields):
        partitions = [{"partition": 0, "fetch_offset": offset, "partition_max_bytes": max_bytes}]
        self.begin(
            "fetch", 12, {"topics": [{"topic": topic, "partitions": partitions}], "max_bytes": 1 << 24, **fields}
        )

    def finish_fetch(self):
        return self.finish()["responses"][0]["partitions"][0]["records"]

    def fetch(self, *arguments, **options):
        self.begin_fetch(*arguments, **options)
        return self.finish_fetch()


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda broker: stack.enter_context(contextlib.closing(Client(broker.listen)))


@pytest.fixture
def tail(connect, broker):
    return connect(broker)


@pytest.fixture
def other(connect, second_broker):
    """A client of the broker that did not receive the records, and so reads them from PostgreSQL."""
    return connect(second_broker)


def texts(count, words=20):
    noise = random.Random(count)
    return [" ".join(f"word{noise.randrange(50)}" for _ in range(words)) for _ in range(count)]


def codecs_of(batches):
    return [batch["attributes"] & 7 for batch in batches]


def records_of(batches):
    return [record for batch in batches for record in batch["records"]]


def values_of(batches):
    return [bytes.fromhex(record["value"]).decode() for record in records_of(batches)]


@pytest.mark.parametrize("timestamp_type", ["CreateTime", "LogAppendTime"])
def test_consumers_get_the_producers_codec_and_at_the_tail_its_bytes(tail, other, new_name, timestamp_type):
    topic, values = tail.create(new_name(), {"message.timestamp.type": timestamp_type}), texts(10)
    sent = [tail.produce(topic, values, codec, base_timestamp=1000, max_timestamp=7) for codec in range(5)]
    cached, stored = tail.fetch(topic), other.fetch(topic)
    assert [batch["compressed"] for batch in cached[1:]] == sent[1:]
    assert codecs_of(cached) == codecs_of(stored) == [NONE, GZIP, SNAPPY, LZ4, ZSTD]
    assert values_of(cached) == values * 5 and records_of(cached) == records_of(stored)
    for name in ("attributes", "base_offset", "last_offset_delta", "leader_epoch", "max_timestamp"):
        assert [batch[name] for batch in cached] == [batch[name] for batch in stored]


@pytest.mark.parametrize("codec", range(5), ids=NAMES)
def test_compression_type_applies_to_every_producer(broker, tail, other, new_name, codec):
    topic = tail.create(new_name(), {"compression.type": NAMES[codec]})
    for sent in (NONE, GZIP, ZSTD):
        tail.produce(topic, ["a", "b"], sent)
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'c')")
    for client in (tail, other):
        batches = client.fetch(topic)
        assert codecs_of(batches) == [codec] * 4 and values_of(batches) == [*"abababc"]


def test_a_connected_consumer_follows_a_change_of_compression_type(broker, tail, new_name):
    topic = tail.create(new_name(), {"compression.type": "zstd"})
    for offset, codec in enumerate([ZSTD, GZIP, NONE]):
        tail.alter(topic, {"compression.type": NAMES[codec]})
        sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'v')")
        assert codecs_of(tail.fetch(topic, offset, min_bytes=1, max_wait_ms=MINUTES)) == [codec]


def test_cached_batches_follow_a_change_of_compression_type(broker, tail, new_name):
    topic = tail.create(new_name(), {"compression.type": "zstd"})
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'v')")
    assert codecs_of(tail.fetch(topic)) == [ZSTD]
    tail.alter(topic, {"compression.type": "uncompressed"})
    assert codecs_of(tail.fetch(topic)) == [NONE]


@pytest.mark.parametrize("window_log, error", [(25, 0), (27, 0), (28, INVALID_RECORD)])
def test_zstd_frames_of_the_highest_levels_are_accepted(tail, other, new_name, window_log, error):
    """Kafka's Java producer declares windows of 32 to 128 MiB at levels 20 to 22, however small the batch is."""
    topic, record = tail.create(new_name()), kafka_wire.encode_batch([("k", "v")])[61:]
    frame = struct.pack("<IBB", 0xFD2FB528, 0, window_log - 10 << 3) + (len(record) << 3 | 1).to_bytes(3, "little")
    batch = {"records": [], "body": frame + record, "attributes": ZSTD, "record_count": 1, "last_offset_delta": 0}
    assert tail.produce_batch(topic, batch)["error_code"] == error
    assert values_of(other.fetch(topic)) == ([] if error else ["v"])


@pytest.mark.parametrize("name, fast, small", [("gzip", 1, 9), ("lz4", 9, 12), ("zstd", -20, 12)])
def test_the_level_changes_the_size(tail, other, new_name, name, fast, small):
    def sizes(level):
        topic = tail.create(new_name(), {"compression.type": name, f"compression.{name}.level": str(level)})
        tail.produce(topic, texts(200), NONE)
        return [len(client.fetch(topic)[0]["compressed"]) for client in (tail, other)]

    assert max(sizes(small)) < min(sizes(fast))


def test_max_message_bytes_applies_after_recompression(tail, new_name):
    topic = tail.create(new_name(), {"compression.type": "uncompressed", "max.message.bytes": "500"})
    response = tail.produce_batch(topic, {"records": [(None, "x" * 500)], "codec": GZIP})
    assert response["error_code"] == MESSAGE_TOO_LARGE and "limit 500" in response["error_message"]


def test_limits_count_compressed_bytes(tail, new_name):
    topic = tail.create(new_name())
    size = [61 + len(tail.produce(topic, ["x" * 9000], ZSTD)) // 2 for _ in range(5)][0]
    assert [len(tail.fetch(topic, max_bytes=limit)) for limit in (1, 3 * size - 1, 3 * size)] == [1, 2, 3]


def test_stored_batches_are_compressed_once_for_all_consumers(tail, connect, second_broker, new_name):
    topic, values = tail.create(new_name()), texts(100, words=200)
    for _ in range(4):
        tail.produce(topic, values, GZIP)
    consumers = [connect(second_broker) for _ in range(4)]
    consumers[0].fetch(topic, offset=400)  # loads the topic
    before = second_broker.metric(COMPRESSED)
    for consumer in consumers:
        consumer.begin_fetch(topic)
    assert [values_of(consumer.finish_fetch()) for consumer in consumers] == [values * 4] * 4
    assert second_broker.metric(COMPRESSED) - before == 4


def test_a_batch_of_several_rows_keeps_its_codec(tail, new_name):
    topic, values = tail.create(new_name()), [letter * 600000 for letter in "abc"]
    tail.produce(topic, values, ZSTD)
    batches = tail.fetch(topic)
    assert codecs_of(batches) == [ZSTD] * 3 and values_of(batches) == values


def test_a_retried_batch_is_delivered_once(tail, new_name):
    topic = tail.create(new_name())
    producer = {"producer_id": 1 << 40, "producer_epoch": 0}
    for values, sequence in (("ab", 0), ("ab", 0), ("c", 2)):
        tail.produce(topic, values, GZIP, base_sequence=sequence, **producer)
    assert [record["offset"] for record in records_of(tail.fetch(topic))] == [0, 1, 2]


@pytest.mark.parametrize("count", [6, 15])
@pytest.mark.parametrize("types", [("uncompressed", "producer"), ("producer", "uncompressed")])
def test_a_retry_is_a_duplicate_although_compression_type_now_splits_it_differently(tail, new_name, types, count):
    topic = tail.create(new_name(), {"max.message.bytes": "2000000"})
    producer = {"producer_id": 1 << 40, "producer_epoch": 0}
    tail.produce(topic, "a", ZSTD, base_sequence=0, **producer)
    batch = kafka_wire.encode_batch([("k", "x" * 80000)] * count, codec=ZSTD, base_sequence=1, **producer)
    for compression_type in types:
        tail.alter(topic, {"compression.type": compression_type})
        response = tail.produce_batch(topic, batch)
        assert (response["error_code"], response["base_offset"]) == (0, 1)
    assert tail.fetch(topic, 1 + count) == []


def test_deleted_records_are_not_served_from_the_producers_bytes(tail, new_name):
    topic = tail.create(new_name())
    tail.produce(topic, "abcd", GZIP)
    assert values_of(tail.fetch(topic)) == [*"abcd"]
    tail.call("delete_records", 2, topics=[{"name": topic, "partitions": [{"offset": 2}]}], timeout_ms=MINUTES)
    assert values_of(tail.fetch(topic, 2)) == [*"cd"]
    assert codecs_of(tail.fetch(topic, 2)) == [GZIP]


@pytest.mark.parametrize("codec", [GZIP, ZSTD], ids=["gzip", "zstd"])
def test_compacted_batches_keep_their_codec_offsets_and_tombstones(broker, tail, other, new_name, codec):
    def contents(client, offset):
        return [(record["offset"], record["value"]) for record in records_of(client.fetch(topic, offset))]

    topic = tail.create(new_name(), {"segment.bytes": "14", "min.cleanable.dirty.ratio": "0"})
    for keys, value in ("abcd", "1"), ("e", "2"), ("ad", None), ("e", "3"), ("f", "4" * 20), ("g", "5"):
        assert tail.produce_batch(topic, {"records": [(key, value) for key in keys], "codec": codec})["error_code"] == 0
    assert len(contents(tail, 0)) == len(contents(other, 0)) == 10  # both brokers have cached the batches
    tail.alter(topic, {"cleanup.policy": "compact"})
    left = [(1, "31"), (2, "31"), (5, None), (6, None), (7, "33"), (8, "34" * 20), (9, "35")]

    def is_compacted():
        sql(broker.dsn, "SELECT pgcursus_internal.compact_logs(0.001, 1, 604800000)")
        return contents(tail, 0) == contents(other, 0) == left

    wait_until(is_compacted, every=0.2, what="compaction")
    for client in tail, other:
        assert codecs_of(client.fetch(topic)) == [codec] * 5 and contents(client, 4) == left[2:]


def test_a_broker_stops_while_a_fetch_holds_batches_to_compress(database, start_broker, connect, monkeypatch):
    # Freed memory is overwritten, so that its use crashes a build without sanitizers too.
    monkeypatch.setenv("GLIBC_TUNABLES", "glibc.malloc.tcache_count=0:glibc.malloc.perturb=165")
    broker = start_broker(database, drain_timeout_ms=1)
    client = connect(broker)
    for topic in "cached", "stored":
        client.create(topic, {"compression.type": "gzip"})
    with broker.client() as crs2:
        crs2.publish("cached", "x" * 200000)
    sql(database, "SELECT pgcursus.publish_now('stored', 'k', 'v')")
    partitions = [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}]
    topics = [{"topic": topic, "partitions": partitions} for topic in ("cached", "stored")]
    blocked = """SELECT 1 FROM pg_stat_activity
                  WHERE datname = current_database() AND wait_event_type = 'Lock' AND query LIKE '%fetch_batches%'"""
    with SqlSession(database) as session:
        session.run("BEGIN; LOCK pgcursus_internal.transaction_states")  # blocks the queries that return batches
        client.begin("fetch", 12, {"topics": topics, "max_bytes": 1 << 24})
        wait_until(lambda: sql(database, blocked), what="the query for the second topic")
        broker.stop()  # fails if the broker crashes or leaks


def test_bytes_that_consumers_would_misread_are_encoded_again(tail, new_name):
    topic = tail.create(new_name())
    record = kafka_wire.encode_batch([("k", "v")])[61:]
    same_offsets = kafka_codecs.compress(GZIP, record * 2)
    descriptor = bytes([0x40, 0x40])  # linked blocks, which Kafka's Java client rejects
    linked = struct.pack("<I", crs2compress.LZ4_MAGIC) + descriptor + bytes([crs2compress.xxh32(descriptor) >> 8 & 255])
    linked += struct.pack("<I", 1 << 31 | len(record)) + record + bytes(4)
    for codec, body, count in ((GZIP, same_offsets, 2), (LZ4, linked, 1)):
        batch = {
            "records": [],
            "body": body,
            "attributes": codec,
            "record_count": count,
            "last_offset_delta": count - 1,
        }
        assert tail.produce_batch(topic, batch)["error_code"] == 0
    batches = tail.fetch(topic)
    assert [record["offset"] for record in records_of(batches)] == [0, 1, 2]
    assert bytes.fromhex(batches[1]["compressed"])[4] & 0x20

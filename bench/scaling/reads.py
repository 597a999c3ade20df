"""Consumers of many partitions, and consumers on other brokers than the producer's."""

import contextlib
import threading
import time

import harness
from appends import RECORD, produce, request
from kafka_wire import encode_batch

WIDE, NARROW = 1000, 10
# A retention pass over the new partitions would outweigh the consumers.
NO_HOUSEKEEPING = dict(log_retention_check_interval_ms=3600000, removal_check_interval_ms=3600000)
TOPICS = {"empty": "empty", "recent": "recently written", "old": "quiet"}


def fetch(client, topic, offsets, wait_ms):
    """Advances `offsets`, a dictionary by partition, to the high watermarks of the partitions that return records."""
    wanted = [dict(partition=p, fetch_offset=offset, partition_max_bytes=1 << 20) for p, offset in offsets.items()]
    fields = dict(max_wait_ms=wait_ms, min_bytes=1, max_bytes=50 << 20, topics=[dict(topic=topic, partitions=wanted)])
    for partition in client.call("fetch", 4, replica_id=-1, **fields)["responses"][0]["partitions"]:
        assert partition["error_code"] == 0
        if partition["records"]:
            offsets[partition["partition_index"]] = partition["high_watermark"]


@contextlib.contextmanager
def tailing(rig, brokers, topic, offsets):
    """Runs a consumer on each broker, and yields their offsets."""
    is_over, positions = threading.Event(), [dict(offsets) for _ in brokers]

    def consume(client, position):
        while not is_over.is_set():
            fetch(client, topic, position, 500)
        client.close()

    threads = [threading.Thread(target=consume, args=(rig.connect(b), p)) for b, p in zip(brokers, positions)]
    for thread in threads:
        thread.start()
    try:
        yield positions
    finally:
        is_over.set()
        for thread in threads:
            thread.join()


def many_partitions(rig, broker, topic):
    client, end = rig.connect(broker), 0 if topic == "empty" else 1

    def first_fetch(count, wait_ms):
        with contextlib.closing(rig.connect(broker)) as new:
            fetch(new, topic, dict.fromkeys(range(count), end), wait_ms)

    def list_offsets(count):
        wanted = [dict(partition_index=partition, timestamp=-1) for partition in range(count)]
        found = client.call("list_offsets", 1, replica_id=-1, topics=[dict(name=topic, partitions=wanted)])
        assert {partition["offset"] for partition in found["topics"][0]["partitions"]} == {end}

    def idle(count):
        with tailing(rig, [broker], topic, dict.fromkeys(range(count), end)):
            time.sleep(0.7)
            return rig.cost(lambda: time.sleep(2), units=2)()

    for name, action in {
        "first fetch": lambda count: first_fetch(count, 1),
        "fetch without waiting": lambda count: first_fetch(count, 0),
        "ListOffsets": list_offsets,
    }.items():
        rig.compare(
            (f"{name} of 1,000 {TOPICS[topic]} partitions", rig.cost(lambda: action(WIDE), 2)),
            ("of 10", rig.cost(lambda: action(NARROW), 5)),
            target=15,
        )
    rig.compare(
        (f"a second with an idle consumer of 1,000 {TOPICS[topic]} partitions", lambda: idle(WIDE)),
        ("of 10", lambda: idle(NARROW)),
        target=1.5,
        rounds=2,
    )


def other_brokers(rig, writer):
    others = [rig.start_broker(**NO_HOUSEKEEPING) for _ in range(4)]
    compare_brokers(rig, writer, others, "a batch that four consumers read through four other brokers", 16, 1)
    time.sleep(10)
    name = "a request for 50 of 1,000 partitions that a consumer reads through another broker"
    compare_brokers(rig, writer, others[:1], name, WIDE, 50)


def compare_brokers(rig, writer, others, name, partitions, batches):
    """Each request has this many batches, for the partitions in turn."""
    topic, client, requests = f"load-{partitions}", rig.connect(writer), 200 if batches == 1 else 40
    rig.session.execute("SELECT pgcursus.create_topic(%s, %s)", [topic, partitions])
    batch, ends = encode_batch([RECORD] * 25), dict.fromkeys(range(partitions), 0)

    def load(brokers):
        with tailing(rig, brokers, topic, ends) as positions:

            def send(count):
                for number in range(count):
                    time.sleep(0.005)
                    chosen = [(number * batches + n) % partitions for n in range(batches)]
                    produce(client, request(topic, dict.fromkeys(chosen, batch)))
                    ends.update({partition: ends[partition] + 25 for partition in chosen})
                harness.wait_until(lambda: all(position == ends for position in positions), what="the consumers")

            send(requests // 4)
            return rig.cost(lambda: send(requests), units=requests)()

    # The reference comes first, because brokers keep notifying promptly for ten seconds after the case.
    reference = [load([writer] * len(others)) for _ in range(4)]
    rig.compare(
        (name, lambda: load(others)), ("through the producer's broker", iter(reference).__next__), target=2, rounds=3
    )


def measure(rig):
    broker = rig.start_broker(**NO_HOUSEKEEPING)
    for topic in TOPICS:
        rig.session.execute("SELECT pgcursus.create_topic(%s, 1000)", [topic])
    everywhere = dict.fromkeys(range(WIDE), encode_batch([RECORD]))
    produce(rig.connect(broker), request("old", everywhere))
    rig.session.execute("SELECT pgcursus_internal.rotate_storage_table(0)")
    produce(rig.connect(broker), request("recent", everywhere))
    for topic in TOPICS:
        many_partitions(rig, broker, topic)
    other_brokers(rig, broker)

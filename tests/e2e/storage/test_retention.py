"""Retention and compaction as clients see them."""


import pytest

import harness
from crs2_producer import Txn
from crs2_stream import Stream
from crs2client import Batch, BrokerError, Record
from harness import Load, sql, wait_until
from rejection import check

pytestmark = pytest.mark.gate

SETTINGS = dict(
    log_segment_bytes=300,
    log_retention_check_interval_ms=50,
    log_compaction_check_interval_ms=50,
    log_min_cleanable_dirty_ratio=0.01,
)
SIZE = 100  # bytes per record; three fill a segment


@pytest.fixture
def brokers(database, start_broker):
    """Two brokers with small segments."""
    return [start_broker(database, **SETTINGS) for _ in range(2)]


def offsets(client, topic, partition=0):
    text = client.call("LIST_OFFSETS", topic=topic, partition=partition).ok_fields["offsets"]
    return {name: int(value) for name, _, value in (part.partition("=") for part in text.split(":")[1:])}


def housekeeping_total(brokers, unit, task):
    """A step is counted a moment after its changes become visible."""
    return sum(broker.metric(f'pgcursus_housekeeping_{unit}_total{{task="{task}"}}') for broker in brokers)


def payload(number):
    return f"{number:0{SIZE}}"


def fill(client, topic, first, end):
    for number in range(first, end):
        client.publish(topic, payload(number))


def wait_for_earliest(client, topic, offset):
    wait_until(lambda: offsets(client, topic)["earliest"] >= offset, 30 * harness.SLOWNESS, what="retention")
    assert offsets(client, topic)["earliest"] == offset


def out_of_range(client, topic, requested, earliest, latest, **more):
    with pytest.raises(BrokerError) as caught:
        client.consume(topic, 0, requested, **more)
    check(caught.value, "OFFSET_OUT_OF_RANGE", requested=str(requested), earliest=str(earliest), latest=str(latest))


def is_rejected(client, topic, **more):
    try:
        client.consume(topic, 0, 0, **more)
    except BrokerError as error:
        return error.code == "OFFSET_OUT_OF_RANGE"
    return False


def numbers(records):
    return [int(record.payload) for record in records]


def test_offsets_removed_by_retention_are_out_of_range_on_every_broker(brokers, new_name):
    topic = new_name()
    with brokers[0].client() as one, brokers[1].client() as two:
        one.call("CREATE", topic=topic, partitions=1)
        fill(one, topic, 0, 10)
        for client in (one, two):  # fills both tail caches
            assert numbers(client.consume_all(topic)) == list(range(10))
        one.call("CREATE", topic=topic, retention_bytes=4 * SIZE)
        wait_for_earliest(one, topic, 6)
        assert offsets(one, topic) == {"earliest": 6, "latest": 10, "leo": 10, "hwm": 10}
        for client in (one, two):
            wait_until(
                lambda: is_rejected(client, topic, batch=1), 10 * harness.SLOWNESS, what="the new log start offset"
            )
            out_of_range(client, topic, 5, 6, 10)
            out_of_range(client, topic, 0, 6, 10, isolation="read_uncommitted")
            out_of_range(client, topic, 0, 6, 10, wait_ms=5000)
            assert numbers(client.consume(topic, 0, 6).records) == [6, 7, 8, 9]
        for broker in brokers:
            with Stream(broker, topic, offset=5) as stream:
                assert stream.end() == {
                    "reason": "offset_out_of_range",
                    "offset": "5",
                    "requested": "5",
                    "earliest": "6",
                    "latest": "10",
                }
        with Stream(brokers[0], topic, group="a", offset=6) as near, Stream(
            brokers[1], topic, group="b", offset=6
        ) as far:
            assert numbers(near.records(4)) == numbers(far.records(4)) == [6, 7, 8, 9]
            one.call("CREATE", topic=topic, retention_bytes=SIZE)
            wait_for_earliest(one, topic, 9)
            fill(one, topic, 10, 11)
            assert numbers(near.records(1)) == numbers(far.records(1)) == [10], "caught-up streams continue"
        assert not [e for broker in brokers for e in broker.events() if e["message"] == "a housekeeping step failed"]
        wait_until(lambda: housekeeping_total(brokers, "records", "retention") >= 6, what="the count of records")
        assert housekeeping_total(brokers, "bytes", "retention") >= 6 * SIZE


@pytest.mark.slow
def test_full_retention_keeps_the_end_offset_producer_state_and_committed_offsets(start_broker, database, new_name):
    broker = start_broker(database, log_segment_roll_ms=1, producer_state_ttl_ms=1, **SETTINGS)
    topic = new_name()
    with broker.client() as client:

        def publish(number, **more):
            return client.publish(topic, "x" * SIZE, acks="all", isIdempotent=True, seqNum=number, **more)

        client.call("CREATE", topic=topic, partitions=1, cleanup_policy="compact")
        for number in range(1, 6):
            assert publish(number)["last_offset"] == number - 1
        joined = client.call("JOIN_GROUP", topic=topic, group="g", member="m").ok_fields
        client.call(
            "COMMIT_OFFSET",
            topic=topic,
            partition=0,
            offset=2,
            group="g",
            member=joined["member"],
            generation=joined["generation"],
        )
        settings = '{"cleanup.policy": "delete", "retention.ms": 1}'
        sql(database, f"SELECT pgcursus.alter_topic('{topic}', NULL, '{settings}')")
        wait_for_earliest(client, topic, 5)
        assert offsets(client, topic) == {"earliest": 5, "latest": 5, "leo": 5, "hwm": 5}
        out_of_range(client, topic, 4, 5, 5)
        out_of_range(client, topic, 2, 5, 5, group="g")
        assert client.consume(topic, 0, 5).records == []
        assert sql(database, "SELECT committed, lag FROM pgcursus.group_lag WHERE \"group\" = 'g'") == [["2", "0"]]
        wait_until(
            lambda: sql(database, "SELECT sum(record_count) FROM pgcursus_internal.record_batches") == [["0"]],
            30 * harness.SLOWNESS,
            every=0.1,
            what="removal of the rows",
        )
        assert publish(5)["last_offset"] == 4
        publish(1)
        assert offsets(client, topic)["leo"] == 5
        with pytest.raises(BrokerError) as caught:
            publish(7)
        assert "idempotency gap" in caught.value.fields["reason"]
        client.call("CREATE", topic=topic, cleanup_policy="compact")
        with Stream(broker, topic, group="h", offset=5) as stream:
            assert publish(6)["last_offset"] == 5
            assert [record.offset for record in stream.records(1)] == [5]


def test_retention_stops_at_an_open_transaction(start_broker, database, new_name):
    topic = new_name()
    with start_broker(database, **SETTINGS).client() as client:
        client.call("CREATE", topic=topic, partitions=1, retention_bytes=1)
        fill(client, topic, 0, 3)
        txn = Txn(client, topic).begin()
        for number in range(3, 6):
            txn.publish(topic, payload(number))
        fill(client, topic, 6, 10)
        wait_for_earliest(client, topic, 3)
        assert client.consume(topic, 0, 3).records == []
        assert numbers(client.consume(topic, 0, 3, isolation="read_uncommitted").records) == list(range(3, 10))
        assert txn.end()[0] == "committed"
        wait_for_earliest(client, topic, 9)
        assert numbers(client.consume(topic, 0, 9).records) == [9], "the marker is skipped"
        out_of_range(client, topic, 3, 9, 11)
        assert txn.status()[0] == "committed"


def keyed(topic, *pairs, **more):
    """Returns an idempotent batch of (key, value, sequence) records."""
    records = [Record(value, key=key, producer_id=b"p", seq_num=number, epoch=1) for key, value, number in pairs]
    return Batch(topic, records=records, acks="all", idempotent=True, **more)


def test_every_broker_serves_the_compacted_log(brokers, new_name):
    topic = new_name()
    with brokers[0].client() as one, brokers[1].client() as two:
        one.call("CREATE", topic=topic, partitions=1)
        one.publish_batch(keyed(topic, (b"a", b"1", 1), (b"b", b"2", 2), (b"a", b"3", 3), (b"", b"4", 4)))
        one.publish_batch(keyed(topic, (b"b", b"5", 5), (b"a", b"6", 6)))
        one.publish(topic, "x" * 300)
        one.publish(topic, "y" * 300, key="a")  # in the active segment: supersedes nothing yet
        for client in (one, two):
            assert len(client.consume_all(topic)) == 8
        one.call("CREATE", topic=topic, cleanup_policy="compact")

        def left(client, offset=0):
            return [(r.offset, r.payload, r.key, r.seq_num) for r in client.consume_all(topic, 0, offset)][:-2]

        one.publish_batch(keyed(topic, (b"k", b"7" * 290, 7)))
        one.publish_batch(keyed(topic, (b"k", b"8" * 290, 8)))
        one.publish_batch(keyed(topic, (b"k", b"9" * 290, 9)))
        one.publish_batch(keyed(topic, (b"k", b"0" * 290, 10)))
        one.publish(topic, "z" * 300)
        expected = [(3, b"4", b"", 4), (4, b"5", b"b", 5), (6, b"x" * 300, b"", 0), (7, b"y" * 300, b"a", 0)]
        for client in (one, two):
            wait_until(lambda: left(client) == expected, 30 * harness.SLOWNESS, what="compaction")
            assert (
                left(client, 1) == left(client, 2) == expected
            ), "a read at a compacted offset returns the next record"
            assert left(client, 4) == expected[1:]
            assert [r.offset for r in client.consume(topic, 0, 5, batch=1).records] == [6]
        with Stream(brokers[1], topic) as stream:
            assert [r.offset for r in stream.records(6)] == [3, 4, 6, 7, 11, 12]
        assert [row[0] for row in sql(brokers[0].dsn, f"SELECT \"offset\" FROM pgcursus.read('{topic}', 0)")] == [
            "3",
            "4",
            "6",
            "7",
            "11",
            "12",
        ]
        assert offsets(one, topic) == {"earliest": 0, "latest": 13, "leo": 13, "hwm": 13}
        # Compaction has kept the producer state.
        assert two.publish_batch(keyed(topic, (b"a", b"1", 1)))["last_offset"] == 0
        assert two.publish_batch(keyed(topic, (b"k", b"0" * 290, 10)))["last_offset"] == 11
        assert two.publish_batch(keyed(topic, (b"n", b"n", 11)))["last_offset"] == 13
        wait_until(lambda: housekeeping_total(brokers, "records", "compaction") == 7, what="the count of records")


def read_retained(client, topic, partition):
    """Returns a partition's offsets and all its records, or None if retention overtook the read."""
    bounds = offsets(client, topic, partition)
    try:
        return bounds, client.consume_all(topic, partition, bounds["earliest"])
    except BrokerError as error:
        if error.code != "OFFSET_OUT_OF_RANGE" or offsets(client, topic, partition) == bounds:
            raise
        return None


@pytest.mark.slow
def test_retention_loses_no_retained_record_when_the_leader_is_killed(brokers, new_name):
    topic = new_name()
    with brokers[0].client() as client:
        client.call("CREATE", topic=topic, partitions=2, retention_bytes=2000)
    leader = next(
        iter(
            wait_until(
                lambda: [n for n in brokers if harness.metric_of(n, "pgcursus_housekeeping_active") == 1],
                20 * harness.SLOWNESS,
                what="a housekeeping leader",
            )
        )
    )
    other = next(broker for broker in brokers if broker is not leader)
    with Load([other], topic, 2) as load, other.client() as client:
        wait_until(lambda: offsets(client, topic)["earliest"] > 100, 60 * harness.SLOWNESS, what="retention")
        leader.kill()
        seen = offsets(client, topic)["earliest"]
        wait_until(
            lambda: offsets(client, topic)["earliest"] > seen + 100,
            60 * harness.SLOWNESS,
            what="retention by the other broker",
        )
        load.stop()
        assert not load.wrong, load.wrong[:3]
        for partition in range(2):
            bounds, records = wait_until(
                lambda: read_retained(client, topic, partition), 60 * harness.SLOWNESS, what="the end of retention"
            )
            assert [r.offset for r in records] == list(range(bounds["earliest"], bounds["latest"]))
            stored = {r.payload: r.offset for r in records}
            for name, (acked_partition, offset) in load.acked.items():
                if acked_partition == partition:
                    assert stored.get(name) == (offset if offset >= bounds["earliest"] else None)

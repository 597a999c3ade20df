"""CONSUME: validation, offsets and limits, long polls, topic patterns and consistency between brokers."""

import queue
import threading
import time

import pytest

import reading
from crs2_consumer import Consumer, fill, remove_records
from crs2_timeouts import is_pending
from crs2client import Batch, BrokerError, Record
from fleet import Fleet
from harness import SLOWNESS, sql, wait_until
from rejection import Text, rejected, rejected_in_order, same

WAIT = {"maximum": "30000"}
REJECTIONS = reading.rejections("CONSUME") | {
    "offset_missing": ({"offset": None}, "invalid_consume_syntax", {}),
    "offset_empty": ({"offset": ""}, "invalid_consume_syntax", {}),
    "member_missing": ({"member": None}, "invalid_consume_syntax", {}),
    "member_empty": ({"member": ""}, "invalid_consume_syntax", {}),
    "wait_negative": ({"wait_ms": "-1"}, "invalid_wait_ms", WAIT),
    "wait_word": ({"wait_ms": "x"}, "invalid_wait_ms", WAIT),
    "wait_too_large": ({"wait_ms": "30001"}, "fetch_wait_too_large", {"requested": "30001", **WAIT}),
    "pattern_too_long": ({"topic": "*" * 257}, "command_failed", {"reason": Text()}),
    "pattern_matches_nothing": ({"topic": "no-such-?*"}, "topic_not_found", {"topic": "no-such-?*"}),
}


def request_of(topic, changes):
    fields = dict(topic=topic, partition="0", offset="0", member="m") | changes
    return {name: value for name, value in fields.items() if value is not None}


@pytest.mark.parametrize("case", REJECTIONS)
def test_consume_rejects_invalid_requests(client, topic, case):
    changes, code, fields = REJECTIONS[case]
    rejected(client, "CONSUME", request_of(topic, changes), code, **fields)


def test_consume_checks_in_the_order_of_the_specification(client, make_topic):
    topic = make_topic(auth_policy="deny_read")
    rejected_in_order(
        client,
        "CONSUME",
        reading.ALL_WRONG | {"wait_ms": "x"},
        [
            ("invalid_consume_syntax", {"member": "a b"}),
            ("invalid_member", {"member": "m"}),
            *reading.STEPS_TO_BATCH,
            ("invalid_wait_ms", {"wait_ms": "99999"}),
            ("fetch_wait_too_large", {"wait_ms": "0"}),
            *reading.steps_from_topic(topic),
        ],
    )


def test_consume_obeys_the_topic_policy(client, make_topic):
    for policy in ("deny_read", "acl"):
        topic = make_topic(auth_policy=policy, read_acl="*")
        rejected(client, "CONSUME", request_of(topic, {}), "NOT_AUTHORIZED_FOR_TOPIC", operation="read", topic=topic)


@pytest.mark.parametrize(
    "changes",
    [
        {"group": ""},
        {"group": "-"},
        {"group": "unknown"},
        {"isolation": "READ_UNCOMMITTED"},
        {"batch": "8192"},
        {"isolation": "Read_Committed"},
        {"generation": "-7"},
        {"wait_ms": "0"},
        {"autoOffsetReset": "latest"},
        {"autoOffsetReset": "nonsense"},
        {"partition": "+0"},
        {"offset": "00"},
    ],
    ids=str,
)
def test_consume_accepts_valid_field_variants(client, topic, changes):
    client.publish(topic, "x")
    batch = client.call("CONSUME", **request_of(topic, changes)).batch
    assert [r.payload for r in batch.records] == [b"x"]


# ---- responses -----------------------------------------------------------------------------------


def test_the_response_is_a_batch_with_acks_1(client, topic):
    client.publish_batch(
        Batch(topic, records=[Record(b"a", producer_id=b"p", seq_num=3), Record(b"b", producer_id=b"p", seq_num=9)])
    )
    batch = client.consume(topic)
    assert (batch.topic, batch.partition, batch.acks, batch.idempotent) == (topic, 0, "1", False)
    assert (batch.batch_start, batch.batch_end) == (3, 9)
    empty = client.consume(topic, offset=2)
    assert (empty.topic, empty.acks, empty.batch_start, empty.batch_end, empty.records) == (topic, "1", 0, 0, [])


@pytest.mark.parametrize("isolation", ["read_committed", "read_uncommitted"])
def test_consume_at_the_log_end_returns_no_records(client, topic, isolation):
    client.publish(topic, "x")
    assert client.consume(topic, offset=1, isolation=isolation).records == []


@pytest.mark.parametrize("isolation", ["read_committed", "read_uncommitted"])
@pytest.mark.parametrize("offset", [2, 99, (1 << 63) - 1, 1 << 63, (1 << 64) - 1])
def test_an_offset_beyond_the_end_is_out_of_range(client, topic, isolation, offset):
    client.publish(topic, "x")
    rejected(
        client,
        "CONSUME",
        request_of(topic, {"offset": offset, "isolation": isolation, "wait_ms": 20000}),
        "OFFSET_OUT_OF_RANGE",
        requested=str(offset),
        earliest="0",
        latest="1",
    )


def test_the_offset_and_the_record_limit_may_split_a_stored_batch(client, topic):
    client.publish_batch(Batch(topic, records=[Record(b"%d" % n) for n in range(10)]))
    client.publish_batch(Batch(topic, records=[Record(b"%d" % n) for n in range(10, 20)]))
    for offset, limit in [(0, 1), (0, 10), (0, 11), (3, 5), (3, 9), (9, 2), (19, 5)]:
        records = client.consume(topic, offset=offset, batch=limit).records
        expected = range(offset, min(20, offset + limit))
        assert [(r.offset, r.payload) for r in records] == [(n, b"%d" % n) for n in expected]


@pytest.mark.slow
def test_a_response_has_at_most_8192_records(client, topic):
    client.publish_batch(Batch(topic, records=[Record(b"x")] * 9000))
    assert [r.offset for r in client.consume(topic).records] == list(range(8192))
    assert len(client.consume(topic, offset=8192).records) == 808


@pytest.mark.slow
def test_a_response_is_limited_to_one_frame(client, topic):
    payload = b"y" * (9 << 20)
    for _ in range(8):
        client.publish(topic, payload)
    first = client.consume(topic).records
    assert 1 <= len(first) <= 7, "72 MiB do not fit a frame of 64"
    rest = client.consume_all(topic, offset=len(first))
    assert [r.offset for r in first + rest] == list(range(8))
    assert all(r.payload == payload for r in first + rest)


@pytest.mark.slow
def test_a_record_larger_than_the_cache_and_batch_limits_is_consumed(start_broker, database):
    settings = dict(tail_cache_bytes=1 << 20, append_batch_max_bytes=1 << 16)
    with start_broker(database, **settings).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", b"big" * (4 << 20))
        client.publish("t", b"small")
        assert [len(r.payload) for r in client.consume_all("t", batch=1)] == [12 << 20, 5]


def test_a_connection_can_seek_backwards(client, topic):
    for message in "abc":
        client.publish(topic, message)
    assert len(client.consume(topic, group="g").records) == 3
    assert len(client.consume(topic, offset=1, group="g").records) == 2
    assert len(client.consume(topic, group="g").records) == 3


@pytest.mark.parametrize("reset, expected", [(4, [4, 5, 6]), (6, [6])], ids=["earliest", "latest"])
def test_a_consumer_whose_offset_was_removed_can_reset_it(broker, client, topic, reset, expected):
    fill(client, topic, 6)
    consumer = Consumer(client, topic, topic)
    consumer.commit(0, 1)
    assert consumer.consume(batch=1) == [1]
    remove_records(broker, topic, 4)
    request = consumer.fields(partition=0, offset=2)
    rejected(client, "CONSUME", request, "OFFSET_OUT_OF_RANGE", requested="2", earliest="4", latest="6")
    client.publish(topic, "x")
    assert consumer.consume(offset=reset) == expected


def test_a_topic_is_read_from_the_higher_of_the_requested_and_the_committed_offset(client, second_client, topic):
    fill(client, topic, 6)
    consumer = Consumer(client, topic, topic)
    consumer.commit(0, 2)
    for connection in client, second_client, client:
        starts = [consumer.consume(offset=offset, client=connection, batch=1) for offset in (0, 4, 2, 3, 3, 1)]
        assert starts == [[2], [4], [2], [3], [3], [2]]


# ---- long polls ----------------------------------------------------------------------------------


def timed(client, *arguments, **more):
    start = time.monotonic()
    batch = client.consume(*arguments, **more)
    return batch, time.monotonic() - start


def test_a_long_poll_returns_empty_after_its_wait(client, second_client, make_topic):
    topic, empty = make_topic(), make_topic()
    client.publish(topic, "x")
    second_client.send("CONSUME", request_of(empty, {"wait_ms": 29000}))
    for name, offset in ((topic, 1), (empty, 0)):
        batch, seconds = timed(client, name, offset=offset, wait_ms=300)
        assert batch.records == [] and seconds >= 0.29
    assert is_pending(second_client), "an earlier, longer long poll is still waiting"


def test_a_long_poll_for_an_unknown_topic_or_partition_is_rejected(client, new_name, topic):
    name = new_name()
    rejected(client, "CONSUME", request_of(name, {"wait_ms": 20000}), "topic_not_found", topic=name)
    rejected(
        client, "CONSUME", request_of(topic, {"wait_ms": 20000, "partition": 3}), "partition_not_found", partition="3"
    )


def test_a_long_poll_returns_existing_records_without_waiting(client, second_client, topic):
    client.publish(topic, "x")
    second_client.send("CONSUME", request_of(topic, {"offset": 1, "wait_ms": 29000}))
    assert len(client.consume(topic, wait_ms=30000).records) == 1
    assert is_pending(second_client), "an earlier, shorter long poll is still waiting"


@pytest.fixture(scope="module")
def unpolled_broker(cluster, scratch):
    """A broker without fallback polling, so that only a wakeup completes a long poll."""
    fleet = Fleet(scratch)
    yield fleet.start(cluster.create_database(), wait_poll_interval_ms=3600000)
    fleet.stop()


def test_an_append_on_another_broker_wakes_a_long_poll(client, second_client, topic):
    for offset in range(3):
        request_id = client.send("CONSUME", request_of(topic, {"wait_ms": 30000, "offset": offset}))
        time.sleep(0.2)
        second_client.publish(topic, "wake")
        assert [r.payload for r in client.response(request_id).batch.records] == [b"wake"]


@pytest.mark.slow
def test_pipelined_long_polls_complete_in_order(client, topic):
    start = time.monotonic()
    ids = [client.send("CONSUME", request_of(topic, {"wait_ms": 400})) for _ in range(2)]
    assert [client.recv().request_id for _ in ids] == ids
    assert time.monotonic() - start > 0.79, "one request at a time on a connection"


@pytest.mark.slow
def test_one_append_wakes_all_long_polls(unpolled_broker):
    with unpolled_broker.client() as client:
        client.call("CREATE", topic="many", partitions=1)
        waiting = [unpolled_broker.client() for _ in range(50)]
        for one in waiting:
            one.send("CONSUME", request_of("many", {"wait_ms": 30000}))
        time.sleep(0.2)
        client.publish("many", "x")
        for one in waiting:
            assert [r.payload for r in one.recv().batch.records] == [b"x"]
            one.close()


@pytest.mark.slow
def test_the_request_timeout_ends_a_long_poll_without_an_error(start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    broker = start_broker(database, movable_clock=True, client_request_timeout_ms=25000, wait_poll_interval_ms=3600000)
    reading_now = """SELECT pid FROM pg_stat_activity
                      WHERE datname = current_database() AND application_name ^@ 'pgcursus ' AND state = 'active'"""
    with broker.client() as client, broker.client() as other:
        client.consume("t")
        request_id = client.send("CONSUME", request_of("t", {"wait_ms": 30000}))
        other.consume("t", wait_ms=200)
        wait_until(lambda: not sql(database, reading_now), what="the end of the reads")
        assert is_pending(client)
        broker.advance_clock(25)
        other.consume("t", wait_ms=200)
        assert not is_pending(client), "the long poll ends before a later one"
        assert client.response(request_id).batch.records == []


@pytest.mark.slow
def test_a_disconnect_cancels_a_long_poll(start_broker, database):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        waiting = [broker.client() for _ in range(20)]
        for one in waiting:
            one.send("CONSUME", request_of("t", {"wait_ms": 30000}))
        wait_until(lambda: broker.metric("pgcursus_connections") == 21, what="connections")
        for one in waiting:
            one.close()
        wait_until(lambda: broker.metric("pgcursus_connections") == 1, 2 * SLOWNESS, what="end of the connections")
        client.publish("t", "x")
        assert len(client.consume("t").records) == 1


@pytest.mark.slow
def test_no_wakeup_is_lost_between_reading_and_waiting(unpolled_broker):
    """Each record is published as soon as the previous one arrives, which races with the next CONSUME."""
    seen = queue.SimpleQueue()

    def tail():
        with unpolled_broker.client() as reader:
            for offset in range(300):
                batch = reader.consume("race", offset=offset, wait_ms=30000)
                seen.put([r.offset for r in batch.records])

    with unpolled_broker.client() as client:
        client.call("CREATE", topic="race", partitions=1)
        thread = threading.Thread(target=tail, daemon=True)
        thread.start()
        for offset in range(300):
            client.publish("race", "x")
            assert seen.get(timeout=10 * SLOWNESS) == [offset]
        thread.join(120)


# ---- patterns ------------------------------------------------------------------------------------


def test_patterns_read_matching_topics_in_order_of_name(client, new_name):
    stem = new_name()
    for name, message in (("-b", "2"), ("-a", "1"), ("-ab", "3"), ("-B", "0")):
        client.call("CREATE", topic=stem + name, partitions=1)
        client.publish(stem + name, message)

    def read(pattern, **more):
        batch = client.consume(pattern, member=new_name(), **more)  # a new member has no positions
        assert batch.topic == pattern and all(r.topic == pattern for r in batch.records)
        return [r.payload for r in batch.records]

    assert read(stem + "-*") == [b"0", b"1", b"3", b"2"]
    assert read(stem + "-?") == [b"0", b"1", b"2"]
    assert read(stem + "-a*") == [b"1", b"3"]
    assert read(stem + "-*b") == [b"3", b"2"]
    assert read(stem + "-?*b") == [b"3"]
    assert read(stem + "-*", batch=2) == [b"0", b"1"]
    rejected(client, "CONSUME", request_of(stem + "?*-[ab]", {}), "topic_not_found", topic=stem + "?*-[ab]")


def test_a_pattern_is_rejected_if_one_matching_topic_cannot_be_read(client, new_name):
    stem = new_name()
    client.call("CREATE", topic=stem + "-a", partitions=2)
    client.call("CREATE", topic=stem + "-b", partitions=1)
    rejected(client, "CONSUME", request_of(stem + "-*", {"partition": 1}), "partition_not_found", partition="1")
    client.call("CREATE", topic=stem + "-c", partitions=2, auth_policy="deny_read")
    rejected(
        client, "CONSUME", request_of(stem + "-*", {}), "NOT_AUTHORIZED_FOR_TOPIC", operation="read", topic=stem + "-*"
    )  # the pattern, because the topic's name must stay hidden


def test_a_long_poll_on_a_pattern_is_woken_by_any_matching_topic(broker, client, new_name):
    stem = new_name()
    for name in ("-a", "-b"):
        client.call("CREATE", topic=stem + name, partitions=1)
    request_id = client.send("CONSUME", request_of(stem + "-*", {"wait_ms": 30000}))
    time.sleep(0.1)
    with broker.client() as other:
        other.publish(stem + "-b", "x")
    assert [r.payload for r in client.response(request_id).batch.records] == [b"x"]


class PatternConsumer:
    """Polls a pattern like an SDK, which keeps one offset and resets it to `earliest` if it is out of range."""

    def __init__(self, client, stem, advances):
        self.client, self.stem, self.advances = client, stem, advances
        self.offset, self.resets = 0, 0

    def add_topic(self, suffix, count):
        self.client.call("CREATE", topic=self.stem + suffix, partitions=1)
        fill(self.client, self.stem + suffix, count)
        return self.stem + suffix

    def poll(self, client):
        try:
            records = client.consume(self.stem + "*", offset=self.offset, group=self.stem, batch=2).records
        except BrokerError as error:
            assert error.code == "OFFSET_OUT_OF_RANGE"
            self.offset, self.resets = int(error.fields["earliest"]), self.resets + 1
            return []
        if records and self.advances:
            self.offset = records[-1].offset + 1
        return [record.payload.decode() for record in records]

    def drain(self, client=None):
        return [payload for _ in range(8) for payload in self.poll(client or self.client)]


@pytest.fixture(params=["fixed_offset", "advancing_offset"])
def poller(request, client, new_name):
    return PatternConsumer(client, new_name(), advances=request.param == "advancing_offset")


def test_polling_a_pattern_delivers_every_record_once(poller):
    poller.add_topic("a", 5)
    poller.add_topic("b", 2)
    assert (poller.drain(), poller.resets) == (["a0", "a1", "a2", "a3", "a4", "b0", "b1"], 0)


def test_a_pattern_reads_a_new_topic_from_its_start(poller):
    poller.add_topic("a", 2)
    assert poller.drain() == ["a0", "a1"]
    poller.add_topic("b", 3)
    assert poller.drain() == ["b0", "b1", "b2"]


@pytest.mark.parametrize("count", [1, 3])
def test_a_pattern_reads_a_truncated_topic_from_its_start(client, poller, count):
    topic = poller.add_topic("a", 2)
    poller.add_topic("b", 2)
    assert len(poller.drain()) == 4
    client.call("TRUNCATE", topic=topic, expected_revision=1)
    fill(client, topic, count)
    assert poller.drain() == [f"a{number}" for number in range(count)]


def test_the_first_offset_on_a_connection_applies_to_every_topic_of_a_pattern(client, second_client, poller):
    poller.add_topic("a", 2)
    poller.add_topic("b", 3)
    assert poller.poll(client) == ["a0", "a1"]
    poller.offset = 1
    assert poller.drain(second_client) == ["a1", "b1", "b2"]


def test_a_pattern_does_not_continue_from_a_read_of_one_topic(client, poller):
    topic = poller.add_topic("a", 3)
    client.consume(topic, offset=2, group=poller.stem)
    assert poller.drain() == ["a0", "a1", "a2"]


@pytest.mark.parametrize("has_commits, reconnects", [(False, False), (True, False), (True, True)])
def test_a_reset_for_one_topic_of_a_pattern_skips_nothing_in_another(
    broker, client, second_client, poller, has_commits, reconnects
):
    topics = poller.add_topic("a", 3), poller.add_topic("b", 3)
    if has_commits:
        client.call("REGISTER_GROUP", group=poller.stem, pattern=poller.stem + "*")
        member = Consumer(client, poller.stem, topics[0])
        for topic in topics:
            member.commit(0, 0, topic=topic)
    remove_records(broker, topics[0], 2)
    assert (poller.poll(client), poller.resets) == ([], 1)
    assert poller.drain(second_client if reconnects else client) == ["a2", "b0", "b1", "b2"]


def test_a_pattern_skips_nothing_after_a_rebalance(client, poller):
    poller.add_topic("a", 3)
    client.consume(poller.stem + "*", group=poller.stem, generation=1, batch=1)
    poller.offset = 2
    assert poller.drain() == ["a0", "a1", "a2"]


def test_a_pattern_reports_records_that_were_removed_before_they_were_read(broker, client, poller):
    poller.add_topic("a", 2)
    topic = poller.add_topic("b", 3)
    assert poller.poll(client) == ["a0", "a1"]
    remove_records(broker, topic, 1)
    assert (poller.drain(), poller.resets) == (["b1", "b2"], 1)


class PatternMember:
    """A member of a group that reads the topics a and b, with four records each, two at a time."""

    def __init__(self, client, stem):
        self.client, self.stem = client, stem
        for suffix in "ab":
            client.call("CREATE", topic=stem + suffix, partitions=1)
            fill(client, stem + suffix, 4)
        client.call("REGISTER_GROUP", group=stem, pattern=stem + "*")
        self.consumer = Consumer(client, stem, stem + "a")

    def poll(self, offset, **more):
        response = self.client.consume(
            self.stem + "*", 0, offset, group=self.stem, member=self.consumer.member, batch=2, **more
        )
        return " ".join(record.payload.decode() for record in response.records)

    def commit(self, suffix, offset):
        self.consumer.commit(0, offset, topic=self.stem + suffix)


@pytest.fixture
def pattern_member(client, new_name):
    return PatternMember(client, new_name())


def test_a_member_polls_a_pattern_ahead_of_its_commits(pattern_member):
    assert [pattern_member.poll(offset) for offset in (0, 2, 4, 2, 4)] == ["a0 a1", "a2 a3", "b0 b1", "b2 b3", ""]


def test_a_member_reads_a_pattern_again_from_its_committed_offsets(pattern_member):
    """It does so after an abort or a rejected commit, of which this connection knows nothing."""
    assert [pattern_member.poll(0) for _ in range(2)] == ["a0 a1", "a0 a1"]
    pattern_member.commit("a", 2)
    assert [pattern_member.poll(offset) for offset in (2, 2, 4, 0)] == ["a2 a3", "a2 a3", "b0 b1", "a2 a3"]


def test_a_committed_offset_never_acknowledges_the_records_of_another_topic(pattern_member):
    pattern_member.commit("a", 2)
    assert [pattern_member.poll(offset) for offset in (2, 4, 2)] == ["a2 a3", "b0 b1", "a2 a3"]


def test_a_member_can_continue_where_its_offset_would_be_ambiguous(pattern_member):
    pattern_member.commit("a", 2)
    assert [pattern_member.poll(0, resume="true") for _ in range(4)] == ["a2 a3", "b0 b1", "b2 b3", ""]


def test_a_member_that_has_reconnected_can_read_again_from_before_its_first_offset(client, topic):
    fill(client, topic, 4)
    member = Consumer(client, topic, topic).member
    polls = [client.consume(topic + "*", 0, offset, group=topic, member=member) for offset in (2, 0)]
    assert [response.records[0].offset for response in polls] == [2, 0]


def test_a_member_that_has_been_removed_reads_a_pattern_again(client, pattern_member):
    assert pattern_member.poll(0) == "a0 a1"
    client.call("LEAVE_GROUP", **pattern_member.consumer.fields())
    assert pattern_member.poll(0) == "a0 a1"


def test_a_member_reads_again_from_where_it_has_reset_a_topic(broker, pattern_member):
    remove_records(broker, pattern_member.stem + "a", 1)
    with pytest.raises(BrokerError, match="OFFSET_OUT_OF_RANGE"):
        pattern_member.poll(0)
    assert [pattern_member.poll(offset) for offset in (1, 0)] == ["a1 a2", "a1 a2"]


# ---- several brokers -----------------------------------------------------------------------------


@pytest.mark.slow
def test_an_acknowledged_record_is_readable_on_every_broker_at_once(client, second_client, topic):
    for number in range(50):
        writer, reader = (client, second_client) if number % 2 else (second_client, client)
        assert writer.publish(topic, "%d" % number)["last_offset"] == number
        assert [r.payload for r in reader.consume(topic, offset=number).records] == [b"%d" % number]
        assert [r.offset for r in reader.consume(topic, offset=0).records] == list(range(number + 1))


@pytest.mark.slow
def test_a_new_topic_is_known_on_every_broker_at_once(client, second_client, new_name):
    for _ in range(10):
        name = new_name()
        rejected(second_client, "CONSUME", request_of(name, {}), "topic_not_found", topic=name)
        client.call("CREATE", topic=name, partitions=1)
        assert second_client.publish(name, "x")["last_offset"] == 0


def test_a_policy_change_is_obeyed_on_every_broker_at_once(client, second_client, topic):
    second_client.publish(topic, "x")
    client.call("CREATE", topic=topic, auth_policy="deny_write")
    rejected(
        second_client,
        "PUBLISH",
        dict(topic=topic, partition=0, producerId="p", message="y"),
        "NOT_AUTHORIZED_FOR_TOPIC",
        operation="write",
        topic=topic,
    )
    client.call("CREATE", topic=topic, auth_policy="open", min_in_sync_replicas=3)
    rejected(
        second_client,
        "PUBLISH",
        dict(topic=topic, partition=0, producerId="p", message="y", acks="all"),
        "insufficient_in_sync_replicas",
        current="1",
        required="3",
        reason=Text("storage_copies"),
    )


@pytest.mark.slow
def test_a_request_is_never_rejected_from_a_stale_topic_cache(client, second_client, topic):
    """Once a permissive policy change is acknowledged, no broker may reject by the old policy."""
    for _ in range(10):
        client.call("CREATE", topic=topic, auth_policy="deny_write")
        rejected(
            second_client,
            "PUBLISH",
            dict(topic=topic, partition=0, producerId="p", message="y"),
            "NOT_AUTHORIZED_FOR_TOPIC",
            operation="write",
            topic=topic,
        )
        client.call("CREATE", topic=topic, auth_policy="open")
        second_client.publish(topic, "x")
        client.call("CREATE", topic=topic, auth_policy="deny_read")
        rejected(client, "CONSUME", request_of(topic, {}), "NOT_AUTHORIZED_FOR_TOPIC", operation="read", topic=topic)
        client.call("CREATE", topic=topic, auth_policy="open")
        second_client.consume(topic)


def test_a_large_response_is_compressed_correctly(broker, topic):
    payload = bytes(range(256)) * 8192  # 2 MiB, enough to be compressed on a worker thread
    with broker.client([1]) as client:
        client.publish(topic, payload)
        request_id = client.send("CONSUME", request_of(topic, {}))
        assert same(client.response(request_id).batch.records[0].payload, payload)

"""STREAM: validation, start offset, pushed frames, termination, isolation and resource use."""

import time

import pytest

import crs2client as crs2
import reading
from crs2_consumer import Consumer
from crs2_stream import Stream
from crs2_timeouts import is_pending
from crs2client import Batch, Closed, Record
from harness import SLOWNESS, sql, wait_until
from rejection import Text, check, rejected_in_order

REJECTIONS = reading.rejections("STREAM") | {
    "group_missing": ({"group": None}, "invalid_stream_syntax", {}),
    "group_empty": ({"group": ""}, "invalid_stream_syntax", {}),
    "topic_pattern": ({"topic": "no-*"}, "topic_not_found", {"topic": "no-*"}),
}


def stream_rejected(client, fields, code, **expected):
    """Checks that the error is a single stream frame and that the connection stays usable."""
    request_id = client.send("STREAM", {name: value for name, value in fields.items() if value is not None})
    frame = client.recv()
    assert (frame.kind, frame.status, frame.request_id) == (crs2.STREAM, crs2.ERROR, request_id)
    error = crs2.decode_error(frame.payload)
    check(error, code, **expected)
    assert client.is_open()


@pytest.mark.parametrize("case", REJECTIONS)
def test_stream_rejects_invalid_requests(client, topic, case):
    changes, code, fields = REJECTIONS[case]
    stream_rejected(client, dict(topic=topic, partition="0", group="g") | changes, code, **fields)


def test_stream_checks_in_the_order_of_the_specification(client, make_topic):
    topic = make_topic(auth_policy="deny_read")
    rejected_in_order(
        client,
        "STREAM",
        reading.ALL_WRONG,
        [
            ("invalid_stream_syntax", {"group": "a b"}),
            ("invalid_group", {"group": "g"}),
            *reading.STEPS_TO_BATCH,
            *reading.steps_from_topic(topic),
        ],
    )


# ---- an open stream ------------------------------------------------------------------------------


def test_existing_and_new_records_are_pushed(broker, client, topic):
    client.publish(topic, "a")
    with Stream(broker, topic) as stream:
        assert stream.payloads(1) == [b"a"]
        for n in range(20):
            client.publish(topic, f"b{n}")
        records = stream.records(20)
    assert [(r.offset, r.payload) for r in records] == [(n + 1, b"b%d" % n) for n in range(20)]


@pytest.mark.parametrize("compression", [0, 1, 2, 3])
def test_frames_are_compressed_as_negotiated(broker, client, topic, compression):
    client.publish(topic, "x" * 1000)
    with Stream(broker, topic, compressions=(compression,)) as stream:
        frame = stream.frame()
        assert frame.compression == compression
        assert [r.payload for r in frame.batch.records] == [b"x" * 1000]


def test_a_data_frame_is_a_batch_with_acks_1(broker, client, topic):
    client.publish_batch(
        Batch(topic, records=[Record(b"a", producer_id=b"p", seq_num=3), Record(b"b", producer_id=b"p", seq_num=9)])
    )
    with Stream(broker, topic) as stream:
        batch = stream.frame().batch
    assert (batch.topic, batch.partition, batch.acks, batch.idempotent) == (topic, 0, "1", False)
    assert (batch.batch_start, batch.batch_end) == (3, 9)


def test_a_frame_holds_at_most_batch_records(broker, client, topic):
    client.publish_batch(Batch(topic, records=[Record(b"%d" % n) for n in range(10)]))
    with Stream(broker, topic, batch=4) as stream:
        sizes = [[r.offset for r in stream.data()] for _ in range(3)]
    assert sizes == [[0, 1, 2, 3], [4, 5, 6, 7], [8, 9]]


def test_a_stream_begins_at_its_offset_even_inside_a_stored_batch(broker, client, topic):
    client.publish_batch(Batch(topic, records=[Record(b"%d" % n) for n in range(10)]))
    with Stream(broker, topic, offset=7) as stream:
        assert stream.payloads(3) == [b"7", b"8", b"9"]


def test_auto_offset_reset_applies_without_an_offset(broker, client, topic):
    client.publish(topic, "old")
    with Stream(broker, topic, group="late", autoOffsetReset="latest") as late:
        with Stream(broker, topic, group="early", autoOffsetReset="earliest") as early:
            assert early.payloads(1) == [b"old"]

            def first_data_frame():
                """A stream does not tell when it has found the log end, so records are published until one arrives."""
                client.publish(topic, "new")
                return not is_pending(late.client, 0.05) and late.frame().payload

            assert {r.payload for r in crs2.decode_batch(wait_until(first_data_frame)).records} == {b"new"}
            assert set(early.payloads(1)) == {b"new"}


def test_an_offset_beyond_the_end_is_out_of_range(broker, client, topic):
    client.publish(topic, "x")
    with Stream(broker, topic, offset=2) as stream:
        assert stream.end() == {
            "reason": "offset_out_of_range",
            "offset": "2",
            "requested": "2",
            "earliest": "0",
            "latest": "1",
        }


def test_a_large_backlog_arrives_whole_and_in_order(broker, client, topic):
    body, large = b"x" * 1000, 5 << 18
    for _ in range(4):
        client.publish_batch(Batch(topic, records=[Record(body)] * 200))
    client.publish_batch(Batch(topic, records=[Record(b"y" * large)]))
    with Stream(broker, topic) as stream:
        records = stream.records(801)
    assert [r.offset for r in records] == list(range(801))
    assert len(records[-1].payload) == large


@pytest.mark.slow
def test_an_idle_stream_sends_a_compressed_keepalive_after_5_seconds(broker, client, topic):
    client.send("CONSUME", dict(topic=topic, partition=0, offset=0, member="m", wait_ms=29000))
    started = time.monotonic()
    with Stream(broker, topic, compressions=(1,)) as stream:
        frame = stream.frame()
        assert time.monotonic() - started > 4.9
    assert (frame.status, frame.payload, frame.compression) == (crs2.OK, b"", 1)
    assert is_pending(client), "the keepalive arrives before the long poll ends"


def test_client_input_on_a_stream_is_ignored(broker, client, topic):
    with Stream(broker, topic) as stream:
        stream.client.send_raw(b"\xff" * (1 << 20))
        stream.client.send("HELP")
        client.publish(topic, "x")
        assert stream.payloads(1) == [b"x"]


def test_requests_pipelined_behind_a_rejected_stream_are_served(client, topic):
    client.send("STREAM", dict(topic="no-such-topic", partition=0, group="g"), request_id=5)
    client.send("HELP", request_id=6)
    assert (client.recv().request_id, client.recv().request_id) == (5, 6)


# ---- termination ---------------------------------------------------------------------------------


def test_a_new_stream_replaces_the_older_stream_of_its_group(broker, client, topic):
    client.publish(topic, "a")
    with Stream(broker, topic, group="one") as older, Stream(broker, topic, group="other") as other:
        assert older.payloads(1) == other.payloads(1) == [b"a"]
        with Stream(broker, topic, group="one", offset=1) as newer:
            assert older.end() == {"reason": "removed", "offset": "1"}
            client.publish(topic, "b")
            assert newer.payloads(1) == other.payloads(1) == [b"b"]


@pytest.mark.parametrize("where", ["first", "second"])
@pytest.mark.parametrize(
    "name, generation, code",
    [
        ("owner", "stale", "GEN_MISMATCH"),
        ("other", "stale", "GEN_MISMATCH"),
        ("other", "current", "NOT_OWNER"),
        ("other", "none", "NOT_OWNER"),
        ("departed", "stale", "member_not_found"),
        ("departed", "none", "member_not_found"),
    ],
)
def test_a_fenced_member_does_not_replace_the_stream_of_the_owner(
    shared, broker, client, topic, where, name, generation, code
):
    members = {"departed": Consumer(client, topic, topic)}
    client.call("LEAVE_GROUP", **members["departed"].fields())
    members |= {"owner": Consumer(client, topic, topic, "a"), "other": Consumer(client, topic, topic, "b")}
    current = members["other"].generation
    fields = {"stale": {"generation": current - 1}, "current": {"generation": current}, "none": {}}[generation]
    client.publish(topic, "a")
    with Stream(broker, **members["owner"].fields(generation=current)) as stream:
        assert stream.payloads(1) == [b"a"]
        with shared.broker(where).client() as fenced, pytest.raises(crs2.BrokerError, match=code):
            fenced.call("STREAM", topic=topic, partition=0, group=topic, member=members[name].member, **fields)
        client.publish(topic, "b")
        assert stream.payloads(1) == [b"b"]


def test_a_draining_broker_closes_its_streams_as_stopped(start_broker, database):
    broker, topic = start_broker(database), "t"
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=1)
        client.publish(topic, "a")
    with Stream(broker, topic) as stream:
        assert stream.payloads(1) == [b"a"]
        broker.terminate()
        assert stream.end() == {"reason": "stopped", "offset": "1"}
        broker.process.wait(120)


def test_a_removed_log_closes_the_stream_as_removed(broker, client, topic, shared):
    """No notification is sent here, so the fallback poll must detect the removal."""
    with Stream(broker, topic) as stream:
        client.publish(topic, "a")
        assert stream.payloads(1) == [b"a"]
        sql(
            shared.dsn,
            f"UPDATE pgcursus_internal.topic_definitions SET log_id = nextval('pgcursus_internal.log_ids') WHERE name = '{topic}'",
        )
        assert stream.end() == {"reason": "removed", "offset": "1"}


def test_an_offset_below_the_log_start_closes_the_stream(broker, client, topic, shared):
    for n in range(3):
        client.publish(topic, f"{n}")
    sql(
        shared.dsn,
        f"""UPDATE pgcursus_internal.partition_states SET earliest_offset = 2
                         WHERE log_id = (SELECT log_id FROM pgcursus_internal.topic_definitions WHERE name = '{topic}')""",
    )
    with Stream(broker, topic, offset=1) as stream:
        assert stream.end() == {
            "reason": "offset_out_of_range",
            "offset": "1",
            "requested": "1",
            "earliest": "2",
            "latest": "3",
        }


@pytest.mark.slow
def test_a_client_that_stops_reading_times_out(start_broker, database):
    broker, topic = start_broker(database, stream_timeout="1s"), "t"
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=1)
        with Stream(broker, topic) as stream:
            for _ in range(24):
                client.publish_batch(Batch(topic, records=[Record(b"x" * (1 << 20))]))
            # The client can read only the data in the socket buffers, which is less than all records.
            wait_until(lambda: broker.metric("pgcursus_connections") == 1, 15 * SLOWNESS, what="the end of the stream")
            taken = 0
            with pytest.raises((Closed, crs2.CodecError, ConnectionResetError)):
                while True:
                    taken += len(stream.data())
            assert taken < 24


@pytest.mark.slow
def test_max_stream_connections_is_enforced(start_broker, database):
    broker, topic = start_broker(database, max_stream_connections=2), "t"
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=1)
        client.publish(topic, "x")
        with Stream(broker, topic, group="a") as a, Stream(broker, topic, group="b") as b:
            a.payloads(1), b.payloads(1)
            stream_rejected(client, dict(topic=topic, partition=0, group="c"), "command_failed", reason=Text())
            assert broker.exceeded_limits() == {"max_stream_connections"}
        wait_until(lambda: broker.metric("pgcursus_connections") == 1, what="the end of the streams")
        with Stream(broker, topic, group="c") as c:
            assert c.payloads(1) == [b"x"]


@pytest.mark.slow
def test_a_disconnect_ends_the_stream(start_broker, database):
    broker, topic = start_broker(database), "t"
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=1)
        stream = Stream(broker, topic)
        wait_until(lambda: broker.metric("pgcursus_connections") == 2, what="the stream's connection")
        stream.client.close()
        wait_until(lambda: broker.metric("pgcursus_connections") == 1, what="the end of the stream")


# ---- isolation -----------------------------------------------------------------------------------


def publish_around_a_transaction(second_client, topic, dsn):
    """Publishes a, t and c, of which t is in an open transaction.

    The transaction is simulated in SQL. Publishing through the other broker keeps the records out of the cache."""
    for name in "atc":
        second_client.publish(topic, name)
    sql(
        dsn,
        f"""
        INSERT INTO pgcursus_internal.transaction_states (transactional_id, producer_id, producer_epoch, state, deadline)
        VALUES ('{topic}', 'p', 1, 'open', 'infinity');
        INSERT INTO pgcursus_internal.transaction_partitions (transaction_id, log_id, partition, first_offset)
        SELECT x.transaction_id, t.log_id, 0, 1 FROM pgcursus_internal.transaction_states x, pgcursus_internal.topic_definitions t
         WHERE x.transactional_id = '{topic}' AND t.name = '{topic}';
        UPDATE pgcursus_internal.record_batches b SET transaction_id = x.transaction_id
          FROM pgcursus_internal.transaction_partitions x WHERE (b.log_id, b.base_offset) = (x.log_id, 1)
           AND x.transaction_id = (SELECT transaction_id FROM pgcursus_internal.transaction_states
                                    WHERE transactional_id = '{topic}')""",
    )


def commit_the_transaction(topic, dsn):
    sql(
        dsn,
        f"""
        UPDATE pgcursus_internal.transaction_partitions SET resolved = true WHERE transaction_id =
          (SELECT transaction_id FROM pgcursus_internal.transaction_states WHERE transactional_id = '{topic}');
        UPDATE pgcursus_internal.transaction_states SET state = 'committed' WHERE transactional_id = '{topic}'""",
    )


@pytest.mark.slow
def test_read_committed_stops_at_the_last_stable_offset(broker, second_client, topic, shared):
    publish_around_a_transaction(second_client, topic, shared.dsn)
    with Stream(broker, topic, group="c") as committed, Stream(
        broker, topic, group="u", isolation="read_uncommitted"
    ) as uncommitted:
        assert uncommitted.payloads(3) == [b"a", b"t", b"c"]
        assert committed.payloads(1) == [b"a"]
        second_client.publish(topic, "d")
        assert uncommitted.payloads(1) == [b"d"]
        assert committed.is_quiet(0.7)
        commit_the_transaction(topic, shared.dsn)
        second_client.publish(topic, "e")
        assert committed.payloads(4) == [b"t", b"c", b"d", b"e"]


def test_a_commit_advances_a_stream_that_is_behind(broker, client, second_client, topic, shared):
    publish_around_a_transaction(second_client, topic, shared.dsn)
    joined = client.call("JOIN_GROUP", group=topic, member="m", topic=topic).ok_fields
    member = dict(group=topic, topic=topic, member=joined["member"], generation=joined["generation"])
    with Stream(broker, topic, group=topic) as stream:
        assert stream.payloads(1) == [b"a"]
        client.call("COMMIT_OFFSET", partition=0, offset=3, **member)
        commit_the_transaction(topic, shared.dsn)
        second_client.publish(topic, "d")
        assert stream.payloads(1) == [b"d"]


# ---- resource use --------------------------------------------------------------------------------


@pytest.mark.slow
def test_many_streams_share_one_fetch_per_batch(start_broker, database):
    broker, topic = start_broker(database, wait_poll_interval_ms=3600000), "t"
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=1)
        streams = [Stream(broker, topic, group=f"g{n}") for n in range(100)]
        try:
            client.publish(topic, "first")
            assert [s.payloads(1) for s in streams] == [[b"first"]] * 100
            queries, batches = broker.metric("pgcursus_read_queries_total"), 20
            for n in range(batches):
                client.publish(topic, f"{n}")
                assert [s.payloads(1) for s in streams] == [[b"%d" % n]] * 100
            assert broker.metric("pgcursus_read_queries_total") - queries <= batches
        finally:
            for stream in streams:
                stream.client.close()


@pytest.mark.slow
def test_idle_consumers_cause_almost_no_queries(start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('t' || n, 1) FROM generate_series(0, 9) n")
    broker, topics = start_broker(database), [f"t{n}" for n in range(10)]

    def statements(seconds):
        before = broker.metric("pgcursus_database_statements_total")
        time.sleep(seconds)
        return broker.metric("pgcursus_database_statements_total") - before

    idle = min(statements(2) for _ in range(2))  # the first sample includes the start of the broker
    streams = [Stream(broker, topics[n % 10], group=f"idle{n}") for n in range(50)]
    polls = [broker.client() for _ in range(50)]
    try:
        for n, poll in enumerate(polls):
            poll.send("CONSUME", dict(topic=topics[n % 10], partition=0, offset=0, member="m", wait_ms=30000))
        # Once all consumers wait, only the fallback poll adds to the idle statements. A loaded machine may take a
        # while to get there, hence several samples.
        wait_until(lambda: broker.metric("pgcursus_connections") == 100, what="the connections")
        assert any(statements(2) - idle < 2 * 5 for _ in range(10))
    finally:
        for stream in streams:
            stream.client.close()
        for poll in polls:
            poll.close()


@pytest.mark.slow
def test_stalled_consumers_use_bounded_memory_and_block_no_others(start_broker, database):
    """Each stalled consumer has a backlog of 20 MB but holds only one frame of broker memory."""
    broker, topic = start_broker(database), "t"
    with broker.client((1,)) as client:
        client.call("CREATE", topic=topic, partitions=1)
        for _ in range(20):
            client.publish_batch(Batch(topic, records=[Record(b"x" * (100 << 10))] * 10))
        stuck = [Stream(broker, topic, group=f"stuck{n}") for n in range(20)]
        try:
            wait_until(lambda: broker.metric("pgcursus_request_memory_bytes") > 1 << 20, what="stuck output")
            with Stream(broker, topic, group="quick", offset=200) as quick:
                client.publish(topic, "y")
                assert quick.payloads(1) == [b"y"]
            time.sleep(0.5)
            assert broker.metric("pgcursus_request_memory_bytes") < 20 * (512 << 10)
        finally:
            for stream in stuck:
                stream.client.close()

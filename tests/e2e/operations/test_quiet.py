"""Idle consumers write nothing, and keep the guarantees of those that do."""

import contextlib
import time

import psycopg
import pytest

import kafka_wire
from crs2client import BrokerError
from group_member import ClassicMember, Member
from harness import sql, wait_until

pytestmark = pytest.mark.slow

WIDTH, REPEATS = 30, 100
ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID = 22, 25
# These change whenever a row is written or locked.
ROW_VERSIONS = """SET search_path = pgcursus_internal;
                  SELECT xmin, xmax FROM offset_commits UNION ALL SELECT xmin, xmax FROM group_members"""


def commit(client, offset, group="g", member="", generation=-1):
    """Returns the error codes."""
    partitions = [{"partition_index": number, "committed_offset": offset} for number in range(WIDTH)]
    fields = dict(group_id=group, member_id=member, generation_id_or_member_epoch=generation)
    response = client.call("offset_commit", 9, **fields, topics=[{"name": "t", "partitions": partitions}])
    return {row["error_code"] for row in response["topics"][0]["partitions"]}


def repeat(client, offset, **fields):
    """Commits until the broker skips the commit."""
    for _ in range(4):
        assert commit(client, offset, **fields) == {0}


def committed(dsn):
    return sql(dsn, "SELECT DISTINCT next_offset FROM pgcursus_internal.fetch_group_offsets('g', NULL, NULL)")


def transaction_ids(dsn):
    return int(sql(dsn, "SELECT pg_snapshot_xmax(pg_current_snapshot())")[0][0])


@pytest.fixture
def connect(start_broker):
    """connect(dsn, setting=value, ...) starts a broker, creates the topic t, and returns the broker and a Kafka client."""
    with contextlib.ExitStack() as stack:

        def connect(dsn, **settings):
            broker = start_broker(dsn, group_initial_rebalance_delay_ms=0, **settings)
            sql(dsn, f"SELECT pgcursus.create_topic('t', {WIDTH}, if_not_exists => true)")
            return broker, stack.enter_context(contextlib.closing(kafka_wire.Client(broker.listen)))

        yield connect


@pytest.mark.parametrize("protocol", ["kafka", "crs2"])
def test_a_repeated_commit_takes_no_transaction_id_and_touches_no_row(database, connect, protocol):
    broker, kafka = connect(database)
    with broker.client() as crs2:
        joined = crs2.call("JOIN_GROUP", topic="t", group="c", member="m").ok_fields
        fields = dict(
            topic="t", partition=0, group="c", offset=0, member=joined["member"], generation=joined["generation"]
        )
        send = {"kafka": lambda: repeat(kafka, 7), "crs2": lambda: crs2.call("COMMIT_OFFSET", **fields)}[protocol]
        send()
        rows, before, began = sql(database, ROW_VERSIONS), transaction_ids(database), time.monotonic()
        for _ in range(REPEATS):
            send()
        background = 10 + 10 * (time.monotonic() - began)
        assert transaction_ids(database) - before < background and sql(database, ROW_VERSIONS) == rows

        crs2.call("LEAVE_GROUP", topic="t", group="c", member=joined["member"])
        with pytest.raises(BrokerError, match="member_not_found"):
            crs2.call("COMMIT_OFFSET", **fields)


def test_a_repeated_commit_is_still_fenced(database, connect):
    _, client = connect(database)
    _, other = connect(database)
    repeat(client, 7)
    member = ClassicMember(other, "g", "t").rejoin()
    assert commit(client, 7) == {UNKNOWN_MEMBER_ID}
    fields = dict(member=member.id, generation=member.epoch)
    repeat(client, 7, **fields)
    member.owned = [1]  # new metadata begins a rebalance
    member.rejoin()
    assert commit(client, 7, **fields) == {ILLEGAL_GENERATION}


@pytest.mark.parametrize("other_offset", [3, 9, -1])
def test_a_repeated_commit_replaces_that_of_another_client(database, connect, other_offset):
    _, client = connect(database)
    _, other = connect(database)
    repeat(client, 7)
    assert commit(other, other_offset) == {0}
    assert commit(client, 7) == {0} and committed(database) == [["7"]]


def test_a_repeated_commit_keeps_its_offsets_from_expiring(database, connect):
    _, client = connect(database, offset_retention_ms=3000, log_retention_check_interval_ms=100)
    group_id = "SELECT group_id FROM pgcursus_internal.group_definitions WHERE name = '{}' AND registered"
    repeat(client, 7)
    first = sql(database, group_id.format("g"))
    repeat(client, 7, group="abandoned")
    wait_until(lambda: repeat(client, 7) or not sql(database, group_id.format("abandoned")), what="the expiry")
    assert sql(database, group_id.format("g")) == first and committed(database) == [["7"]]


def test_an_offset_that_only_the_primary_has_is_not_acknowledged(replicated, connect):
    dsn = replicated.create_database()
    _, client = connect(dsn, client_request_timeout_ms=1000)
    repeat(client, 7)
    replicated.standby.stop()
    assert commit(client, 7) == {0}, "the standby has had these"
    sql(dsn, "SET synchronous_commit = local; UPDATE pgcursus_internal.offset_commits SET metadata = metadata")
    for _ in range(3):
        assert commit(client, 7) != {0}


def test_a_failover_that_loses_an_offset_or_the_heartbeats_harms_no_idle_member(pair, connect):
    dsn = pair.create_database()
    _, client = connect(dsn, consumer_heartbeat_check_ms=50)
    member = Member(client, "g", "idle", topics=["t"]).heartbeat().step()
    fields = dict(member=member.id, generation=member.epoch)
    repeat(client, 7, **fields)
    long_ago = "last_heartbeat = '2020-01-01', joined_at = '2020-01-01'"
    sql(dsn, f"UPDATE pgcursus_internal.group_members SET {long_ago}")
    on_standby = f"{pair.standby.dsn}?dbname=e2e_{pair.primary.names}"
    wait_until(lambda: sql(on_standby, "SELECT count(m::text) FROM pgcursus.members m") == [["1"]])
    pair.lose_standby()
    repeat(client, 8, **fields)

    pair.promote_stopped_standby()
    assert committed(on_standby) == [["7"]]
    wait_until(lambda: commit(client, 8, **fields) == {0})
    assert committed(dsn) == [["8"]]
    assert sql(dsn, "SELECT done FROM pgcursus_internal.expire_group_members(1)") == [["0"]]


def test_heartbeats_touch_no_logged_row(database, connect):
    _, client = connect(database)
    member = ClassicMember(client, "g", "t").rejoin()
    last_heartbeat = "SELECT heartbeat_at FROM pgcursus_internal.member_heartbeats"

    def store_heartbeat():
        stored = sql(database, last_heartbeat)
        wait_until(lambda: member.heartbeat() == 0 and sql(database, last_heartbeat) != stored, what="the heartbeat")

    store_heartbeat()  # the first one inserts its row, and locks the member for that
    rows = sql(database, ROW_VERSIONS)
    store_heartbeat()
    store_heartbeat()
    assert sql(database, ROW_VERSIONS) == rows
    persistence = "SELECT relpersistence FROM pg_class WHERE oid = 'pgcursus_internal.member_heartbeats'::regclass"
    assert sql(database, persistence) == [["u"]]


def test_a_broker_that_stops_writes_the_heartbeats_that_it_has_accepted(database, connect):
    broker, client = connect(database)
    member = ClassicMember(client, "g", "t").rejoin()
    written = "pgcursus_heartbeats_written_total"
    wait_until(lambda: member.heartbeat() == 0 and broker.metric(written) > 1, what="heartbeats that wait for a batch")
    [[before]] = sql(database, "SELECT clock_timestamp()")
    assert member.heartbeat() == 0
    client.close()
    broker.stop()
    wait_until(
        lambda: sql(
            database,
            f"SELECT 1 FROM pgcursus_internal.member_heartbeats WHERE heartbeat_at > '{before}'::timestamptz - interval '1 ms'",
        )
    )


def test_a_dormant_task_sleeps_in_a_busy_broker_until_a_session_listens(database, connect):
    broker, client = connect(database, sql_listen_interval_ms=10)
    steps = 'pgcursus_housekeeping_steps_total{task="sql_listeners"}'

    def is_asleep():
        before = broker.metric(steps)
        for offset in range(REPEATS):
            commit(client, offset)
            time.sleep(0.002)
        return broker.metric(steps) == before

    wait_until(is_asleep, what="the dormancy")
    with psycopg.connect(database, autocommit=True) as listener:
        listener.execute("SELECT pgcursus.listen('t')")
        assert not is_asleep()

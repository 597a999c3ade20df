"""The sessions of group members: offset commits renew them, and a step of PostgreSQL's clock does not affect them."""

import contextlib

import pytest

import kafka_wire
import share_consumer
import streams_member
from crs2_consumer import member_of
from group_member import ClassicMember, Member, set_generous_timeouts
from harness import SLOWNESS, sql, wait_until

pytestmark = pytest.mark.slow

YEAR = 365 * 86400
GROUPS = ["classic", "consumer", "crs2", "share", "streams"]


def internal(dsn, statement):
    return sql(dsn, f"SET search_path = pgcursus_internal; {statement}")


def groups_with_members(dsn):
    return [
        name
        for [name] in internal(dsn, "SELECT name FROM group_definitions JOIN group_members USING (group_id) ORDER BY 1")
    ]


def connect(broker):
    return contextlib.closing(kafka_wire.Client(broker.listen))


def test_every_commit_renews_a_classic_session_on_any_broker(start_broker, database):
    coordinator, other = start_broker(database), start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    last_heartbeat = "SELECT last_heartbeat_time(m) FROM group_members m"
    with connect(coordinator) as first, connect(other) as second:
        member = ClassicMember(first, "g", "t").rejoin()
        for member.client in first, second:
            for repeat in range(5):  # the broker skips the last ones
                before = internal(database, last_heartbeat)
                assert member.commit("t", 0) == 0
                wait_until(lambda: internal(database, last_heartbeat) != before, what=f"the renewal by commit {repeat}")


@pytest.fixture
def server(make_cluster):
    return make_cluster(movable_clock=True)


@pytest.fixture
def dsn(server, start_broker):
    """A database with a broker, and a silent member in each of GROUPS. The broker has been connected for a year."""
    dsn = server.create_database()
    broker = start_broker(dsn, consumer_heartbeat_check_ms=200)
    server.clock.advance(YEAR)
    sql(dsn, "SELECT pgcursus.create_topic('t', 1)")
    wait_for_clock_check(dsn)
    with connect(broker) as kafka, broker.client() as crs2:
        for group in "consumer", "share", "streams":
            set_generous_timeouts(kafka, group)
        ClassicMember(kafka, "classic", "t").rejoin().heartbeat()
        Member(kafka, "consumer", "m", ["t"]).heartbeat()
        member_of(crs2, "crs2", "t")
        share_consumer.Member(broker, "share", "t").heartbeat().connection.close()
        streams_member.Member(kafka, "streams", [dict(subtopology_id="0", source_topics=["t"])]).heartbeat()
    assert groups_with_members(dsn) == GROUPS
    return dsn


def wait_for_clock_check(dsn):
    [[now]] = sql(dsn, "SELECT clock_timestamp()")
    is_checked = f"SELECT last_clock_check() BETWEEN '{now}' AND clock_timestamp()"
    wait_until(lambda: internal(dsn, is_checked) == [["t"]], 20 * SLOWNESS, what="a check of the clock")


def assert_that_all_expire_in_time(dsn):
    """Instead of waiting for the timeouts, which are an hour at most, this moves the stored times back by them."""
    internal(
        dsn,
        """UPDATE group_members SET last_heartbeat = last_heartbeat - interval '2 hours';
           UPDATE member_heartbeats SET heartbeat_at = heartbeat_at - interval '2 hours'""",
    )
    wait_until(lambda: internal(dsn, "SELECT expire_group_members(3600000)") and not groups_with_members(dsn))


def test_a_step_forward_ends_no_session_and_no_rebalance(server, dsn):
    internal(
        dsn,
        """UPDATE group_definitions SET phase = 'joining', phase_deadline = now() + '1 hour' WHERE name = 'classic';
           UPDATE group_members SET rebalancing_since = now() WHERE member_id = 'm'""",
    )
    server.clock.advance(YEAR)
    for _ in "before the leader has noticed", "afterwards":
        internal(dsn, "SELECT expire_group_members(3600000); SELECT lock_group('classic')")
        assert groups_with_members(dsn) == GROUPS
        wait_for_clock_check(dsn)
    assert_that_all_expire_in_time(dsn)


def test_a_step_back_keeps_no_dead_member(server, dsn):
    server.clock.advance(-YEAR / 2)
    wait_for_clock_check(dsn)
    assert groups_with_members(dsn) == GROUPS
    assert_that_all_expire_in_time(dsn)


def test_a_step_back_to_before_the_leader_connected_does_not_suspend_expiry(server, start_broker):
    dsn = server.create_database()
    broker = start_broker(dsn, consumer_session_timeout_ms=1000)
    sql(dsn, "SELECT pgcursus.create_topic('t', 1)")
    with broker.client() as client:
        member_of(client, "g", "t")
    server.clock.advance(-YEAR)
    wait_until(lambda: not groups_with_members(dsn), 20 * SLOWNESS, what="the expiry")

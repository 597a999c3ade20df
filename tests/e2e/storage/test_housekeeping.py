"""The housekeeping leader: election, takeover and removal of deleted logs."""


import pytest

import harness
from harness import metric_of, sql, wait_until

pytestmark = pytest.mark.gate


def removal_metric(broker, name):
    """Returns a housekeeping metric of the task that removes deleted logs, or 0 if it is not exported."""
    return metric_of(broker, f'pgcursus_housekeeping_{name}{{task="removed_logs"}}') or 0


def is_housekeeping_leader(broker):
    return metric_of(broker, "pgcursus_housekeeping_active") == 1


@pytest.fixture
def brokers(database, start_broker):
    return [start_broker(database, removal_check_interval_ms=100) for _ in range(2)]


def leader_of(brokers):
    """Returns the housekeeping leader and a list of the other brokers."""

    def only_leader():
        leaders = list(filter(is_housekeeping_leader, brokers))
        return len(leaders) == 1 and leaders[0]

    leader = wait_until(only_leader, every=0.1, what="exactly one housekeeping leader")
    return leader, [b for b in brokers if b is not leader]


def leave_a_removed_log(broker, records=50):
    """Creates a log with records, marks it as removed and returns its id."""
    with broker.client() as client:
        client.call("CREATE", topic="gone", partitions=2)
        for number in range(records):
            client.publish("gone", b"x" * 1000, number % 2)
    return sql(
        broker.dsn,
        """
        BEGIN;
        INSERT INTO pgcursus_internal.removed_logs (log_id, partition_count)
          SELECT log_id, partition_count FROM pgcursus_internal.topic_definitions WHERE name = 'gone' RETURNING log_id;
        DELETE FROM pgcursus_internal.topic_definitions WHERE name = 'gone';
        COMMIT;""",
    )[0][0]


def rows_of_log(dsn, log):
    return int(
        sql(
            dsn,
            f"""SELECT (SELECT count(*) FROM pgcursus_internal.record_batches WHERE log_id = {log})
                                 + (SELECT count(*) FROM pgcursus_internal.partition_states WHERE log_id = {log})
                                 + (SELECT count(*) FROM pgcursus_internal.removed_logs)""",
        )[0][0]
    )


def wait_until_removed(dsn, log):
    wait_until(lambda: rows_of_log(dsn, log) == 0, 15 * harness.SLOWNESS, every=0.1, what="removal of the log")


def test_only_the_housekeeping_leader_removes_a_deleted_log(brokers):
    leader, (other,) = leader_of(brokers)
    log = leave_a_removed_log(other)
    wait_until_removed(leader.dsn, log)
    wait_until(lambda: removal_metric(leader, "rows_total") >= 52, what="the count of removed rows")
    wait_until(lambda: removal_metric(leader, "steps_total") >= 2, what="another step")
    assert removal_metric(leader, "step_seconds_sum") > 0
    assert not [e for e in leader.events() if e["message"] == "a housekeeping step failed"]
    assert removal_metric(other, "steps_total") == 0


@pytest.mark.parametrize("way", ["kill", pytest.param("stop", marks=pytest.mark.slow)])
def test_another_broker_takes_over_when_the_leader_exits(brokers, way):
    leader, (other,) = leader_of(brokers)
    getattr(leader, way)()
    log = leave_a_removed_log(other)
    wait_until(lambda: is_housekeeping_leader(other), every=0.1, what="the takeover")
    wait_until_removed(other.dsn, log)


@pytest.mark.slow
def test_a_lost_housekeeping_connection_is_replaced(brokers):
    leader, _ = leader_of(brokers)
    sql(
        leader.dsn,
        "SELECT pg_terminate_backend(pid) FROM pg_locks"
        " WHERE locktype = 'advisory' AND (classid, objid, objsubid) = (1885823843, 2, 2)"
        " AND database = (SELECT oid FROM pg_database WHERE datname = current_database())",
    )
    wait_until(
        lambda: any("lost the housekeeping connection" in e["message"] for e in leader.events()), what="the loss"
    )
    leader, (other,) = leader_of(brokers)
    wait_until_removed(leader.dsn, leave_a_removed_log(other))
    with leader.client() as client:
        client.call("LIST")


@pytest.mark.slow
def test_a_failed_step_is_counted_logged_and_retried(brokers):
    leader, (other,) = leader_of(brokers)
    with other.client() as client:
        client.call("CREATE", topic="alive", partitions=1)
    sql(
        leader.dsn,
        "INSERT INTO pgcursus_internal.removed_logs (log_id, partition_count)"
        " SELECT log_id, 1 FROM pgcursus_internal.topic_definitions WHERE name = 'alive'",
    )
    wait_until(lambda: removal_metric(leader, "errors_total") >= 2, 10 * harness.SLOWNESS)
    assert any(e["message"] == "a housekeeping step failed" and e["task"] == "removed_logs" for e in leader.events())
    with other.client() as client:
        client.publish("alive", b"still here")
    sql(leader.dsn, "DELETE FROM pgcursus_internal.topic_definitions WHERE name = 'alive'")
    wait_until(
        lambda: sql(leader.dsn, "SELECT count(*) FROM pgcursus_internal.record_batches") == [["0"]],
        10 * harness.SLOWNESS,
        what="the successful retry",
    )

"""The housekeeping leader: election, takeover and removal of deleted logs."""

import re
import urllib.request

import pytest

import harness
from harness import sql, wait_until


def metric(broker, name, task=None):
    """Returns the value of a metric, or None if it is not exported."""
    with urllib.request.urlopen(f"http://{broker.http}/metrics", timeout=60) as response:
        text = response.read().decode()
    label = re.escape('{task="%s"}' % task) if task else ""
    found = re.search(rf"^{name}{label} (\S+)$", text, re.MULTILINE)
    return float(found.group(1)) if found else None


def is_housekeeping_leader(broker):
    return metric(broker, "pgcursus_housekeeping_active") == 1


@pytest.fixture
def brokers(database, start_broker):
    return [start_broker(database, removal_check_interval_ms=100) for _ in range(2)]


def leader_of(brokers):
    """Returns the housekeeping leader and a list of the other brokers."""
    wait_until(
        lambda: sum(map(is_housekeeping_leader, brokers)) == 1,
        10 * harness.SLOWNESS,
        what="exactly one housekeeping leader",
    )
    leader = next(b for b in brokers if is_housekeeping_leader(b))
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
    assert metric(leader, "pgcursus_housekeeping_rows_total", "removed_logs") >= 52
    assert metric(leader, "pgcursus_housekeeping_steps_total", "removed_logs") >= 2
    assert metric(leader, "pgcursus_housekeeping_step_seconds_sum", "removed_logs") > 0
    assert not [e for e in leader.events() if e["message"] == "a housekeeping step failed"]
    assert metric(other, "pgcursus_housekeeping_steps_total", "removed_logs") in (0, None)


def test_another_broker_takes_over_from_a_killed_leader(brokers):
    leader, (other,) = leader_of(brokers)
    leader.kill()
    log = leave_a_removed_log(other)
    wait_until(lambda: is_housekeeping_leader(other), 5 * harness.SLOWNESS, what="the takeover")
    wait_until_removed(other.dsn, log)


def test_another_broker_takes_over_from_a_stopped_leader(brokers):
    leader, (other,) = leader_of(brokers)
    leader.stop()
    wait_until(lambda: is_housekeeping_leader(other), 5 * harness.SLOWNESS, what="the takeover")


def test_a_lost_housekeeping_connection_is_replaced(brokers):
    leader, _ = leader_of(brokers)
    sql(
        leader.dsn,
        "SELECT pg_terminate_backend(pid) FROM pg_locks"
        " WHERE locktype = 'advisory' AND (classid, objid, objsubid) = (1885823843, 2, 2)",
    )
    wait_until(
        lambda: any("lost the housekeeping connection" in e["message"] for e in leader.events()), what="the loss"
    )
    leader, (other,) = leader_of(brokers)
    wait_until_removed(leader.dsn, leave_a_removed_log(other))
    with leader.client() as client:
        client.call("LIST")


def test_a_failed_step_is_counted_logged_and_retried(brokers):
    leader, (other,) = leader_of(brokers)
    with other.client() as client:
        client.call("CREATE", topic="alive", partitions=1)
    sql(
        leader.dsn,
        "INSERT INTO pgcursus_internal.removed_logs (log_id, partition_count)"
        " SELECT log_id, 1 FROM pgcursus_internal.topic_definitions WHERE name = 'alive'",
    )
    wait_until(
        lambda: (metric(leader, "pgcursus_housekeeping_errors_total", "removed_logs") or 0) >= 2, 10 * harness.SLOWNESS
    )
    assert any(e["message"] == "a housekeeping step failed" and e["task"] == "removed_logs" for e in leader.events())
    with other.client() as client:
        client.publish("alive", b"still here")
    sql(leader.dsn, "DELETE FROM pgcursus_internal.topic_definitions WHERE name = 'alive'")
    wait_until(
        lambda: sql(leader.dsn, "SELECT count(*) FROM pgcursus_internal.record_batches") == [["0"]],
        10 * harness.SLOWNESS,
        what="the successful retry",
    )

"""A compaction backlog in a broker and in maintain(). tests/sql/retention/compaction_backlog.sql tests what it counts."""

import datetime
import json

import psycopg
import pytest

import cli_command
from harness import SLOWNESS, SqlSession, metric_of, sql, wait_until

pytestmark = pytest.mark.gate

BACKLOG = 'pgcursus_compaction_backlog_bytes{topic="changes"}'
MIB = 1024 * 1024

# A step that always reports a large backlog.
ALWAYS_BEHIND = """
    CREATE OR REPLACE FUNCTION pgcursus_internal.compact_logs(
      _dirty_ratio double precision, _segment_bytes bigint, _roll_ms bigint, _review_ms bigint DEFAULT 300000,
      OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint, OUT is_behind boolean)
    LANGUAGE sql AS 'SELECT 0::bigint, true, 0::bigint, 0::bigint, true FROM pg_sleep(0.01)'"""


def fill(dsn, records):
    """Each record has 1 MiB with its key, and fills a segment."""
    configs = json.dumps({"cleanup.policy": "compact", "segment.bytes": MIB})
    sql(dsn, f"SELECT pgcursus.create_topic('changes', 1, '{configs}')")
    sql(dsn, f"SELECT pgcursus.publish_now('changes', 'k', repeat('x', {MIB - 1})) FROM generate_series(1, {records})")


def wait_for_backlog(broker, size):
    wait_until(lambda: metric_of(broker, BACKLOG) == size, 30 * SLOWNESS, every=0.2, what=f"a backlog of {size}")


def steps(broker, task):
    return metric_of(broker, f'pgcursus_housekeeping_steps_total{{task="{task}"}}') or 0


@pytest.mark.slow
def test_the_metric_and_the_doctor_show_the_backlog_while_compaction_is_stopped(database, start_broker):
    fill(database, 11)
    with SqlSession(database) as blocker:
        blocker.run("BEGIN; SELECT FROM pgcursus_internal.housekeeping_progress WHERE task = 'compaction' FOR UPDATE")
        broker = start_broker(database, log_compaction_check_interval_ms=100)
        wait_for_backlog(broker, 10 * MIB)
        assert "compaction_backlog" not in cli_command.run(broker, "doctor", "--json")[1]

        wait_until(lambda: sql(database, "SELECT count(*) FROM pgcursus_internal.log_segments") == [["10"]])
        sql(database, "UPDATE pgcursus_internal.log_segments SET byte_count = byte_count * 100")
        assert "1000 MB of topic changes are due for compaction" in cli_command.run(broker, "doctor", "--json")[1]
        sql(database, "UPDATE pgcursus_internal.log_segments SET byte_count = byte_count / 100")
    wait_for_backlog(broker, 0)


def test_other_tasks_run_while_compaction_is_behind(database, start_broker):
    broker = start_broker(database, log_compaction_check_interval_ms=100, offset_trim_interval_ms=100)
    sql(database, ALWAYS_BEHIND)
    for task in "compaction", "superseded_offsets":
        target = steps(broker, task) + 10
        wait_until(lambda: steps(broker, task) >= target, every=0.1, what=f"steps of {task}")


def test_maintain_does_not_pause_while_compaction_is_behind_and_runs_the_other_tasks(database):
    sql(database, ALWAYS_BEHIND)
    due_times = "SELECT name, due_at FROM pgcursus_internal.stand_in_tasks"
    with psycopg.connect(database, autocommit=True) as session:
        session.execute("SELECT pgcursus.maintain('one')")
        runs = {"compaction": 0, "superseded_offsets": 0}

        def call():
            before = set(session.execute(due_times))
            [wait] = session.execute("SELECT wait FROM pgcursus.maintain('one')").fetchone()
            for task, _ in set(session.execute(due_times)) - before:
                runs[task] = runs.get(task, 0) + 1
                assert task != "compaction" or wait == datetime.timedelta(0)

        wait_until(lambda: call() or runs["compaction"] >= 5, what="steps of compaction")
        runs["superseded_offsets"] = 0
        session.execute(
            "UPDATE pgcursus_internal.stand_in_tasks SET due_at = now(), idle_due_at = now()"
            " WHERE name = 'superseded_offsets'"
        )
        wait_until(lambda: call() or runs["superseded_offsets"] > 0, what="a step of another task")

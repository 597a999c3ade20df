"""The worker of the Python library while no broker is running. tests/e2e/sql/test_maintain.py tests its SQL."""

import datetime
import os
import re
import signal
import subprocess
import sys

import pytest
from worker_app import stop

from deployment import PgBouncer
from harness import DUE_TIMES_CHANGED, SLOWNESS, wait_until

pytestmark = pytest.mark.slow

RELAYS = "this worker relays jobs"


@pytest.fixture
def app(make_app, database):
    return make_app(database)


@pytest.fixture
def granted(app):
    app.db.execute("GRANT EXECUTE ON FUNCTION pgcursus.maintain TO worker")


def test_published_delayed_and_recurring_jobs_run_and_failed_ones_become_dead_letters(app, granted):
    app.touch("recurring")
    subprocess.run([sys.executable, "-m", "pgcursus", "setup", "worker_tasks"], cwd=app.directory, env=app.environment)
    app.db.execute("UPDATE pgcursus_internal.schedule_definitions SET (next_run_at, due_at) = (now(), now())")
    app.db.execute(DUE_TIMES_CHANGED)
    app.start("--poll-interval=3600")
    wait_until(lambda: ("recurring", 1) in app.started())
    app.wait_for(app.enqueue("note", name="published"), "completed")
    later = (
        """SELECT pgcursus.publish(%s, payload => '{"name": "a"}', event_type => 'note', deliver_at => now() + '1 s')"""
    )
    app.wait_for(app.value(later, app.queue), "completed")
    app.enqueue("fail", how="permanent")
    wait_until(lambda: app.value("SELECT count(dead_letter_offset) FROM pgcursus.dead_letters"))


def test_a_worker_that_does_not_poll_is_woken_by_a_free_slot(app, granted):
    app.value("SELECT pgcursus.configure_queue(%s, max_running => 1)", app.queue)
    app.value("SELECT pgcursus.publish_now(%s, payload => 'x'::text)", app.queue)
    receipt = app.value("SELECT receipt FROM pgcursus.take(%s, %s, lease => '1 hour')", app.queue, app.queue)
    job = app.enqueue("note", name="limited")
    app.start("--poll-interval=3600")
    app.wait_for_relay()
    app.value("SELECT pg_sleep(2)")  # for the notifications about the new job
    assert app.status(job) == "waiting"
    app.value("SELECT pgcursus.acknowledge(%s)", receipt)
    app.wait_for(job, "completed")


def test_a_worker_waits_while_its_sessions_are_read_only(app, granted):
    app.db.execute(f"ALTER ROLE worker IN DATABASE {app.db.info.dbname} SET default_transaction_read_only = on")
    job = app.enqueue("note", name="published")
    app.start()
    app.wait_for_log("in a read-only transaction")
    app.db.execute(f"ALTER ROLE worker IN DATABASE {app.db.info.dbname} RESET default_transaction_read_only")
    app.wait_for(job, "completed")


def test_setup_names_the_schedule_of_a_queue_that_the_code_no_longer_declares(app):
    app.value("SELECT pgcursus.schedule('python:old:old:digest', %s, '@daily')", app.queue)
    command = [sys.executable, "-m", "pgcursus", "setup", "worker_tasks"]
    done = subprocess.run(command, cwd=app.directory, env=app.environment, capture_output=True, text=True)
    assert 'kept schedule "python:old:old:digest"' in done.stderr


def test_setup_says_that_it_waits_for_another_migration(app):
    app.value("SELECT pg_advisory_lock(1885823843, 1)")
    command = [sys.executable, "-m", "pgcursus", "setup", "worker_tasks"]
    with open(app.directory / "log", "a") as log:
        app.workers.append(subprocess.Popen(command, cwd=app.directory, env=app.environment, stderr=log))
    app.wait_for_log("waiting for another session to finish migrating")
    app.value("SELECT pg_advisory_unlock(1885823843, 1)")
    assert app.workers[0].wait() == 0


def test_a_worker_without_the_grant_says_why_jobs_are_waiting(app):
    job = app.enqueue("note", name="a")
    app.start()
    app.wait_for_log("no broker is running")
    assert app.status(job) == "waiting"
    app.db.execute(re.search('"(GRANT .*)"', app.log())[1])
    app.wait_for(job, "completed")


def test_a_worker_exits_if_nothing_relays_its_jobs(app):
    assert app.start(f"--stall-timeout={SLOWNESS}").wait(10 * SLOWNESS) == 1
    assert "without progress: new jobs are waiting" in app.log()


def test_a_worker_exits_if_only_its_relay_gets_no_answer(app, granted):
    worker = app.start(f"--stall-timeout={SLOWNESS}")
    app.wait_for_log(RELAYS)
    [pid] = wait_until(lambda: list(filter(None, app.sessions("CASE WHEN query ~ 'maintain' THEN pid END"))))
    os.kill(pid, signal.SIGSTOP)
    try:
        assert worker.wait(10 * SLOWNESS) == 1
    finally:
        os.kill(pid, signal.SIGCONT)


def test_a_worker_warns_of_what_setup_has_not_stored_also_later_and_behind_a_pooler(app, scratch):
    app.touch("recurring")
    app.touch("check-often")
    with PgBouncer(app.dsn, scratch, "transaction", pool_size=2) as pooler:
        app.start(f"--database={pooler.dsn}")
        app.wait_for_log('is declared, but not stored: run "python -m pgcursus setup"')
        app.value("SELECT pgcursus.configure_queue(%s, paused => true)", app.queue)
        app.wait_for_log("it is paused")
    assert app.log().count("is declared, but not stored") == 1


def test_until_empty_runs_what_is_available_and_exits(app, granted):
    def publish_at(time):
        statement = "SELECT pgcursus.publish(%s, payload => %s::text, event_type => 'note', deliver_at => now() + %s)"
        return app.value(statement, app.queue, '{"name": "a"}', time)

    completed = [app.enqueue("note", name="a") for _ in range(30)]
    completed.append(publish_at(datetime.timedelta(milliseconds=10)))
    scheduled = publish_at(datetime.timedelta(days=1))
    retrying = app.enqueue("fail", how="later")
    dead = app.enqueue("fail", how="permanent")
    app.enqueue("note", ".urgent", name="urgent")
    for _ in range(2):
        assert app.start("--until-empty", "--poll-interval=3600").wait(20 * SLOWNESS) == 0
        assert {app.status(job) for job in completed} == {"completed"} and ("urgent", 1) in app.started()
        assert [app.status(job) for job in (scheduled, retrying, dead)] == ["scheduled", "retrying", "dead"]


def test_until_empty_leaves_a_job_that_waits_behind_the_backoff_of_its_key(app, granted):
    app.value("SELECT pgcursus.configure_queue(%s, ordered => true)", app.queue)
    statement = "SELECT pgcursus.publish(%s, %s::text, payload => %s::text, event_type => %s)"
    jobs = [
        app.value(statement, app.queue, "a", '{"how": "later"}', "fail"),
        app.value(statement, app.queue, "a", '{"name": "a"}', "note"),
        app.value(statement, app.queue, "b", '{"name": "b"}', "note"),
    ]
    assert app.start("--until-empty").wait(20 * SLOWNESS) == 0
    assert [app.status(job) for job in jobs] == ["retrying", "waiting", "completed"]


def test_until_empty_does_not_take_jobs_that_nothing_relays_for_an_empty_queue(app):
    app.enqueue("note", name="a")
    assert app.start("--until-empty", f"--stall-timeout={SLOWNESS}").wait(10 * SLOWNESS) == 1


def test_a_broker_takes_over_and_the_worker_continues_after_it(app, granted, start_broker):
    app.start()
    app.wait_for_log(RELAYS)
    broker = start_broker(app.dsn)
    app.wait_for_log("a broker relays jobs")
    app.wait_for(app.enqueue("note", name="a"), "completed")
    broker.stop()
    app.wait_for(app.enqueue("note", name="b"), "completed")
    assert app.log().count(RELAYS) == 2


@pytest.mark.parametrize("is_killed", [False, True])
def test_one_worker_relays_and_another_replaces_it(app, granted, is_killed):
    first = app.start()
    app.wait_for_log(RELAYS)
    app.start()
    wait_until(lambda: len(app.sessions()) == 4)
    app.wait_for(app.enqueue("note", name="a"), "completed")
    assert app.log().count(RELAYS) == 1
    first.kill() if is_killed else stop(first)
    app.wait_for(app.enqueue("note", name="b"), "completed")


def test_a_worker_relays_through_a_transaction_pool(app, scratch):
    with PgBouncer(app.dsn, scratch, "transaction", pool_size=2) as pooler:
        app.start(f"--database={pooler.dsn}")
        for name in "abc":
            app.wait_for(app.enqueue("note", name=name), "completed")

"""The attempts and results that the Python worker leaves in a queue's history."""

import pytest
from worker_app import SHORT_LEASE, stop

from harness import SLOWNESS, wait_until

pytestmark = pytest.mark.slow


@pytest.fixture
def app(app):
    set_history(app, "7 days")
    return app


def set_history(app, history):
    app.value("SELECT pgcursus.configure_queue(%s, history => %s::interval)", app.queue, history)


def start(app, *options):
    return app.start(*options, module="result_tasks")


def attempts(app, job):
    """The number, the outcome and the first line of the error."""
    statement = """SELECT attempt, outcome, split_part(error, E'\\n', 1) FROM pgcursus.job_attempts
                    WHERE "group" = %s AND id = %s ORDER BY ended_at"""
    return app.db.execute(statement, [app.queue, job]).fetchall()


def run_together(app, *jobs):
    """The coroutines return in the same moment, so they usually share an acknowledgement."""
    ids = [app.enqueue(task, name=name) for task, name in jobs]
    worker = start(app, f"--concurrency={len(jobs)}")
    wait_until(lambda: len(app.started()) == len(jobs))
    app.touch("continue")
    wait_until(lambda: all(app.status(id) in ("completed", "dead") for id in ids))
    stop(worker)
    assert len(app.started()) == len(jobs)
    return ids


# ---- results -------------------------------------------------------------------------------------


def test_each_job_of_a_batch_gets_its_own_result(app):
    giving = [("give_async", name) for name in ("small", "none", "largest")]
    jobs = run_together(app, *giving, ("discard_async", "set"), ("give", "small"))
    largest = '"' + "é" * (2**19 - 1) + '"'
    assert [app.status(job, "result::text") for job in jobs] == ['{"total": 7}', "null", largest, None, '{"total": 7}']
    assert [attempts(app, job) for job in jobs] == [[(1, "completed", None)]] * len(jobs)


def test_a_result_that_cannot_be_stored_fails_only_its_own_job_and_only_once(app):
    good, not_json, too_large = run_together(app, *[("give_async", name) for name in ("small", "set", "expanding")])
    assert app.status(good, "result") == {"total": 7}
    for job, reason in (not_json, "not JSON serializable"), (too_large, "the limit is 1048576"):
        [(attempt, outcome, error)] = attempts(app, job)
        assert (app.status(job), attempt, outcome) == ("dead", 1, "failed")
        assert "could not store the result" in error and reason in error


def test_a_result_fails_its_job_once_if_the_queue_has_lost_its_history(app):
    set_history(app, "0")
    storing, other = run_together(app, ("give_async", "small"), ("discard_async", "small"))
    assert (app.status(storing), app.status(other)) == ("dead", "completed")
    assert "has no history" in app.status(storing, "error")
    assert 'task "give" has store_result, but the queue has no history' in app.log()


def test_a_result_fails_its_job_once_far_above_the_storage_limit(make_app, database):
    app = make_app(database)
    app.environment["DATABASE_URL"] = database  # a role that may stand in for the broker
    set_history(app, "7 days")
    job = app.enqueue("give", name="small")
    start(app)
    wait_until(app.started)
    app.value("""SELECT pgcursus_internal.store_broker_limits('b', '{"max_storage_bytes": 1}')""")
    app.value("SELECT setval('pgcursus_internal.storage_over_limit', 1000000)")
    app.touch("continue")
    app.wait_for(job, "dead")
    assert "could not store the result: storage limit exceeded" in app.status(job, "error")
    assert app.started() == [("small", 1)]


def test_a_task_commits_its_result_with_its_writes_or_neither(app):
    refused, stored = app.enqueue("store", name="expanding"), app.enqueue("store", name="small")
    start(app)
    app.wait_for(stored, "completed")
    app.wait_for(refused, "dead")
    assert app.status(stored, "result") == {"total": 7} and "could not store the result" in app.status(refused, "error")
    assert app.results() == [1] and len(app.started()) == 2


# ---- each attempt appears once -------------------------------------------------------------------


@pytest.mark.parametrize(
    "task, arguments, error",
    [
        ("block_briefly", {"name": "slow"}, "timed out after 0.2 s"),
        ("fail", {"how": "crash"}, "the process ended with exit code -9"),
        ("fail", {"how": "error"}, "ConnectionError: mail server is down"),
    ],
    ids=["timeout", "crash", "exception"],
)
def test_a_failed_attempt_appears_once(app, task, arguments, error):
    job = app.enqueue(task, **arguments)
    worker = start(app)
    app.wait_for(job, "dead")
    stop(worker)
    assert attempts(app, job) == [(1, "failed", error), (2, "failed", error)]


def test_the_expired_lease_of_a_killed_worker_appears_once(app):
    job = app.enqueue("block", name="blocked")
    first = start(app, SHORT_LEASE)
    wait_until(app.started)
    first.kill()
    first.wait(10 * SLOWNESS)
    wait_until(lambda: app.status(job) == "retrying", what="the end of the lease")
    last = app.status(job, "attempts")  # on a stalled machine, the short lease has ended earlier attempts too
    app.touch("continue")
    second = start(app)
    app.wait_for(job, "completed")
    stop(second)
    history = attempts(app, job)
    assert [attempt for attempt, _, _ in history] == list(range(1, last + 2))
    assert history[-1] == (last + 1, "completed", None)
    if "lease was lost" not in app.log():
        assert history[-2] == (last, "expired", "lease expired")


def test_a_cancellation_appears_once_after_the_failed_attempt(app):
    job = app.enqueue("fail", how="later")
    worker = start(app)
    app.wait_for(job, "retrying")
    for _ in range(2):
        assert app.value("SELECT pgcursus.cancel_job(%s, %s, %s)", app.queue, app.queue, job)
    stop(worker)
    assert [row[:2] for row in attempts(app, job)] == [(1, "failed"), (2, "cancelled")]


def test_a_job_that_the_shutdown_interrupts_has_no_attempt(app):
    job = app.enqueue("block", name="blocked")
    worker = start(app, "--shutdown-timeout=0.1")
    wait_until(app.started)
    stop(worker)
    assert (app.status(job), attempts(app, job)) == ("waiting", [])


# ---- the limit per key ---------------------------------------------------------------------------


def test_until_empty_does_not_wait_for_a_key_whose_limit_another_worker_uses(app):
    app.value("SELECT pgcursus.configure_queue(%s, max_running_per_key => 1)", app.queue)
    statement = """SELECT pgcursus.publish(%s, %s::text, payload => '{"name": "a"}', event_type => 'block')"""
    jobs = [app.value(statement, app.queue, key) for key in "aab"]
    app.wait_for_relay()
    taken = app.value("SELECT id FROM pgcursus.take(%s, %s, 1, '1 hour')", app.queue, app.queue)
    app.touch("continue")
    assert taken == jobs[0] and start(app, "--until-empty").wait(10 * SLOWNESS) == 0
    assert [app.status(job) for job in jobs] == ["running", "waiting", "completed"]


def test_a_worker_passes_the_jobs_of_a_key_at_its_limit_and_needs_no_poll_for_them(app):
    app.value("SELECT pgcursus.configure_queue(%s, max_running_per_key => 2)", app.queue)
    statement = "SELECT pgcursus.publish(%s, %s::text, payload => %s::text, event_type => 'block')"
    jobs = [app.value(statement, app.queue, key, f'{{"name": "{key}"}}') for key in "aaaaab"]
    app.wait_for_relay()
    start(app, "--concurrency=4", "--poll-interval=3600")
    wait_until(lambda: len(app.started()) == 3)
    assert [app.status(job) for job in jobs] == ["running"] * 2 + ["waiting"] * 3 + ["running"]
    app.touch("continue")
    for job in jobs:
        app.wait_for(job, "completed")

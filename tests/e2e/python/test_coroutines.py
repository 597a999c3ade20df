"""Coroutine tasks in the worker of the Python library."""

import pytest
from worker_app import is_running, stop

from harness import SLOWNESS, wait_until

pytestmark = pytest.mark.slow


def test_a_coroutine_needs_no_payload_and_can_acknowledge(app):
    app.start()
    app.wait_for(app.publish("store_async", None), "completed")
    assert app.results() == [1]


def test_many_coroutines_share_one_process_and_keep_their_leases(app):
    jobs = [app.enqueue("wait", name=str(number)) for number in range(101)]
    app.start("--concurrency=100", f"--lease={SLOWNESS}")
    wait_until(lambda: len(app.started()) == 100)
    app.value("SELECT pg_sleep_until(%s + interval '0.5 s')", app.status(jobs[99], "until"))
    assert app.status(jobs[100]) == "waiting"
    app.touch("continue")
    for job in jobs:
        app.wait_for(job, "completed")
    assert sorted(app.started()) == sorted((str(number), 1) for number in range(101)) and len(set(app.pids())) == 1


def test_a_function_does_not_block_the_coroutines(app):
    app.start_blocked("block", "--concurrency=2")
    app.wait_for(app.enqueue("store_async"), "completed")


@pytest.mark.parametrize("task", ["wait", "swallow_cancellation"])
def test_a_timeout_cancels_only_its_coroutine(app, task):
    _, other = app.start_blocked("wait", "--concurrency=2")
    job = app.enqueue(f"{task}_briefly", name="slow")
    wait_until(lambda: app.status(job, "error"))
    assert app.status(job, "error").startswith("timed out after 0.5 s")
    app.touch("continue")
    app.wait_for(other, "completed")
    assert app.started().count(("blocked", 1)) == 1 and is_running(app.pids()[0])


@pytest.mark.parametrize(
    "task", ["ignore_cancellation", "block_loop", "wait_in_thread", "wait_for_subprocess", "leave_task"]
)
def test_a_coroutine_that_does_not_end_is_killed_and_the_others_run_again(app, task):
    _, other = app.start_blocked("wait", "--concurrency=2")
    job = app.enqueue(f"{task}_briefly", name="stubborn")
    wait_until(lambda: not is_running(app.pids()[0]))
    app.touch("continue")
    app.wait_for(other, "completed")
    app.wait_for(job, "dead")
    assert app.status(job, "error").startswith("timed out after 0.5 s")
    assert f"in {task}\n" in app.status(job, "error")
    assert [attempt for name, attempt in app.started() if name == "blocked"] == [1, 2], "every start is counted"


@pytest.mark.parametrize("task, state", [("abandon_thread", "dead"), ("abandon_thread_and_postpone", "scheduled")])
def test_an_attempt_that_raises_lasts_until_its_thread_has_returned(app, task, state):
    _, job = app.start_blocked(task, "--concurrency=2")
    wait_until(lambda: "waiting for its calls in threads" in app.log() or app.status(job) == state)
    app.wait_for(app.enqueue("store_async"), "completed")
    assert app.status(job) == "running"
    app.touch("continue")
    app.wait_for(job, state)


def test_an_exception_keeps_its_meaning_in_a_task_group(app):
    app.start()
    app.wait_for(app.enqueue("postpone_in_group"), "scheduled")


def test_a_large_job_for_a_blocked_loop_does_not_block_the_worker(app):
    worker, _ = app.start_blocked("block_loop", "--concurrency=3", "--shutdown-timeout=0.1")
    app.wait_for(app.enqueue("wait", name="x" * 900000), "running")
    app.wait_for(app.enqueue("note", name="a"), "completed")
    stop(worker)


@pytest.mark.parametrize("how", ["error", "exit", "cancelled"])
def test_the_failure_of_a_coroutine_leaves_the_others_running(app, how):
    _, other = app.start_blocked("wait", "--concurrency=2")
    app.touch("fail")
    app.wait_for(app.enqueue("fail_async", how=how), "dead")
    assert app.status(other) == "running" and is_running(app.pids()[0])


def test_a_coroutine_that_crashes_its_process_dead_letters_no_other(app):
    app.value("SELECT pgcursus.configure_queue(%s, 1)", app.queue)
    _, other = app.start_blocked("wait", "--concurrency=2")
    app.touch("fail")
    job = app.enqueue("fail_async", how="crash")
    wait_until(lambda: not is_running(app.pids()[0]))
    app.touch("continue")
    app.wait_for(job, "dead")
    app.wait_for(other, "completed")
    assert "exit code -9" in app.status(job, "error")


def test_the_shutdown_cancels_a_coroutine_and_releases_its_job(app):
    worker, job = app.start_blocked("wait", "--shutdown-timeout=0.1")
    stop(worker)
    assert (app.status(job), app.status(job, "attempts")) == ("waiting", 0)
    assert ("cancelled", 1) in app.started() and "lifespan of" in app.log()

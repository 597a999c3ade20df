"""No job is stuck silently: every start is counted, only a job that ran is blamed, and every wait has a log line."""

import pathlib
import resource

import psycopg
import pytest
from worker_app import is_running, stop

from harness import SLOWNESS, wait_until

pytestmark = pytest.mark.slow


def attempts_of(app, name):
    return [attempt for started, attempt in app.started() if started == name]


# ---- a blocked event loop ------------------------------------------------------------------------


def test_a_job_that_a_blocked_loop_does_not_begin_runs_elsewhere_without_using_an_attempt(app):
    blocker = app.enqueue("block_loop_until", name="blocker", file="continue")
    victim = app.enqueue("nap", name="victim", file=".")
    app.wait_for_relay()
    app.start("--concurrency=3")
    app.wait_for(victim, "completed")
    app.touch("continue")
    app.wait_for(blocker, "completed")
    assert app.started() == [("blocker", 1), ("victim", 1)]
    assert "is released, because its process did not begin it" in app.log()


def test_a_blocked_loop_is_logged_with_its_line_and_gets_no_further_job(app):
    app.start_blocked("block_loop_until", "--concurrency=3", file="continue")
    app.wait_for_log("the event loop has been blocked")
    app.wait_for(app.enqueue("nap", name="a", file="."), "completed")
    assert "in block_loop_until\n    wait_for(file)" in app.log() and "is released" not in app.log()


@pytest.mark.parametrize("ending", ["the loop continues", "the process is killed"])
def test_a_timeout_in_a_blocked_loop_dead_letters_no_job(app, ending):
    app.start("--concurrency=2")
    victim = app.enqueue("nap", name="victim", file="wake")
    wait_until(app.started, every=0.01)
    blocker = app.enqueue("block_loop_until", name="blocker", file="continue")
    app.wait_for_log("timed out")
    if ending == "the process is killed":
        wait_until(lambda: not is_running(app.pids()[0]))
        app.wait_for_log("Its event loop was blocked here")
    app.touch("wake")
    app.touch("continue")
    for job in victim, blocker:
        app.wait_for(job, "completed")
    assert attempts_of(app, "blocker") in ([1], [1, 2])


# ---- extra attempts ------------------------------------------------------------------------------


def kill_worker_during(app, tasks):
    """Returns the jobs, which are named after their tasks, once their leases have expired."""
    jobs = [app.enqueue(task, name=task) for task in tasks]
    app.wait_for_relay()
    worker = app.start("--concurrency=4", f"--lease={SLOWNESS / 2}")
    wait_until(lambda: len(app.started()) == len(tasks))
    worker.kill()
    for job in jobs:
        app.wait_for(job, "retrying")
    return jobs


def test_a_job_waits_only_for_a_lease_to_run_alone(app):
    kill_worker_during(app, ["block", "block_once"])
    app.start("--concurrency=4", f"--lease={SLOWNESS / 2}")
    wait_until(lambda: attempts_of(app, "block") == [1, 2])
    app.wait_for(app.enqueue("note", name="a"), "completed")
    wait_until(lambda: attempts_of(app, "block_once") == [1, 2])
    assert "extra attempt 2) runs alone, after" in app.log() and "has waited for a lease to run alone" in app.log()


def test_a_long_job_runs_alone_only_for_a_lease_and_is_not_blamed_afterwards(app):
    [job] = kill_worker_during(app, ["block_once"])
    worker = app.start("--concurrency=4", f"--lease={SLOWNESS / 2}")
    wait_until(lambda: attempts_of(app, "block_once") == [1, 2])
    app.wait_for(app.enqueue("note", name="a"), "completed")
    assert "has run alone for a lease" in app.log()
    worker.kill()
    app.touch("continue")
    app.start("--concurrency=4")
    app.wait_for(job, "completed")


def test_an_attempt_that_loses_its_lease_is_counted(app):
    _, job = app.start_blocked("block_once", f"--lease={SLOWNESS / 2}", "--concurrency=2")
    with app.cut_off():
        wait_until(lambda: not is_running(app.pids()[0]))
    app.touch("continue")
    app.wait_for(job, "completed")
    assert app.started() == [("blocked", 1), ("blocked", 2)]


# ---- processes that cannot run a job -------------------------------------------------------------


def test_a_process_whose_lifespan_has_failed_gets_no_more_jobs(app):
    app.touch("failing-lifespan")  # it also starts a thread that keeps the process alive
    app.start("--concurrency=4")
    app.wait_for(app.enqueue("note", name="before"), "completed")
    app.touch("fail")
    app.wait_for_log("the token service is down")
    app.wait_for(app.enqueue("note_once", name="after"), "completed")
    wait_until(lambda: not is_running(app.pids()[0]))


def test_a_job_that_its_process_cannot_receive_becomes_a_dead_letter(app):
    app.touch("small-processes")
    large = app.enqueue("note", name="a" * 8_000_000)
    small = app.enqueue("note_once", name="small")
    app.start()
    app.wait_for(large, "dead")
    app.wait_for(small, "completed")
    assert app.status(large, "attempts") == 3 and "could not receive a job" in app.log()


def test_a_job_that_the_worker_cannot_hold_becomes_a_dead_letter(app):
    app.value("SELECT pgcursus.configure_queue(%s, 2)", app.queue)
    jobs = []

    def restart_with_little_memory():
        if not app.workers or app.workers[-1].poll() is not None:
            starts = app.log().count("worker started")
            worker = app.start(f"--lease={SLOWNESS / 2}")
            wait_until(lambda: app.log().count("worker started") > starts, every=0.005)
            limit = memory_of_a_worker + 10 * 2**20
            resource.prlimit(worker.pid, resource.RLIMIT_DATA, (limit, resource.RLIM_INFINITY))
        return [app.status(job) for job in jobs] == ["dead", "completed"]

    worker = app.start()
    app.wait_for(app.enqueue("note", name="first"), "completed")
    memory_of_a_worker = int(pathlib.Path(f"/proc/{worker.pid}/statm").read_text().split()[5]) * resource.getpagesize()
    stop(worker)
    jobs.append(app.enqueue("note", name="a" * 15_000_000))
    jobs.append(app.enqueue("note", name="small"))
    wait_until(restart_with_little_memory, 30 * SLOWNESS)
    assert app.status(jobs[0], "attempts") in (2, 3)  # 2 if it has killed the worker


def test_a_large_payload_is_whole_also_after_a_redrive(app):
    job = app.publish("fail", b" " * 2_000_000 + b'{"how": "permanent"}')
    app.start()
    app.wait_for(job, "dead")
    app.value("SELECT pgcursus.redrive(%s, %s)", app.queue, app.queue)
    wait_until(lambda: app.started() == [("permanent", 1)] * 2)


# ---- errors --------------------------------------------------------------------------------------


def test_an_error_shows_the_line_of_the_task_and_the_log_says_what_became_of_the_job(app):
    lines = {
        app.enqueue("hold_interpreter_lock_briefly", name="a"): 're.match("(a+)+$"',
        app.enqueue("wait_briefly", name="a"): 'await wait_for_async("continue")',
        app.enqueue("wait_briefly_in_decorator", name="a"): 'await wait_for_async("continue")',
        app.enqueue("swallow_cancellation_briefly", name="a"): "await asyncio.sleep(3600)",
        app.enqueue("block_loop_briefly", name="a"): "time.sleep(3600)",
        app.enqueue("block_loop_in_decorator", name="a"): "time.sleep(3600)",
        app.enqueue("abandon_thread_briefly", name="a"): "asyncio.to_thread(block, name)",
        app.enqueue("segfault"): "ctypes.string_at(0)",
        app.enqueue("fail", how="error"): "in fail\n",
    }
    app.start()
    for job, line in lines.items():
        app.wait_for(job, "dead")
        assert line in app.status(job, "error") and "pgcursus/_" not in app.status(job, "error")
        app.wait_for_log(f"queue retry {app.queue} {app.queue} {job}\n")
        assert line in app.log()
    assert "attempt 2 of 3) will be retried: ConnectionError: mail server is down" in app.log()
    assert "attempt 3 of 3) is dead: ConnectionError: mail server is down" in app.log()


# ---- the application's transactions --------------------------------------------------------------


def test_a_worker_says_that_an_open_transaction_may_hold_back_its_jobs(app):
    cancelled = app.enqueue("note", name="cancelled")
    held_back = app.enqueue("note", name="held")
    app.wait_for_relay()
    with psycopg.connect(app.dsn) as shell:
        shell.execute("SELECT pgcursus.cancel_job(%s, %s, %s)", [app.queue, app.queue, cancelled])
        app.start(f"--stall-timeout={4 * SLOWNESS}")
        app.wait_for_log("but delivers none")
        assert app.status(held_back) == "waiting"
    app.wait_for(held_back, "completed")
    assert app.started() == [("held", 1)]

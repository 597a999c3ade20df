"""The worker of the Python library, with a broker, Debian's psycopg and a role that may only read and write."""

import contextlib
import fcntl
import itertools
import os
import signal
import subprocess
import sys

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict
from worker_app import SHORT_LEASE, is_running, stop

from deployment import PgBouncer
from harness import ROOT, SLOWNESS, dsn_with, sql, wait_until

pytestmark = pytest.mark.slow


# ---- taking jobs ---------------------------------------------------------------------------------


@pytest.mark.parametrize("order", [["urgent", "main"], ["main", "urgent"]], ids=["declared", "option"])
def test_queues_are_served_in_priority_order(app, order):
    for _ in range(2):
        app.enqueue("note", name="main")
        app.enqueue("note", ".urgent", name="urgent")
    app.wait_for_relay()
    app.start(*[f"--queues={app.queue},{app.queue}.urgent"] * (order[0] == "main"))
    wait_until(lambda: len(app.started()) == 4)
    assert [name for name, _ in app.started()] == [order[0], order[0], order[1], order[1]]


def test_no_process_of_a_worker_shows_its_connection_strings_and_the_log_has_no_controls(app):
    dsn = dsn_with(app.environment["DATABASE_URL"], password="hunter2")
    worker, _ = app.start_blocked("block", "--database", dsn, f"--listen-database={dsn}")
    for pid in worker.pid, *app.pids():
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            arguments = file.read()
        assert b"--listen-database=*" in arguments and b"hunter2" not in arguments
    app.touch("continue")
    app.enqueue("fail", how="unprintable")
    app.wait_for_log("ValueError: a\\x00b")
    assert "\0" not in app.log()


def test_an_idle_worker_asks_once_for_all_queues_and_finds_a_retry(app):
    """No notification announces that retry."""
    job = app.enqueue("note", ".urgent", name="urgent")
    app.wait_for_relay()
    names = f"'{app.queue}.urgent', '{app.queue}.urgent'"
    app.value(f"SELECT pgcursus.retry(receipt, '1 day') FROM pgcursus.take({names})")
    app.start("--poll-interval=0.05")
    wait_until(lambda: "queues_with_work" in str(app.sessions("query")), what="one statement for both queues")
    app.value(f"SELECT pgcursus.run_job_now({names}, {job})")
    wait_until(lambda: app.started() == [("urgent", 2)])


def test_a_worker_takes_only_as_many_jobs_as_it_has_free_slots(app):
    jobs = [app.enqueue("block", name=str(number)) for number in range(5)]
    app.wait_for_relay()
    app.start("--concurrency=2")
    wait_until(lambda: len(app.started()) == 2)
    assert sorted(map(app.status, jobs)) == ["running"] * 2 + ["waiting"] * 3
    app.touch("continue")
    for job in jobs:
        app.wait_for(job, "completed")
    assert sorted(app.started()) == [(str(number), 1) for number in range(5)]


def test_a_notification_wakes_the_worker_also_after_a_reconnection(app):
    app.start("--poll-interval=3600")
    for name in "abc":
        app.wait_for(app.enqueue("note", name=name), "completed")
    app.sessions("pg_terminate_backend(pid, 60000)")
    for name in "def":
        app.wait_for(app.enqueue("note", name=name), "completed")


def test_the_next_job_of_a_key_needs_no_poll(app):
    app.value("SELECT pgcursus.configure_queue(%s, ordered => true)", app.queue)
    statement = "SELECT pgcursus.publish(%s, 'key', payload => %s::text, event_type => 'note')"
    jobs = [app.value(statement, app.queue, '{"name": "a"}') for _ in range(5)]
    app.wait_for_relay()
    app.start("--poll-interval=3600", "--concurrency=2", f"--queues={app.queue}")
    app.wait_for(jobs[-1], "completed")


def start_idle_workers(app, count, *options):
    """Returns the workers once each is listening, and one is the leader."""
    workers = [app.start("--poll-interval=3600", f"--queues={app.queue}", *options) for _ in range(count)]
    wait_until(lambda: app.log().count("max_attempts is 3") == count and len(app.sessions()) == 2 * count)
    wait_until(lambda: leader_session(app))
    return workers


def leader_session(app):
    statement = "SELECT min(pid) FROM pg_locks WHERE locktype = 'advisory' AND classid = 1885823849 AND pid = ANY (%s)"
    return app.value(statement, app.sessions())


def test_only_one_of_several_idle_workers_asks_for_a_new_job(app):
    app.touch("patient-followers")
    start_idle_workers(app, 3, "--concurrency=2")

    def workers_that_ask():
        before = set(app.sessions("pid || ' ' || query_start"))
        app.wait_for(app.enqueue("note", name="a"), "completed")
        after = app.sessions("CASE WHEN query ~ 'pgcursus.take' THEN pid || ' ' || query_start END")
        return len(set(filter(None, after)) - before)

    wait_until(lambda: sum(app.sessions("query ~ 'pgcursus.take'")) == 3, what="the first poll of each worker")
    wait_until(lambda: workers_that_ask() == 1)


def test_a_busy_leader_hands_over_to_an_idle_worker(app):
    app.touch("patient-followers")
    start_idle_workers(app, 3)
    app.enqueue("block", name="first")
    wait_until(app.started)
    with app.db.transaction():  # one notification for both
        app.enqueue("block", name="second")
        app.enqueue("block", name="third")
    wait_until(lambda: len(app.started()) == 3)


def test_a_frozen_leader_only_delays_a_job(app):
    [leader] = start_idle_workers(app, 1)
    app.wait_for(app.enqueue("note", name="a"), "completed")
    wait_until(lambda: leader_session(app))
    leader.send_signal(signal.SIGSTOP)
    app.start("--poll-interval=3600")
    for name in "bc":
        app.wait_for(app.enqueue("note", name=name), "completed")


def test_a_job_can_come_from_a_kafka_client(app, broker):
    command = ["kcat", "-P", "-b", broker.listen, "-t", app.queue, "-H", "cursus-event-type=note"]
    subprocess.run(command, input=b'{"name": "kafka"}', check=True)
    app.start()
    assert wait_until(app.started) == [("kafka", 1)]


def test_an_open_cancellation_does_not_hold_up_the_jobs_of_any_queue(app):
    unwanted = app.enqueue("note", ".urgent", name="unwanted")
    app.value("SELECT pgcursus.configure_queue(%s, topic => %s)", *[app.queue + ".urgent"] * 2)
    jobs = [app.enqueue("note", name="a") for _ in range(200)]
    app.wait_for_relay()
    with psycopg.connect(app.dsn) as request:
        request.execute("SELECT pgcursus.cancel_job(%s, %s, %s)", [*[app.queue + ".urgent"] * 2, unwanted])
        app.start()
        app.wait_for(jobs[-1], "completed")  # with a lock wait for each job, this takes 100 s
    assert ("unwanted", 1) not in app.started()


def test_a_missing_topic_does_not_hold_up_other_queues(app):
    app.value("SELECT pgcursus.drop_topic(%s)", app.queue + ".urgent")
    app.start()
    app.wait_for(app.enqueue("note", name="a"), "completed")
    assert f'could not take jobs from queue "{app.queue}.urgent"' in app.log()


@pytest.mark.parametrize("option, message", [("--database=", "must not be empty"), ("--queues=", 'unknown queue ""')])
def test_an_empty_option_does_not_select_the_default(app, option, message):
    assert app.start(option).wait(10 * SLOWNESS) == 1
    assert message in app.log()


def test_an_unknown_queue_is_rejected(app):
    assert app.start("--queues=mials").wait(10 * SLOWNESS) == 1
    assert 'unknown queue "mials"' in app.log()


@pytest.mark.parametrize(
    "module, message",
    [
        ("task", 'module "task" not found'),
        ("shop.tasks", 'module "shop.tasks" not found'),
        ("broken.py", 'specify the module, "broken"'),
        ("broken", "ModuleNotFoundError: No module named 'missing'"),
    ],
)
def test_a_module_that_cannot_be_imported_is_named(tmp_path, module, message):
    (tmp_path / "broken.py").write_text("import missing\n")
    environment = os.environ | {"PYTHONPATH": str(ROOT / "client/python")}
    command = [sys.executable, "-m", "pgcursus", "worker", module]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.returncode == 1 and message in done.stderr
    assert ("Traceback" in done.stderr) == (module == "broken")


# ---- failures ------------------------------------------------------------------------------------


def test_every_failure_is_recorded_and_the_worker_continues(app):
    expected = {
        app.enqueue("fail", how="error"): (3, "ConnectionError: mail server is down\nTraceback"),
        app.enqueue("fail", how="unprintable"): (3, r"ValueError: a\0b\udc80c"),
        app.enqueue("fail", how="exit"): (3, "SystemExit: 3"),
        app.enqueue("fail", how="crash"): (3, "the process ended with exit code -9"),
        app.enqueue("fail", how="permanent"): (1, "no such address"),
        app.enqueue("fail", how="frozen"): (1, "UnknownAddress: no such address"),
        app.enqueue("frozen_in_group"): (1, "UnknownAddress: no such address"),
        app.enqueue("note", nmae="a"): (3, "unexpected keyword argument 'nmae'"),
        app.enqueue(None): (1, "the record has no event type"),
        app.publish("note", b"\xff not JSON"): (1, "the payload is not JSON"),
        app.publish("note", b"[1]"): (1, "the payload is not a JSON object"),
    }
    later = app.enqueue("fail", how="later")
    app.environment["PGCLIENTENCODING"] = "LATIN1"
    expected[app.enqueue("fail", how="overdue")] = (3, "RetryError: rate limit")
    worker = app.start()
    for job, (attempts, error) in expected.items():
        app.wait_for(job, "dead")
        assert app.status(job, "attempts") == attempts and error in app.status(job, "error")
    app.wait_for(later, "retrying")
    assert app.status(later, "until > now() + interval '23 hours'")
    app.wait_for(app.enqueue("note", name="a"), "completed")
    stop(worker)


def test_a_timeout_ends_the_task_and_its_subprocesses(app):
    job = app.enqueue("hang")
    app.start()
    app.wait_for(job, "dead")
    assert app.status(job, "error").startswith("timed out after 0.2 s")
    with open(app.directory / "lock", "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # waits while a subprocess is alive


def test_a_task_has_its_own_attempts_and_backoff(app):
    jobs = [app.enqueue(task) for task in ("once", "often", "slowly")]
    app.start()
    for job, attempts in zip(jobs, [1, 6]):
        app.wait_for(job, "dead")
        assert app.status(job, "attempts") == attempts
    app.wait_for(jobs[2], "retrying")
    assert app.status(jobs[2], "until BETWEEN now() + interval '50 min' AND now() + interval '76 min'")


def test_postponing_uses_no_attempt(app):
    job = app.enqueue("postpone")
    app.start()
    wait_until(lambda: len(app.started()) > 5)
    app.touch("continue")
    app.wait_for(job, "scheduled")
    wait_until(lambda: app.status(job, "until > now() + interval '50 min'"))
    assert set(app.started()) == {("postpone", 1)}


@pytest.mark.parametrize("attempts", [1, 2])
def test_a_job_that_kills_the_worker_dead_letters_no_other(app, attempts):
    app.value("SELECT pgcursus.configure_queue(%s, %s)", app.queue, attempts)
    jobs = [app.enqueue("until_attempt", attempt=attempts + 1), app.enqueue("kill_worker", beside=attempts)]
    jobs.append(app.enqueue("until_attempt", attempt=attempts + 1))
    app.wait_for_relay()

    def restart_until_settled():
        if not app.workers or app.workers[-1].poll() is not None:
            app.start(f"--lease={SLOWNESS}", "--concurrency=3")
        return all(app.status(job) in ("dead", "completed") for job in jobs)

    wait_until(restart_until_settled, 30 * SLOWNESS)
    assert list(map(app.status, jobs)) == ["completed", "dead", "completed"]
    app.wait_for_log(f'1 jobs of queue "{app.queue}" are dead, because their last lease has expired')


@pytest.mark.parametrize("how", ["timeout", "pooler", "killed worker", "shutdown"])
def test_a_killed_task_leaves_no_statement_running(app, scratch, how):
    statements = "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query = 'SELECT pg_sleep(3600)'"
    with PgBouncer(app.dsn, scratch, "transaction", pool_size=3) as pooler:
        task = "statement_with_timeout" if how in ("timeout", "pooler") else "statement"
        job = app.enqueue(task, dsn=pooler.dsn if how == "pooler" else app.dsn)
        worker = app.start("--shutdown-timeout=0.1")
        wait_until(lambda: app.value(statements))
        if task == "statement":
            worker.send_signal(signal.SIGTERM if how == "shutdown" else signal.SIGKILL)
        else:
            app.wait_for(job, "dead")
        wait_until(lambda: not app.value(statements))
    assert [name for name, _ in app.started()] == ["statement"], "the task did not see the cancellation"


def test_a_slot_that_cannot_import_the_application_uses_no_attempts(app):
    _, job = app.start_blocked("block")
    app.touch("broken-deployment")
    os.kill(int(app.lines()[0][2]), signal.SIGKILL)
    wait_until((app.directory / "import-failed").exists)
    (app.directory / "broken-deployment").unlink()
    app.touch("continue")
    app.wait_for(job, "completed")
    assert app.started() == [("blocked", 1), ("blocked", 2)]


# ---- leases and transactions ---------------------------------------------------------------------


def test_a_job_that_outlasts_its_lease_and_the_idle_transaction_timeout_runs_once(app):
    app.environment["PGOPTIONS"] = f"-c idle_in_transaction_session_timeout={SLOWNESS // 2}s"
    jobs = [app.enqueue(task, name=task) for task in ("block", "store")]
    app.start(f"--lease={SLOWNESS}", "--concurrency=3")  # the free slot would repeat a job
    wait_until(lambda: len(app.started()) == 2)
    app.value("SELECT pg_sleep_until(%s + interval '0.5 s')", max(app.status(job, "until") for job in jobs))
    app.touch("continue")
    for job in jobs:
        app.wait_for(job, "completed")
    assert sorted(app.started()) == [("block", 1), ("store", 1)] and app.results() == [1]
    assert "reconnecting" not in app.log() and "could not acknowledge" not in app.log()


def test_an_acknowledgement_is_rolled_back_with_the_writes_of_its_task(app):
    app.touch("continue")
    _, job = app.start_blocked("store", error="commit failed")
    app.wait_for(job, "dead")
    assert len(app.started()) == 3 and app.results() == []


@pytest.mark.parametrize("task", ["block", "wait", "wait_in_thread", "ignore_cancellation"])
@pytest.mark.parametrize("fault", ["cut off", "frozen"])
def test_a_task_has_ended_when_another_worker_gets_its_job(app, task, fault):
    first, job = app.start_blocked(task, f"--lease={SLOWNESS}")
    if fault == "frozen":
        first.send_signal(signal.SIGSTOP)
    with app.cut_off() if fault == "cut off" else contextlib.nullcontext():
        wait_until(lambda: app.value("SELECT count(*) FROM pgcursus.take(%s, %s)", app.queue, app.queue), every=0.01)
        assert not is_running(app.pids()[0]) or ("cancelled", 1) in app.started()
    first.send_signal(signal.SIGCONT)
    app.wait_for(app.enqueue("note", name="a"), "completed")


@pytest.mark.parametrize("check", ["extension", "reconnection"])
def test_a_task_ends_when_the_database_says_that_its_lease_is_lost(app, check):
    app.start_blocked("block", f"--lease={SLOWNESS if check == 'extension' else 3600}")
    app.db.execute(
        """UPDATE pgcursus_internal.queue_deliveries SET holder = 'ab', leased_until = now() + interval '1 hour'
            WHERE log_id = (SELECT log_id FROM pgcursus.topics WHERE topic = %s)""",
        [app.queue],
    )
    if check == "reconnection":  # as after a failover to a standby that lacks the lease
        app.sessions("pg_terminate_backend(pid, 60000)")
    wait_until(lambda: not is_running(app.pids()[0]))


def test_an_acknowledgement_that_was_rolled_back_does_not_exempt_a_task_from_its_lease(app):
    _, job = app.start_blocked("roll_back", f"--lease={SLOWNESS / 2}")
    for until in (app.status(job, "until") for _ in range(2)):
        wait_until(lambda: app.status(job, "until") > until, what="an extension")
    with app.cut_off():
        wait_until(lambda: not is_running(app.pids()[0]))


@pytest.mark.parametrize("closes", [True, False], ids=["rolled back", "open"])
def test_an_acknowledgement_without_a_commit_is_a_failed_attempt(app, closes):
    job = app.enqueue("forget_commit", closes=closes)
    app.start("--lease=3600")
    app.wait_for_log("returned without committing")
    app.wait_for(app.enqueue("note", name="other"), "completed")
    app.wait_for(job, "dead")
    assert "returned without committing" in app.status(job, "error")


def test_a_task_that_fails_and_leaves_its_acknowledgement_open_is_retried(app):
    job = app.enqueue("forget_commit", closes=False, error="before the commit")
    app.start("--lease=3600")
    app.wait_for(job, "dead")
    assert "ValueError: before the commit" in app.status(job, "error")


def test_a_task_may_continue_after_its_acknowledgement(app):
    _, job = app.start_blocked("acknowledge_first", f"--lease={SLOWNESS / 2}")
    app.value("SELECT pg_sleep(%s)", SLOWNESS)
    app.touch("continue")
    app.wait_for_log("succeeded")
    assert app.status(job) == "completed" and len(app.started()) == 1


def test_unrelated_jobs_can_acknowledge_at_repeatable_read(app):
    jobs = [app.enqueue("store", name=str(number), isolation="REPEATABLE READ") for number in range(3)]
    app.wait_for_relay()
    app.start("--concurrency=3", "--lease=3600")
    wait_until(lambda: len(app.started()) == 3)
    app.touch("continue")
    for job in jobs:
        app.wait_for(job, "completed")
    assert app.results() == [1, 1, 1]


def test_an_uncommitted_acknowledgement_does_not_block_other_slots(app):
    app.touch("continue")
    _, job = app.start_blocked("store", SHORT_LEASE, "--concurrency=2", commit_after="commit")
    app.value("SELECT pg_sleep(3)")  # longer than the lease
    app.wait_for(app.enqueue("note", name="a"), "completed")
    app.touch("commit")
    app.wait_for(job, "completed")
    assert len(app.results()) == 1


# ---- processes -----------------------------------------------------------------------------------


def test_a_process_is_replaced_after_its_jobs_and_leaves_its_lifespan(app):
    jobs = [app.enqueue(task, name="a") for task in ["note", "wait"] * 3]
    app.touch("continue")
    worker = app.start("--max-jobs-per-process=2")
    app.wait_for(jobs[-1], "completed")
    stop(worker)
    assert [app.pids().count(pid) for pid in app.pids()] == [2] * 6
    for pid in app.pids():
        assert f"lifespan of {pid} has ended" in app.log()


def test_a_function_runs_as_in_a_script(app):
    app.start()
    app.touch("continue")
    for task in "wait", "like_a_script", "wait":
        app.wait_for(app.enqueue(task, name="a"), "completed")
    assert len(app.started()) == 3 and len(set(app.pids())) == 1


def test_the_alarm_of_a_function_ends_with_its_job(app):
    app.start()
    for _ in range(2):
        app.wait_for(app.enqueue("leave_alarm"), "completed")
    assert len(set(app.pids())) == 1


@pytest.mark.parametrize("ending", ["close_loop", "close_loop_and_channel"])
@pytest.mark.parametrize("task", ["note_once", "wait_once"])
def test_a_job_is_not_blamed_for_a_process_that_ended_before_it_started(app, ending, task):
    app.touch("continue")
    jobs = [app.enqueue(ending), app.enqueue(task, name="a")]
    app.wait_for_relay()
    app.start()
    for job in jobs:
        app.wait_for(job, "completed")


def test_coroutines_that_cannot_be_sent_to_an_ending_process_use_no_attempt(app):
    app.touch("continue")
    app.start("--concurrency=2")
    app.wait_for(app.enqueue("close_loop_and_channel"), "completed")
    for job in [app.enqueue("wait_once", name=name) for name in "ab"]:
        app.wait_for(job, "completed")
    assert sorted(app.started()) == [("a", 1), ("b", 1)]


def test_a_process_that_hangs_at_its_start_is_replaced(app):
    app.start_blocked("block", "--concurrency=2", f"--stall-timeout={SLOWNESS}")
    app.touch("hanging-start")
    app.wait_for(app.enqueue("note", name="a"), "completed")


def test_the_output_of_a_task_reaches_the_log_before_it_is_killed(app):
    app.start_blocked("block")
    assert "blocked is waiting" in app.log()


def test_the_hook_surrounds_each_job_with_its_headers(app):
    app.start()
    headers = '{"trace": "t1", "raw": {"base64": "/w=="}, "cursus-scheduled-at": "1592222400000"}'
    statement = (
        """SELECT pgcursus.publish(%s, payload => '{"how": "permanent"}', event_type => 'fail', headers => %s)"""
    )
    app.wait_for(app.value(statement, app.queue, headers), "dead")
    assert r"hook: t1 b'\xff' 2020-06-15 12:00:00+00:00 PermanentError" in app.log()


# ---- stopping ------------------------------------------------------------------------------------


def test_after_sigterm_the_worker_finishes_its_job_and_takes_no_other(app):
    worker, job = app.start_blocked("block")
    other = app.enqueue("note", name="other")
    app.wait_for_relay()
    worker.terminate()
    os.kill(int(app.lines()[0][2]), signal.SIGTERM)  # as systemd does
    app.wait_for_log("worker is stopping")
    app.touch("continue")
    assert worker.wait(10 * SLOWNESS) == 0
    assert (app.status(job), app.status(other), app.started()) == ("completed", "waiting", [("blocked", 1)])


def test_a_job_that_was_taken_but_not_started_is_released(app):
    app.touch("stop-while-taking")
    job = app.enqueue("note", name="a")
    app.wait_for_relay()
    assert app.start().wait(10 * SLOWNESS) == 0
    assert (app.status(job), app.status(job, "attempts"), app.started()) == ("waiting", 0, [])


@pytest.mark.parametrize("timeout", ["0.1", "3600"], ids=["timeout", "second signal"])
def test_a_job_that_the_shutdown_interrupts_is_released(app, timeout):
    worker, job = app.start_blocked("block", f"--shutdown-timeout={timeout}")
    worker.terminate()
    if timeout == "3600":
        app.wait_for_log("worker is stopping")
        worker.send_signal(signal.SIGINT)
    assert worker.wait(10 * SLOWNESS) == 0
    assert (app.status(job), app.status(job, "attempts")) == ("waiting", 0)
    assert not is_running(app.lines()[0][2])


@pytest.mark.parametrize("task", ["block", "hold_interpreter_lock"])
def test_a_killed_worker_leaves_no_task_running(app, task):
    worker, _ = app.start_blocked(task, "--lease=3600")
    worker.kill()
    wait_until(lambda: not is_running(app.lines()[0][2]))


# ---- connections ---------------------------------------------------------------------------------


def test_a_job_that_ends_during_an_erasure_keeps_its_lease_until_it_is_acknowledged(app):
    worker, job = app.start_blocked("block", f"--lease={SLOWNESS}", f"--stall-timeout={SLOWNESS}")
    with app.db.transaction():
        app.value("SELECT pgcursus.erase(%s, 'nobody'::text)", app.queue)
        app.touch("continue")
        app.wait_for_log("could not acknowledge")
        app.value("SELECT pg_sleep(%s)", 2 * SLOWNESS)
        assert worker.poll() is None
    app.wait_for(job, "completed")
    assert app.started() == [("blocked", 1)]


def test_a_job_that_ends_during_an_outage_is_acknowledged_afterwards(app):
    _, job = app.start_blocked("block", "--lease=3600")
    with app.cut_off():
        app.touch("continue")
        wait_until(lambda: app.log().partition("succeeded")[2].count("reconnecting") >= 2)
    app.wait_for(job, "completed")
    assert app.started() == [("blocked", 1)]


def test_timeouts_and_signals_work_while_the_database_does_not_answer(app):
    job, worker = app.enqueue("block_with_timeout", name="a"), app.start("--concurrency=2", "--shutdown-timeout=0.1")
    wait_until(app.started)
    backends = app.sessions()
    for pid in backends:
        os.kill(pid, signal.SIGSTOP)
    try:
        wait_until(lambda: not is_running(app.pids()[0]))
        stop(worker)
    finally:
        for pid in backends:
            os.kill(pid, signal.SIGCONT)
    assert f"could not settle job {job} " in app.log()


@pytest.mark.parametrize("fault", ["login", "topics", "start"])
def test_a_worker_that_can_make_no_progress_exits(app, fault):
    if fault == "topics":
        app.value("SELECT pgcursus.drop_topic(%s), pgcursus.drop_topic(%s)", app.queue, app.queue + ".urgent")
    app.touch("broken-lifespan" if fault == "start" else "thread")  # which must not keep the worker alive
    with app.cut_off() if fault == "login" else contextlib.nullcontext():
        assert app.start(f"--stall-timeout={SLOWNESS}").wait(10 * SLOWNESS) == 1
    reason = {"login": "the database is unavailable", "topics": "no queue can be read", "start": "no process has"}
    assert f"without progress: {reason[fault]}" in app.log()


def test_a_function_supplies_each_connection(app):
    (app.directory / "dsn").write_text(dsn_with(app.dsn, user="worker"))
    app.environment["DATABASE_URL"] = "invalid"
    app.start("--database=worker_tasks:current_dsn")
    app.wait_for(app.enqueue("note", name="a"), "completed")
    (app.directory / "dsn").write_text(app.dsn)
    with app.cut_off():
        app.wait_for(app.enqueue("note", name="b"), "completed")


def test_a_url_of_sqlalchemy_works(app):
    server = conninfo_to_dict(app.dsn)
    url = "postgresql+asyncpg://worker:s3c@r/et@{host}:{port}/{dbname}?ssl=prefer&prepared_statement_cache_size=0"
    app.environment["DATABASE_URL"] = url.format(**server)
    app.start()
    app.wait_for(app.enqueue("note", name="a"), "completed")


@pytest.mark.parametrize(
    "dsn",
    [
        "mysql://worker:s3cret@127.0.0.1/shop",
        "postgresql://worker:s3cret/shop",
        "postgresql://worker:a@s3cret@127.0.0.1:1/shop",
        "postgresql://worker:%zzs3cret@127.0.0.1:1/shop",
        "postgresql://worker:a@s3cret&b=c@127.0.0.1:1/shop",
        "postgresql://worker:a?b=s3cret@127.0.0.1:1/shop",
        "postgresql://127.0.0.1:1/shop?password=%zzs3cret",
        "port=1 password=a s3cret",
    ],
    ids=itertools.count(),  # the name of the queue would contain the password
)
def test_no_password_reaches_the_log(app, dsn):
    app.environment["DATABASE_URL"] = dsn
    assert app.start("--stall-timeout=0.1").wait(10 * SLOWNESS) == 1
    assert app.log() and "s3cret" not in app.log()


@pytest.mark.parametrize("listens", [False, True], ids=["polling", "listening"])
def test_the_worker_leaves_no_state_in_a_transaction_pool(app, scratch, listens):
    state = """SELECT current_setting('lock_timeout'), (SELECT count(*) FROM pg_prepared_statements),
                      (SELECT count(*) FROM pg_listening_channels()),
                      (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())"""
    with PgBouncer(app.dsn, scratch, "transaction", pool_size=1) as pooler:
        options = [f"--listen-database={app.dsn}", "--poll-interval=3600"] * listens
        worker, job = app.start_blocked("block", f"--database={pooler.dsn}", *options)
        assert sql(pooler.dsn, state) == [["0", "0", "0", "0"]], "a running job holds no server connection"
        app.touch("continue")
        for job in [job] + [app.enqueue("note", name="a") for _ in range(10)]:
            app.wait_for(job, "completed")
        app.wait_for(app.enqueue("note", name="b"), "completed")
        stop(worker)
        assert sql(pooler.dsn, state) == [["0", "0", "0", "0"]]

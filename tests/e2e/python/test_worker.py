"""The worker of the Python library, with a broker, Debian's psycopg and a role that may only read and write."""

import fcntl
import json
import os
import pathlib
import signal
import subprocess
import sys

import psycopg
import pytest

from deployment import PgBouncer
from harness import ROOT, SLOWNESS, die_with_parent, dsn_with, sql, wait_until

pytestmark = pytest.mark.slow

PYTHONPATH = f"{ROOT / 'client/python'}:{pathlib.Path(__file__).parent}"
SHORT_LEASE = "--lease=1"  # for tests that pass even if it expires too early


class Application:
    """The queues of worker_tasks.py under a name of their own, and the workers that a test has started."""

    def __init__(self, dsn, db, queue, directory):
        self.dsn, self.db, self.queue, self.directory, self.workers = dsn, db, queue, directory, []
        self.environment = os.environ | {
            "PYTHONPATH": PYTHONPATH,
            "PYTHONDONTWRITEBYTECODE": "1",
            "QUEUE": queue,
            "DATABASE_URL": dsn_with(dsn, user="worker"),
            "PGAPPNAME": queue[-60:],
        }
        (directory / "started").touch()
        self.value("SELECT pgcursus.create_topic(%s), pgcursus.create_topic(%s)", queue, queue + ".urgent")
        self.value("SELECT pgcursus.configure_queue(%s, 3, backoff => '10 ms', topic => %s)", queue, queue)

    def start(self, *options):
        command = [sys.executable, "-m", "pgcursus", "worker", "worker_tasks"]
        command += ["--poll-interval=0.05", "--shutdown-timeout=3600", *options]
        with open(self.directory / "log", "a") as log:
            self.workers.append(
                subprocess.Popen(
                    command, cwd=self.directory, env=self.environment, stderr=log, preexec_fn=die_with_parent
                )
            )
        return self.workers[-1]

    def start_blocked(self, task, *options, **arguments):
        """Returns a worker and the ID of a job that it is running, until touch("continue")."""
        job, worker = self.enqueue(task, name="blocked", **arguments), self.start(*options)
        wait_until(self.started, what="a running job")
        return worker, job

    def value(self, statement, *parameters):
        return self.db.execute(statement, parameters).fetchone()[0]

    def publish(self, task, payload, suffix=""):
        statement = "SELECT pgcursus.publish(%s, payload => %s::bytea, event_type => %s)"
        return self.value(statement, self.queue + suffix, payload, task)

    def enqueue(self, task, suffix="", **arguments):
        return self.publish(task, json.dumps(arguments).encode(), suffix)

    def status(self, job, column="state"):
        return self.value(f"SELECT {column} FROM pgcursus.job_status(%s, %s, %s)", self.queue, self.queue, job)

    def wait_for(self, job, state):
        wait_until(lambda: self.status(job) == state, what=f"the state {state}")

    def wait_for_relay(self):
        wait_until(lambda: self.value("SELECT count(*) = 0 FROM pgcursus_internal.outbox_records"))

    def wait_for_log(self, text):
        wait_until(lambda: text in self.log(), what=f'"{text}" in the log')

    def sessions(self, expression="pid"):
        statement = f"SELECT ARRAY(SELECT {expression} FROM pg_stat_activity WHERE application_name = %s)"
        return self.value(statement, self.environment["PGAPPNAME"])

    def lines(self):
        return [line.split() for line in (self.directory / "started").read_text().splitlines()]

    def started(self):
        """The name and the attempt of each start of a task."""
        return [(name, int(attempt)) for name, attempt, _ in self.lines()]

    def results(self):
        return self.value("SELECT ARRAY(SELECT attempt FROM results WHERE queue = %s)", self.queue)

    def touch(self, file):
        (self.directory / file).touch()

    def log(self):
        return (self.directory / "log").read_text()


@pytest.fixture(scope="module")
def dsn(shared):
    sql(
        shared.dsn,
        """CREATE ROLE worker LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
           CREATE TABLE results (queue text, attempt int);
           GRANT INSERT ON results TO worker""",
    )
    return shared.dsn


@pytest.fixture
def app(dsn, broker, new_name, tmp_path):
    with psycopg.connect(dsn, autocommit=True) as db:
        app = Application(dsn, db, new_name(), tmp_path)
        yield app
        for worker in app.workers:
            worker.kill()
            worker.wait()
        print(app.log())


def stop(worker):
    worker.terminate()
    assert worker.wait(10 * SLOWNESS) == 0


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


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


def test_a_job_can_come_from_a_kafka_client(app, broker):
    command = ["kcat", "-P", "-b", broker.listen, "-t", app.queue, "-H", "cursus-event-type=note"]
    subprocess.run(command, input=b'{"name": "kafka"}', check=True)
    app.start()
    assert wait_until(app.started) == [("kafka", 1)]


def test_a_coroutine_is_awaited_and_needs_no_payload(app):
    app.start()
    app.wait_for(app.publish("coroutine", None), "completed")
    assert app.started() == [("coroutine", 1)]


def test_a_missing_topic_does_not_hold_up_other_queues(app):
    app.value("SELECT pgcursus.drop_topic(%s)", app.queue + ".urgent")
    app.start()
    app.wait_for(app.enqueue("note", name="a"), "completed")
    assert f'could not take jobs from queue "{app.queue}.urgent"' in app.log()


def test_an_unknown_queue_is_rejected(app):
    assert app.start("--queues=mials").wait(10 * SLOWNESS) == 1
    assert 'unknown queue "mials"' in app.log()


# ---- failures ------------------------------------------------------------------------------------


def test_every_failure_is_recorded_and_the_worker_continues(app):
    expected = {
        app.enqueue("fail", how="error"): (3, "ConnectionError: mail server is down\nTraceback"),
        app.enqueue("fail", how="unprintable"): (3, r"ValueError: a\0b\udc80c"),
        app.enqueue("fail", how="exit"): (3, "SystemExit: 3"),
        app.enqueue("fail", how="crash"): (3, "the process ended with exit code -9"),
        app.enqueue("fail", how="permanent"): (1, "no such address"),
        app.enqueue("note", nmae="a"): (3, "unexpected keyword argument 'nmae'"),
        app.enqueue("unknown"): (3, 'has no task "unknown"'),
        app.enqueue(None): (1, "the record has no event type"),
        app.publish("note", b"\xff not JSON"): (1, "the payload is not JSON"),
        app.publish("note", b"[1]"): (1, "the payload is not a JSON object"),
    }
    later = app.enqueue("fail", how="later")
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
    assert app.status(job, "error") == "timed out after 0.2 s"
    with open(app.directory / "lock", "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # waits while a subprocess is alive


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


def test_a_job_that_lost_its_lease_stores_one_result(app):
    frozen, job = app.start_blocked("store", SHORT_LEASE)
    frozen.send_signal(signal.SIGSTOP)
    app.start()
    wait_until(lambda: len(app.started()) == 2)
    frozen.send_signal(signal.SIGCONT)
    app.wait_for_log("has lost its lease")
    app.touch("continue")
    app.wait_for(job, "completed")
    stop(frozen)
    assert app.results() == [2]


def test_an_uncommitted_acknowledgement_does_not_block_other_slots(app):
    app.touch("continue")
    _, job = app.start_blocked("store", SHORT_LEASE, "--concurrency=2", commit_after="commit")
    app.wait_for_log("could not extend the lease")
    app.wait_for(app.enqueue("note", name="a"), "completed")
    app.touch("commit")
    app.wait_for(job, "completed")
    assert len(app.results()) == 1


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


def test_a_killed_worker_leaves_no_task_running(app):
    worker, _ = app.start_blocked("block")
    worker.kill()
    wait_until(lambda: not is_running(app.lines()[0][2]))


# ---- connections ---------------------------------------------------------------------------------


def test_a_job_that_ends_during_an_outage_is_acknowledged_afterwards(app):
    _, job = app.start_blocked("block", "--lease=3600")
    app.db.execute("ALTER ROLE worker NOLOGIN")
    try:
        app.sessions("pg_terminate_backend(pid, 60000)")
        app.touch("continue")
        wait_until(lambda: app.log().partition("succeeded")[2].count("reconnecting") >= 2)
    finally:
        app.db.execute("ALTER ROLE worker LOGIN")
    app.wait_for(job, "completed")
    assert app.started() == [("blocked", 1)]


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

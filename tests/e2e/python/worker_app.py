"""Starts workers for worker_tasks.py, and observes their jobs."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import sys

from harness import ROOT, SLOWNESS, die_with_parent, dsn_with, wait_until

SHORT_LEASE = "--lease=2"  # for tests that pass even if it expires too early


def compile_package(directory):
    """Copies the package with bytecode, as pip does, so that no worker or task process has to compile it."""
    package = shutil.copytree(ROOT / "client/python/pgcursus", directory / "pgcursus")
    subprocess.run([sys.executable, "-I", "-m", "compileall", "-q", "-l", package], check=True)
    return directory


class Application:
    """The queues of worker_tasks.py under a name of their own, and the workers that a test has started."""

    def __init__(self, dsn, db, queue, directory, package_directory):
        self.dsn, self.db, self.queue, self.directory, self.workers = dsn, db, queue, directory, []
        self.environment = os.environ | {
            "PYTHONPATH": f"{package_directory}:{pathlib.Path(__file__).parent}",
            "PYTHONDONTWRITEBYTECODE": "1",
            "QUEUE": queue,
            "DATABASE_URL": dsn_with(dsn, user="worker"),
            "PGAPPNAME": queue[-60:],
        }
        self.environment.pop("PYTHONUNBUFFERED", None)
        self.touch("started")
        self.touch("log")
        self.value("SELECT pgcursus.create_topic(%s), pgcursus.create_topic(%s)", queue, queue + ".urgent")
        self.value("SELECT pgcursus.configure_queue(%s, 3, backoff => '10 ms', topic => %s)", queue, queue)

    def start(self, *options, module="worker_tasks"):
        command = [sys.executable, "-m", "pgcursus", "worker", module]
        command += ["--poll-interval=0.05", "--shutdown-timeout=3600", *options]
        with open(self.directory / "log", "a") as log:
            self.workers.append(
                subprocess.Popen(
                    command,
                    cwd=self.directory,
                    env=self.environment,
                    stdout=log,
                    stderr=log,
                    preexec_fn=die_with_parent,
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

    def pids(self):
        return [int(pid) for _, _, pid in self.lines()]

    @contextlib.contextmanager
    def cut_off(self):
        """Ends the sessions of the role worker, and rejects new ones until the block ends."""
        self.db.execute("ALTER ROLE worker NOLOGIN")
        self.db.execute("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'worker'")
        try:
            yield
        finally:
            self.db.execute("ALTER ROLE worker LOGIN")

    def results(self):
        return self.value("SELECT ARRAY(SELECT attempt FROM results WHERE queue = %s)", self.queue)

    def touch(self, file):
        (self.directory / file).touch()

    def log(self):
        return (self.directory / "log").read_text()


def stop(worker):
    worker.terminate()
    assert worker.wait(10 * SLOWNESS) == 0


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False

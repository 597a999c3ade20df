"""Runs the files in examples/, and checks that docs/guides/testing.md quotes them faithfully."""

import os
import re
import shutil
import signal
import subprocess
import sys

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from harness import BUILD, ROOT, SLOWNESS, dsn_with, sql, wait_until

EXAMPLES = ROOT / "examples"
SCHEMA = BUILD / "pgcursus.sql"
GUIDE = ROOT / "docs/guides/testing.md"


def test_the_guide_quotes_the_example_files():
    text = GUIDE.read_text()
    quoted = re.findall(r"\]\(\.\./\.\./(examples/\S+)\):\n\n```\w+\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert len(quoted) == len(re.findall(r"(?m)^```(python|js)$", text)) > 0
    for path, code in quoted:
        assert code in (ROOT / path).read_text(), path


@pytest.fixture(scope="module")
def developer(cluster):
    """The environment of a user who may create databases, but no roles, on a server that is not in UTC."""
    sql(cluster.dsn, "CREATE ROLE developer LOGIN CREATEDB; ALTER ROLE developer SET TimeZone = 'Asia/Tokyo'")
    server = conninfo_to_dict(cluster.dsn)
    return os.environ | {"PGHOST": server["host"], "PGPORT": server.get("port", "5432"), "PGUSER": "developer"}


def run(command, directory, environment):
    done = subprocess.run(
        command, cwd=directory, env=environment, capture_output=True, text=True, timeout=120 * SLOWNESS
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_the_sql_in_the_guide_returns_the_documented_results(empty_database):
    with psycopg.connect(empty_database, autocommit=True) as db:
        db.execute(SCHEMA.read_text())
        lines = "".join(re.findall(r"(?ms)^```sql\n(.*?)^```", GUIDE.read_text())).splitlines()
        assert any("-- " in line for line in lines)
        for statement, _, shown in (line.partition("-- ") for line in lines):
            cursor = db.execute(statement)
            if shown:
                assert (", ".join(str(value) for row in cursor for value in row) or "no rows") == shown, statement


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["-n", "2"]], ids=["serial", "parallel"])
def test_the_django_example_passes(developer, tmp_path, options):
    project = shutil.copytree(EXAMPLES / "testing/django", tmp_path / "project")
    shutil.copy(SCHEMA, project / "shop/migrations")
    environment = {name: value for name, value in developer.items() if not name.startswith("PYTEST_")}
    assert "5 passed" in run([sys.executable, "-m", "pytest", *options], project, environment)


@pytest.mark.slow
def test_the_node_example_passes_in_a_new_and_in_a_reused_database(cluster, developer, tmp_path):
    project = shutil.copytree(EXAMPLES / "testing/node", tmp_path / "project")
    shutil.copy(SCHEMA, project)
    run(["npm", "ci", "--ignore-scripts", "--no-audit", "--prefer-offline"], project, developer)
    sql(cluster.dsn, "CREATE DATABASE node_test OWNER developer")
    for _ in range(2):
        output = run(
            ["node", "--test-reporter=tap", "orders.test.js"], project, developer | {"PGDATABASE": "node_test"}
        )
        assert "# pass 2\n" in output


# ---- the worker ----------------------------------------------------------------------------------

# A worker whose handler fails on request, and waits for advisory lock 1 so that a test can keep a job running.
CONTROLLED_WORKER = """
import os, worker

def handler(db, payload):
    worker.send_mail(db, payload)
    db.execute("SELECT pg_advisory_xact_lock_shared(1)")
    if b"fails" in payload:
        raise ConnectionError("mail server is down")

worker.Worker(os.environ["DATABASE_URL"], "mailers", "mails", handler, float(os.environ["LEASE"]), 0.05).run()
"""
LEASE_SECONDS = 2 * SLOWNESS


class Mailers:
    """A database with the queue of examples/worker, and workers that have only the reader and writer roles."""

    def __init__(self, dsn, db):
        self.dsn, self.db, self.processes = dsn, db, []

    def start(self, *arguments):
        environment = {"DATABASE_URL": dsn_with(self.dsn, user="mailer"), "LEASE": str(LEASE_SECONDS)}
        command = [sys.executable, "-B", *(arguments or ["-c", CONTROLLED_WORKER])]
        self.processes.append(subprocess.Popen(command, cwd=EXAMPLES / "worker", env=os.environ | environment))
        return self.processes[-1]

    def start_blocked(self):
        """Starts a worker, and returns it when its handler is waiting for unblock()."""
        self.db.execute("SELECT pg_advisory_lock(1)")
        process = self.start()
        wait_until(self.blocked_sessions, what="a running job")
        return process

    def blocked_sessions(self):
        return self.values("SELECT DISTINCT pid FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))")

    def unblock(self):
        self.db.execute("SELECT pg_advisory_unlock(1)")

    def values(self, statement):
        return [row[0] for row in self.db.execute(statement)]

    def publish(self, *addresses):
        for address in addresses:
            self.db.execute("SELECT pgcursus.publish('mails', 'k', jsonb_build_object('to', %s::text))", [address])
        self.db.execute("SELECT pgcursus.relay_outbox()")

    def sent(self):
        return self.values("SELECT address FROM sent_mails ORDER BY 1")

    def take(self):
        return self.values("SELECT delivery FROM pgcursus.take('mailers', 'mails', 10)")

    def dead_letter_headers(self):
        self.db.execute("SELECT pgcursus.relay_outbox()")
        return self.values("SELECT headers::text FROM pgcursus.records WHERE topic = 'mails.dlq'")


@pytest.fixture(scope="module")
def mail_database(cluster):
    dsn = cluster.create_database(template=None)
    with psycopg.connect(dsn, autocommit=True) as db:
        db.execute(SCHEMA.read_text())
        db.execute(
            """SELECT pgcursus.set_test_database(), pgcursus.create_topic('mails', 1);
               SELECT pgcursus.configure_queue('mailers', max_attempts => 3, backoff => '10 ms');
               CREATE ROLE mailer LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
               CREATE TABLE sent_mails (address text);
               GRANT INSERT ON sent_mails TO mailer"""
        )
    return dsn


@pytest.fixture
def mailers(mail_database):
    with psycopg.connect(mail_database, autocommit=True) as db:
        db.execute("SELECT pgcursus.reset_topics(); TRUNCATE sent_mails")
        mailers = Mailers(mail_database, db)
        yield mailers
        for process in mailers.processes:
            process.kill()
            process.wait()


def stop(process):
    process.terminate()
    assert process.wait(10 * SLOWNESS) == 0


@pytest.mark.slow
def test_the_worker_processes_jobs_and_rejects_an_invalid_one(mailers):
    mailers.db.execute("SELECT pgcursus.publish('mails', 'k', 'not JSON')")
    mailers.publish("ann", "bob")
    worker = mailers.start("worker.py")
    wait_until(lambda: mailers.sent() == ["ann", "bob"])
    stop(worker)
    [headers] = mailers.dead_letter_headers()
    assert "invalid job" in headers


@pytest.mark.slow
def test_the_worker_retries_a_failing_job_and_rolls_back_its_writes(mailers):
    mailers.publish("fails", "ann")
    worker = mailers.start()
    [headers] = wait_until(mailers.dead_letter_headers)
    wait_until(mailers.sent)
    stop(worker)
    assert "mail server is down" in headers and '"3"' in headers
    assert mailers.sent() == ["ann"]


@pytest.mark.slow
def test_the_worker_keeps_a_job_that_outlasts_its_lease(mailers):
    mailers.publish("ann")
    worker = mailers.start_blocked()
    [expiry] = mailers.values("SELECT max(leased_until) FROM pgcursus_internal.queue_deliveries")
    mailers.db.execute("SELECT pg_sleep_until(%s)", [expiry])
    assert mailers.take() == []
    mailers.unblock()
    stop(worker)
    assert mailers.sent() == ["ann"]


@pytest.mark.slow
def test_after_sigterm_the_worker_finishes_its_job_and_takes_no_other(mailers):
    mailers.publish("ann", "bob")
    worker = mailers.start_blocked()
    worker.terminate()
    mailers.unblock()
    assert worker.wait(10 * SLOWNESS) == 0
    assert (mailers.sent(), mailers.take()) == (["ann"], [1])


@pytest.mark.slow
def test_a_worker_that_lost_its_lease_discards_the_result_and_continues(mailers):
    mailers.publish("ann")
    worker = mailers.start_blocked()
    worker.send_signal(signal.SIGSTOP)
    assert wait_until(mailers.take) == [2]
    worker.send_signal(signal.SIGCONT)
    mailers.unblock()
    mailers.publish("bob")
    assert wait_until(mailers.sent) == ["bob"]
    stop(worker)


@pytest.mark.slow
def test_the_worker_reconnects_and_stores_one_result(mailers):
    mailers.publish("ann")
    worker = mailers.start_blocked()
    mailers.db.execute("SELECT pg_terminate_backend(%s, 60000)", mailers.blocked_sessions())
    mailers.unblock()
    assert wait_until(mailers.sent) == ["ann"]
    stop(worker)

"""The workers in examples/worker, unchanged, with a receiver that holds each request until the test answers it.

They are installed from their lock files in every run. A missing Node.js or Go fails the tests.
"""

import http.server
import os
import queue
import select
import shutil
import signal
import subprocess
import threading

import pytest
from psycopg.conninfo import conninfo_to_dict

from fleet import HOUR_MS, Fleet
from harness import ROOT, SLOWNESS, die_with_parent, sql, wait_until
from programs import output_of

pytestmark = pytest.mark.gate

EXAMPLES = ROOT / "examples/worker"
DEADLINE = 10 * SLOWNESS
LEASE_SECONDS = 60


@pytest.fixture(scope="module", params=["node", "go"])
def command(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp(request.param)
    if request.param == "go":
        output_of("go", "build", "-buildvcs=false", "-o", folder / "worker", cwd=EXAMPLES / "go")
        return [folder / "worker"]
    shutil.copytree(EXAMPLES / "node", folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
    output_of("npm", "ci", "--ignore-scripts", "--no-audit", "--prefer-offline", cwd=folder)
    return ["node", folder / "worker.ts"]


@pytest.fixture(scope="module")
def server(make_shared_cluster):
    server = make_shared_cluster(movable_clock=True)
    sql(server.dsn, "CREATE ROLE worker LOGIN")
    return server


class Request(http.server.BaseHTTPRequestHandler):
    """One run of a job."""

    def do_POST(self):
        self.payload = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.answered = threading.Event()
        self.server.requests.put(self)
        self.answered.wait()

    def answer(self, status=204):
        self.wfile.write(f"HTTP/1.0 {status} Answer\r\nContent-Length: 0\r\n\r\n".encode())
        self.answered.set()

    def wait_until_cancelled(self):
        assert select.select([self.connection], [], [], DEADLINE)[0] and self.connection.recv(1) == b""
        self.answered.set()


class Shop:
    """A database with the examples' queue, its workers, and their receiver."""

    def __init__(self, dsn, command, receiver, log):
        self.dsn, self.command, self.receiver, self.log, self.workers = dsn, command, receiver, log, []

    def start_worker(self, poll_ms=50):
        url = "postgres://worker@{host}:{port}/{dbname}".format_map(conninfo_to_dict(self.dsn))
        options = [f"--url=http://127.0.0.1:{self.receiver.server_port}/", "--extend-ms=50", f"--poll-ms={poll_ms}"]
        with open(self.log, "a") as log:
            environment = os.environ | {"DATABASE_URL": url}
            worker = subprocess.Popen(self.command + options, env=environment, stderr=log, preexec_fn=die_with_parent)
        self.workers.append(worker)
        return worker

    def publish(self, payload):
        return sql(self.dsn, f"SELECT pgcursus.publish('webhooks', payload => '{payload}')")[0][0]

    def next_request(self, payload):
        request = self.receiver.requests.get(timeout=DEADLINE)
        assert request.payload == payload
        return request

    def status(self, job, columns="state"):
        return sql(self.dsn, f"SELECT {columns} FROM pgcursus.job_status('senders', 'webhooks', {job})")[0]

    def wait_for_state(self, job, state):
        wait_until(lambda: self.status(job) == [state], what=f"the state {state}")

    def wait_for_log(self, text):
        wait_until(lambda: text in self.log.read_text(), what=text)

    def run_job(self, payload):
        job = self.publish(payload)
        self.next_request(payload).answer()
        self.wait_for_state(job, "completed")

    def wait_until_idle(self):
        """Waits until the worker listens, and its last statement was a take()."""
        statements = """SELECT bool_or(query LIKE '%pgcursus.listen(%') AND (array_agg(query ORDER BY query_start DESC))[1] LIKE '%take(%'
                               AND every(state = 'idle')
                          FROM pg_stat_activity WHERE usename = 'worker' AND datname = current_database()"""
        wait_until(lambda: sql(self.dsn, statements) == [["t"]], what="an idle worker")


@pytest.fixture
def shop(command, server, scratch, tmp_path):
    server.start()
    dsn, fleet = server.create_database(), Fleet(scratch)
    setup = [line.strip("/ \t") for line in (EXAMPLES / "node/worker.ts").read_text().splitlines()[2:4]]
    assert all(statement in (EXAMPLES / "go/main.go").read_text() for statement in setup)
    sql(dsn, "".join(setup) + "GRANT pgcursus_reader, pgcursus_writer TO worker")
    fleet.start(dsn)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Request) as receiver:
        receiver.requests = queue.SimpleQueue()
        threading.Thread(target=receiver.serve_forever, args=[0.05], daemon=True).start()
        shop = Shop(dsn, command, receiver, tmp_path / "workers.log")
        yield shop
        receiver.shutdown()
    statuses = [worker.poll() for worker in shop.workers]
    for worker in shop.workers:
        worker.kill()
        worker.wait()
    print(shop.log.read_text())
    fleet.stop()
    server.discard_database(dsn)
    assert set(statuses) <= {None, 0, -signal.SIGTERM}
    assert receiver.requests.empty(), "a job ran more often than expected"


def test_a_job_that_outlasts_its_lease_runs_once(shop, server):
    shop.start_worker()
    job = shop.publish("long")
    request = shop.next_request("long")
    assert request.headers["Idempotency-Key"] == job
    shop.start_worker()
    for _ in range(3):
        server.clock.advance(LEASE_SECONDS / 2)
        is_extended = f"until > now() + '{LEASE_SECONDS * 0.75} seconds'"
        wait_until(lambda: shop.status(job, is_extended) == ["t"], what="a longer lease")
    shop.run_job("short")  # so the second worker has polled
    assert shop.status(job, "state, attempts") == ["running", "1"]
    request.answer()
    shop.wait_for_state(job, "completed")


def test_a_failing_job_is_retried_and_becomes_dead(shop):
    """Only polling finds the retries."""
    sql(shop.dsn, "SELECT pgcursus.configure_queue('senders', max_attempts => 3, backoff => '100 ms')")
    shop.start_worker()
    job = shop.publish("failing")
    for status in 500, 502, 503:
        shop.next_request("failing").answer(status)
    shop.wait_for_state(job, "dead")
    attempts, error = shop.status(job, "attempts, error")
    assert attempts == "3" and error.endswith("HTTP status 503")
    shop.run_job("next")


def test_a_job_whose_lease_is_lost_is_cancelled(shop, server):
    worker = shop.start_worker()
    job = shop.publish("lost")
    request = shop.next_request("lost")

    def take_over():
        server.clock.advance(2 * LEASE_SECONDS)
        return sql(shop.dsn, "SELECT receipt FROM pgcursus.take('senders', 'webhooks', lease => '1 hour')")

    worker.send_signal(signal.SIGSTOP)
    [[receipt]] = wait_until(take_over, what="the job")
    worker.send_signal(signal.SIGCONT)
    request.wait_until_cancelled()
    shop.run_job("next")
    assert shop.status(job, "state, attempts") == ["running", "2"]
    sql(shop.dsn, f"SELECT pgcursus.acknowledge('{receipt}')")


def test_notifications_wake_the_worker_after_its_connections_are_killed(shop):
    shop.start_worker(poll_ms=HOUR_MS)
    shop.run_job("before")
    shop.wait_until_idle()
    sessions = "pg_stat_activity WHERE usename = 'worker' AND datname = current_database()"
    sql(shop.dsn, f"SELECT pg_terminate_backend(pid, {DEADLINE * 1000}) FROM {sessions}")
    shop.run_job("during")
    shop.wait_until_idle()
    shop.run_job("after")


def test_a_restart_of_postgresql_repeats_no_job_and_notifications_resume(shop, server):
    shop.start_worker(poll_ms=HOUR_MS)
    job = shop.publish("running")
    request = shop.next_request("running")
    server.stop()
    shop.wait_for_log("could not extend")
    request.answer()
    shop.wait_for_log("could not report")
    server.start()
    shop.wait_for_state(job, "completed")
    shop.run_job("first")
    shop.wait_until_idle()
    shop.run_job("second")


def test_sigterm_lets_the_running_job_finish_and_starts_no_other(shop):
    worker = shop.start_worker()
    job = shop.publish("running")
    request = shop.next_request("running")
    waiting = shop.publish("waiting")
    wait_until(lambda: shop.status(waiting, '"offset" IS NULL') == ["f"], what="the relay")
    worker.terminate()
    shop.wait_for_log("stopping")
    request.answer()
    assert worker.wait(DEADLINE) == 0
    assert shop.status(job) + shop.status(waiting) == ["completed", "waiting"]


def test_sigterm_stops_an_idle_worker(shop):
    worker = shop.start_worker(poll_ms=HOUR_MS)
    shop.run_job("first")
    worker.terminate()
    assert worker.wait(DEADLINE) == 0

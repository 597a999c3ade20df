"""The end-to-end test harness: a private PostgreSQL cluster, broker processes, SQL sessions and load.

Every process that it starts is stopped, also after a failure or Ctrl-C. A broker crash, leak or sanitizer report
fails the running test. The harness depends only on the programs' command lines.
"""

import contextlib
import ctypes
import http.client
import json
import os
import pathlib
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.request

import crs2client as crs2
import line_coverage
import psql
from programs import output_of
from psql import SqlSession as SqlSession
from psql import sql as sql

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUILD = ROOT / os.environ.get("PGCURSUS_BUILD", "build")
BROKER, CLI = BUILD / "pgcursusd", BUILD / "pgcursus"
SANITIZED = "asan" in BUILD.name
POSTGRES_TOOL = ROOT / "tools" / "private-postgres"
# The client programs must be as new as the server. The Python environment has programs too, such as Patroni.
_programs = subprocess.run([POSTGRES_TOOL, "programs"], capture_output=True, text=True).stdout.strip()
os.environ["PATH"] = os.pathsep.join(filter(None, [_programs, os.path.dirname(sys.executable), os.environ["PATH"]]))
# The seed of all random choices that can change what a test checks.
SEED = int(os.environ.get("PGCURSUS_TEST_SEED", 1))
# Deadlines are written for an idle machine and multiplied by this factor.
SLOWNESS = 25 if SANITIZED or line_coverage.IS_ACTIVE else 8
# The factor by which the sanitizers or the coverage counters increase CPU time.
COST = 5 if SANITIZED or line_coverage.IS_ACTIVE else 1
# The relay does not search below its floor. A test that changes a due time with UPDATE runs this afterwards.
DUE_TIMES_CHANGED = (
    "INSERT INTO pgcursus_internal.delayed_count_changes (log_id, change, due_at) VALUES (0, 0, '-infinity')"
)
SANITIZER_REPORT = re.compile(
    r"ERROR: AddressSanitizer|runtime error:|LeakSanitizer|ERROR: ThreadSanitizer|Assertion .* failed"
    r"|a reservation was not returned"
)


def make(target, **variables):
    """Runs a make target, such as `install`, on the build under test."""
    options = [f"{name}={value}" for name, value in variables.items()]
    environment = {name: value for name, value in os.environ.items() if name != "MAKEFLAGS"}
    output_of("make", "-s", "-C", ROOT, target, f"SANITIZE={int(SANITIZED)}", *options, env=environment)


def conda_programs(*packages):
    """Returns the directory with the programs of conda-forge's packages, each `NAME=VERSION`. Installs them once."""
    return pathlib.Path(output_of(ROOT / "tools/conda-environment", *packages).strip())


def wait_until(condition, within=10.0 * SLOWNESS, every=None, what="condition"):
    """Polls condition() and returns its first true value. Fails after `within` seconds.

    `every` is the pause between two polls. By default it grows with their duration, because polling with sql() would
    otherwise take most of a core from the work that it waits for.
    """
    deadline = time.monotonic() + within
    while True:
        polled_at = time.monotonic()
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {within} s waiting for {what}")
        poll_seconds = time.monotonic() - polled_at
        time.sleep(min(max(3 * poll_seconds, 0.02), 0.25) if every is None else every)


def die_with_parent():
    """A preexec_fn that makes the kernel kill the child process when its parent exits."""
    ctypes.CDLL(None).prctl(1, signal.SIGKILL)


def processes_with(variable):
    """The IDs of the processes that have this NAME=VALUE in their environment."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/environ"):
        try:
            if variable.encode() in path.read_bytes().split(b"\0"):
                found.append(int(path.parent.name))
        except OSError:  # it has exited, or belongs to another user
            pass
    return found


def cpu_seconds_of(pid):
    """The CPU time of a running process with one thread, in nanosecond resolution."""
    return int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


_port_reservations = []


def free_port():
    """Returns an unused port of 127.0.0.1 below the ephemeral range. No other test gets it before release_ports()."""
    while True:
        port, reservation = random.SystemRandom().randrange(10000, 32768), socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f"\0pgcursus-test-port-{port}")
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            reservation.close()
            continue
        _port_reservations.append(reservation)
        return port


def release_ports():
    while _port_reservations:
        _port_reservations.pop().close()


# ---- PostgreSQL ----------------------------------------------------------------------------------


def dsn_with(dsn, **parameters):
    """The connection string with parameters replaced (in libpq's keyword form the last one wins)."""
    if "://" in dsn:
        base, _, query = dsn.partition("?")
        pairs = dict(pair.split("=", 1) for pair in query.split("&") if pair)
        return base + "?" + "&".join(f"{k}={v}" for k, v in (pairs | parameters).items())
    return dsn + "".join(f" {name}={value}" for name, value in parameters.items())


def wait_until_blocking(session):
    """Waits until another session waits for a lock of this SqlSession."""
    waiters = "SELECT pid FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))"
    wait_until(lambda: session.run(waiters), what="a session that waits for the lock")


def run_transactions(dsn, count):
    """Uses up transaction IDs, which makes the existing snapshots older."""
    sql(dsn, f"DO $$ BEGIN FOR n IN 1 .. {count} LOOP PERFORM pg_current_xact_id(); ROLLBACK; END LOOP; END $$")


def migrate(dsn):
    """Installs or upgrades the schema."""
    output_of(BROKER, "migrate", "--database", dsn)


def notifications_from_others(connection):
    """A list that collects the notifications of a psycopg connection, except the one that listen() itself sends."""
    received, own_pid = [], connection.info.backend_pid

    def receive(notification):
        if notification.pid != own_pid:
            received.append(notification)

    connection.add_notify_handler(receive)
    return received


class Cluster:
    """A private PostgreSQL cluster below `directory`, started and stopped by tools/private-postgres.

    It is durable, as benchmarks need. Tests use disposable.Cluster.
    """

    tool = POSTGRES_TOOL
    settings = ("--conf", "max_connections=400", "--conf", "recovery_init_sync_method=syncfs")
    environment = {}  # further variables for the server

    def __init__(self, directory):
        self.directory = pathlib.Path(directory)
        self.names = 0
        self.frozen = []
        self.dsn = None
        self.start()

    def _call(self, command, directory, *options):
        psql.close_kept_sessions()
        arguments = [command, directory, *options]
        if command in ("start", "standby"):
            arguments += line_coverage.SERVER_OPTIONS
            if not (directory / "port").exists():  # a server in the directory of a former one gets its port
                arguments += ["--port", str(free_port())]
        elif command in ("stop", "restart"):
            line_coverage.collect(directory)
        return output_of(self.tool, *arguments, env=os.environ | self.environment).strip()

    def start(self):
        if self.dsn is None:
            self.dsn = self._call("start", self.directory, *self.settings)
        elif subprocess.run([self.tool, "status", self.directory], capture_output=True).returncode:
            self._call("restart", self.directory)

    def stop(self):
        self._call("stop", self.directory)

    def enable_tls(self, certificate, key):
        data = self.directory / "data"
        for source, name in ((certificate, "tls.pem"), (key, "tls.key")):
            shutil.copy(source, data / name)
            os.chmod(data / name, 0o600)
            os.chown(data / name, data.stat().st_uid, data.stat().st_gid)
        with open(data / "postgresql.conf", "a") as settings:
            settings.write("\nssl = on\nssl_cert_file = 'tls.pem'\nssl_key_file = 'tls.key'\n")
        self.stop()
        self.start()

    def crash(self):
        """Stops in immediate mode, so that the next start replays the WAL."""
        self.thaw()
        self._call("stop", self.directory, "--mode", "immediate")

    def processes(self):
        """Returns the process ids, starting with the postmaster's."""
        parent = (self.directory / "data" / "postmaster.pid").read_text().split()[0]
        children = (pathlib.Path("/proc") / parent / "task" / parent / "children").read_text().split()
        return [int(pid) for pid in [parent, *children]]

    def cpu_seconds(self):
        """Of the running processes, in nanosecond resolution, and of those that the postmaster has reaped."""
        postmaster, *_ = pids = self.processes()
        fields = pathlib.Path(f"/proc/{postmaster}/stat").read_text().rpartition(")")[2].split()
        total = (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
        for pid in pids:
            with contextlib.suppress(OSError):  # the process has exited
                total += cpu_seconds_of(pid)
        return total

    def freeze(self):
        """Suspends all processes. The kernel still accepts connections, but they get no response."""
        while self.frozen != self.processes():  # a backend may have been starting
            self.frozen = self.processes()
            self._signal_frozen(signal.SIGSTOP)

    def thaw(self):
        self._signal_frozen(signal.SIGCONT)
        self.frozen = []

    def _signal_frozen(self, number):
        for pid in self.frozen:
            with contextlib.suppress(ProcessLookupError):  # a backend may have exited
                os.kill(pid, number)

    def next_database_name(self):
        if self.names:  # the profiler's memory is too small for all databases of a run
            line_coverage.collect(self.directory, f"e2e_{self.names}")
        self.names += 1
        return f"e2e_{self.names}"

    def create_database(self):
        """Returns the connection string of a new, empty database."""
        name = self.next_database_name()
        sql(self.dsn, f"CREATE DATABASE {name}")
        return dsn_with(self.dsn, dbname=name)


# ---- brokers -------------------------------------------------------------------------------------


class BrokerFault(AssertionError):
    """The broker process crashed, leaked memory or produced a sanitizer report."""


class MovableClock:
    """In a process with `environment`, libfaketime adds the offset in a file to all clocks."""

    def __init__(self, path):
        self.path, self.offset = path, 0
        self.advance(0)
        library = next(pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
        assert library, "libfaketime is missing: run `tools/install-packages test`"
        self.environment = {
            "LD_PRELOAD": str(library),
            "FAKETIME_TIMESTAMP_FILE": str(path),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DISABLE_SHM": "1",
            "NO_FAKE_STAT": "1",
            "ASAN_OPTIONS": "detect_leaks=1:verify_asan_link_order=0",
        }

    def advance(self, seconds):
        self.offset += seconds
        unfinished = self.path.with_suffix(".next")
        unfinished.write_text(f"+{self.offset}\n")
        unfinished.rename(self.path)


class Broker:
    """One broker process. Settings are keyword arguments, such as client_request_timeout_ms=500.

    A setting that is None keeps the broker's default. `descriptors` limits the number of open files,
    `movable_clock` enables advance_clock(), and `environment` has further environment variables. `program` is the
    broker of another release.
    """

    def __init__(
        self,
        dsn,
        log_path,
        wait=True,
        descriptors=None,
        movable_clock=False,
        environment=None,
        program=None,
        **settings,
    ):
        self.dsn, self.log_path = dsn, pathlib.Path(log_path)
        command = [program or BROKER, "--database", dsn]
        defaults = {"http": "127.0.0.1:0", "log_format": "json"}
        if limit := os.environ.get("PGCURSUS_TEST_DATABASE_CONNECTIONS"):
            defaults["max_database_connections"] = limit
        if "listeners" not in settings:
            defaults["listen"] = "127.0.0.1:0"
        for name, value in (defaults | settings).items():
            if value is not None:
                command += [
                    "--" + name.replace("_", "-"),
                    str(value).lower() if isinstance(value, bool) else str(value),
                ]
        sanitizers = {"UBSAN_OPTIONS": "print_stacktrace=1", "ASAN_OPTIONS": "detect_leaks=1"}
        environment = os.environ | sanitizers | (environment or {})
        if movable_clock:
            self.clock = MovableClock(self.log_path.with_suffix(".clock"))
            environment |= self.clock.environment

        def prepare():
            die_with_parent()
            if descriptors:
                resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))

        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment,
                preexec_fn=prepare,
                start_new_session=True,  # Ctrl-C must reach only the harness
            )
        self.listen = self.http = None
        if wait:
            self.wait_ready()

    @property
    def pid(self):
        return self.process.pid

    def advance_clock(self, seconds):
        """Moves the broker's wall and monotonic clocks forward, but not PostgreSQL's.

        The timers that become due fire when its event loop next wakes, which takes less than a second.
        """
        self.clock.advance(seconds)

    def log_text(self):
        return self.log_path.read_text(errors="replace")

    def events(self):
        """Returns the log lines that are JSON objects."""
        out = []
        for line in self.log_text().splitlines():
            try:
                out.append(json.loads(line))
            except ValueError:
                continue
        return [event for event in out if isinstance(event, dict)]

    def exceeded_limits(self):
        """The names of the limits that the log reports."""
        return {event["reason"] for event in self.events() if "limit exceeded" in event.values()}

    def wait_ready(self, within=30.0):
        def ready():
            if self.process.poll() is not None:
                raise BrokerFault(f"the broker exited with status {self.process.returncode}: {self.log_text()[-3000:]}")
            return next((e for e in self.events() if e.get("message") == "ready"), None)

        try:
            event = wait_until(ready, within * SLOWNESS, what="ready line")
        except AssertionError:
            self.kill()
            raise
        self.listen, self.http = event["listen"], event.get("http")

    def faults(self):
        """Describes a crash or sanitizer report, or returns None."""
        found = SANITIZER_REPORT.search(self.log_text())
        if found:
            return f"{found.group()}:\n{self.log_text()[found.start() - 200 if found.start() > 200 else 0:][:6000]}"
        code = self.process.poll()
        if code not in (None, 0):
            return f"the broker exited with status {code}:\n{self.log_text()[-3000:]}"
        return None

    def check(self):
        fault = self.faults()
        if fault:
            raise BrokerFault(fault)
        if self.process.poll() is not None:
            raise BrokerFault("the broker has exited")

    def stop(self, within=20.0):
        """Sends SIGTERM and requires a clean exit."""
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
            try:
                self.process.wait(within * SLOWNESS)
            except subprocess.TimeoutExpired:
                self.kill()
                raise BrokerFault(
                    f"the broker is still running {within} s after SIGTERM:\n{self.log_text()[-3000:]}"
                ) from None
        fault = self.faults()
        if fault:
            raise BrokerFault(fault)

    def kill(self):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait(10 * SLOWNESS)

    def client(self, *arguments, **more):
        return crs2.Client(self.listen, *arguments, **more)

    def terminate(self):
        """Sends SIGTERM without waiting."""
        self.process.send_signal(signal.SIGTERM)

    def metric(self, name):
        """The sum of a metric's series. Waits for the first, because a series with labels is created on first use."""

        def values():
            with urllib.request.urlopen(f"http://{self.http}/metrics", timeout=20 * SLOWNESS) as response:
                lines = response.read().decode().splitlines()
            return [float(line.split()[-1]) for line in lines if re.match(rf"{name}[ {{]", line)]

        return sum(wait_until(values, what=f"the metric {name}"))

    # Resource usage, from /proc.

    def resident_bytes(self):
        text = pathlib.Path(f"/proc/{self.pid}/status").read_text()
        return int(re.search(r"VmRSS:\s+(\d+) kB", text).group(1)) * 1024

    def cpu_seconds(self):
        fields = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def descriptors(self):
        return len(os.listdir(f"/proc/{self.pid}/fd"))


def status_of(broker, path):
    """Returns the HTTP status of a GET request to the broker."""
    connection = http.client.HTTPConnection(broker.http, timeout=10 * SLOWNESS)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    finally:
        connection.close()


def metric_of(broker, series):
    """Returns the value of one series, given with its labels, or None if it is not exported."""
    connection = http.client.HTTPConnection(broker.http, timeout=10 * SLOWNESS)
    try:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    finally:
        connection.close()
    return next((float(line.rpartition(" ")[2]) for line in lines if line.rpartition(" ")[0] == series), None)


def wait_for_database(*brokers):
    """Waits until the brokers have all their PostgreSQL connections. /ready cannot tell: it has a grace period."""
    wait_until(
        lambda: all(metric_of(broker, "pgcursus_database_ready") == 1 for broker in brokers),
        20 * SLOWNESS,
        what="connections to PostgreSQL",
    )


# ---- load ----------------------------------------------------------------------------------------


class Load:
    """Threads that publish records with unique ids and record each outcome.

    Nothing is retried, so the log must contain each acknowledged id exactly once, at its acknowledged offset, and
    any other id at most once.
    """

    def __init__(self, brokers, topic, partitions, threads=4, acks="all", pause=0.0):
        self.brokers, self.topic, self.partitions, self.acks = brokers, topic, partitions, acks
        self.pause = pause
        self.acked, self.rejections, self.wrong, self.sent = {}, [], [], 0
        self.lock = threading.Lock()
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self._run, args=(n,), daemon=True) for n in range(threads)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join(60 * SLOWNESS)
            assert not thread.is_alive(), "a producer is still waiting for a response"

    def _run(self, number):
        client, serial = None, 0
        while not self.stopping.is_set():
            serial += 1
            name = b"p%d-%06d" % (number, serial)
            partition = (number + serial) % self.partitions
            try:
                if client is None:
                    client = self.brokers[number % len(self.brokers)].client()
                with self.lock:
                    self.sent += 1
                response = client.publish(self.topic, name, partition, f"p{number}", self.acks)
                with self.lock:
                    self.acked[name] = (partition, response["last_offset"])
            except crs2.BrokerError as error:
                with self.lock:
                    (self.rejections if error.retryable else self.wrong).append(error)
                time.sleep(0.02)
            except Exception as problem:  # a lost or corrupted connection
                with self.lock:
                    self.wrong.append(problem)
                client = None
                time.sleep(0.05)
            if self.pause:
                time.sleep(self.pause)
        if client:
            client.close()

    def wait_for_acks(self, count, within=30.0):
        """Waits until `count` more records are acknowledged."""
        goal = len(self.acked) + count
        wait_until(lambda: len(self.acked) >= goal, within * SLOWNESS, what=f"{count} acknowledgements")

    def verify(self, broker):
        assert not self.wrong, self.wrong[:3]
        with broker.client() as client:
            for partition in range(self.partitions):
                records = client.consume_all(self.topic, partition)
                assert [r.offset for r in records] == list(range(len(records))), "offsets are not dense"
                by_name = {r.payload: r.offset for r in records}
                assert len(by_name) == len(records), "a record is duplicated"
                for name, (acked_partition, offset) in self.acked.items():
                    if acked_partition == partition:
                        assert by_name.get(name) == offset, f"acknowledged {name} at {offset}: {by_name.get(name)}"
                order = {}
                for record in records:
                    producer, _, serial = record.payload.partition(b"-")
                    assert order.get(producer, 0) < int(serial), "a producer's records are out of order"
                    order[producer] = int(serial)

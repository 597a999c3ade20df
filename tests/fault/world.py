"""The checkers' environment: brokers on a private PostgreSQL behind a proxy, recording clients, and the faults.

It owns every process and thread that it starts, and has no workload or invariant.
"""

import argparse
import collections
import os
import pathlib
import random
import signal
import socket
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "support"))

import crs2client as crs2  # noqa: E402
import disposable  # noqa: E402
import harness  # noqa: E402
import invariants  # noqa: E402
import psycopg  # noqa: E402
from history import History, Operation  # noqa: E402

LOST = (OSError, crs2.Closed, EOFError)
WAIT_SECONDS = 10 * harness.SLOWNESS  # seconds to wait for a condition after the faults have stopped


class Proxy:
    """Forwards each connection to the HOST:PORT that upstream() returns. It can cut a connection, or deliver a
    request and drop the response together with the connection.
    """

    def __init__(self, upstream):
        self.upstream, self.swallowing, self.pairs = upstream, set(), {}
        self.server = socket.create_server(("127.0.0.1", 0), backlog=200)
        self.address = "127.0.0.1:%d" % self.server.getsockname()[1]
        # One thread gets too few turns beside hundreds of others. After an outage, each connection would then wait
        # for so long that its client has replaced it, which keeps the backlog full.
        for _ in range(8):
            threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client, peer = self.server.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(client, peer[1]), daemon=True).start()

    def serve(self, client, port):
        try:
            host, _, broker_port = self.upstream().rpartition(":")
            broker = socket.create_connection((host, int(broker_port)), 5)
        except (OSError, IndexError):
            client.close()
            return
        broker.settimeout(None)
        for end in (client, broker):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.pairs[port] = client, broker
        upward = threading.Thread(target=self.pump, args=(client, broker, None), daemon=True)
        upward.start()
        self.pump(broker, client, port)
        upward.join()
        del self.pairs[port]
        self.swallowing.discard(port)
        client.close()
        broker.close()

    def pump(self, source, target, port):
        try:
            while data := source.recv(65536):
                if port in self.swallowing:
                    break
                target.sendall(data)
        except OSError:
            pass
        self.end(source, target)

    @staticmethod
    def end(*sockets):
        for one in sockets:
            try:
                one.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def cut(self, choose):
        """Closes the connection that choose() picks from a list."""
        pairs = list(self.pairs.values())
        if pairs:
            self.end(*choose(pairs))

    def close(self):
        self.server.close()
        for pair in list(self.pairs.values()):
            self.end(*pair)


class World:
    """`settings` are those of every broker."""

    def __init__(self, options, folder, settings):
        self.options, self.settings, self.folder = options, settings, folder
        self.random, self.lock = random.Random(options.seed), threading.Lock()
        self.history, self.stopping = History(), threading.Event()
        self.kills, self.notes = collections.Counter(), []
        self.faults = []  # errors that fail the run regardless of the history
        self.cluster = disposable.Cluster(folder / "pg")
        self.dsn = self.cluster.create_database()
        self.brokers, self.started = [None] * options.brokers, 0
        for index in range(options.brokers):
            self.start_broker(index)
        self.proxy = Proxy(lambda: self.choose([n for n in self.brokers if n is not None]).listen)

    def choose(self, things):
        with self.lock:
            return self.random.choice(things)

    def start_broker(self, index):
        self.started += 1
        self.brokers[index] = harness.Broker(self.dsn, self.folder / f"broker-{self.started}.log", **self.settings)

    def close(self):
        self.proxy.close()
        for broker in self.brokers:
            if broker:
                broker.kill()
        self.cluster.crash()

    # ---- threads

    def start(self, functions):
        """Runs each function in a thread. An exception fails the run."""

        def run(function):
            try:
                function()
            except Exception as problem:
                self.faults.append(f"{function.__qualname__}: {problem!r}")

        threads = [threading.Thread(target=run, args=(f,), daemon=True) for f in functions]
        for thread in threads:
            thread.start()
        return threads

    def join(self, threads):
        deadline = time.monotonic() + WAIT_SECONDS
        for thread in threads:
            thread.join(max(deadline - time.monotonic(), 0))
            if thread.is_alive():
                self.faults.append("a client is still waiting for a response")

    def expect(self, condition, what, within=WAIT_SECONDS):
        """Waits for the condition. A timeout fails the run, but does not stop it."""
        try:
            harness.wait_until(condition, within, 0.1, what)
        except AssertionError as problem:
            self.faults.append(str(problem))

    # ---- faults

    def kill_broker(self):
        index = self.random.randrange(len(self.brokers))
        broker, self.brokers[index] = self.brokers[index], None
        fault = broker.faults()
        if fault:
            self.faults.append(fault)
        broker.kill()
        self.start_broker(index)

    def kill_sessions(self):
        harness.sql(
            self.dsn,
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name"
            " LIKE 'pgcursus%' AND datname = current_database() ORDER BY random() LIMIT 2",
        )

    def cut_connection(self):
        self.proxy.cut(self.choose)

    def crash_postgres(self):
        self.cluster.crash()
        self.cluster.start()

    def inject_faults(self, is_enough, faults):
        """Injects random faults for the configured time, and then until is_enough(). `faults` are keys of FAULTS.
        PostgreSQL first crashes halfway through.
        """
        seconds, begun = self.options.seconds, time.monotonic()
        crash_at = begun + seconds / 2
        while time.monotonic() < begun + seconds or (
            not is_enough() and time.monotonic() < begun + seconds + WAIT_SECONDS
        ):
            time.sleep(self.random.uniform(0.2, 0.8))
            if "PostgreSQL" in faults and time.monotonic() > crash_at:
                crash_at = time.monotonic() + max(20.0, seconds / 10)
                fault = "PostgreSQL"
            else:
                fault = self.random.choice([f for f in faults if f != "PostgreSQL"])
            operation = Operation("FAULT", name=fault)
            FAULTS[fault](self)
            self.history.end(operation, "OK")
            self.kills[fault] += 1
            try:
                self.check_invariants()
            except AssertionError as violation:
                self.faults.append(str(violation))

    def check_invariants(self):
        with psycopg.connect(self.dsn, autocommit=True) as session:
            invariants.check(session)


FAULTS = {
    "brokers": World.kill_broker,
    "sessions": World.kill_sessions,
    "connections": World.cut_connection,
    "PostgreSQL": World.crash_postgres,
}


class Client:
    """A connection that is replaced when it is lost. `allowed` lists the errors that the workload expects."""

    allowed = ()
    connection_class = crs2.Client

    def __init__(self, world, name):
        self.world, self.name, self.connection = world, name, None
        self.random = random.Random(f"{name} {world.options.seed}")

    def drop(self):
        if self.connection:
            self.connection.close()
        self.connection = None

    def connect(self):
        """Returns False if no broker is reachable."""
        try:
            self.connection = self.connection or self.connection_class(
                self.world.proxy.address, timeout=10.0 * harness.SLOWNESS
            )
        except LOST:
            time.sleep(0.02)
        return self.connection is not None

    def send(self, command, fields, facts=None, read=None, kind=None, loses_reply=False):
        """Sends a request and records it with `facts` and the result of read(response). An unsent request is not
        recorded.
        """
        operation = Operation(kind or command, trouble="unreachable", **(facts or {}))
        if not self.connect():
            return operation
        if loses_reply:
            self.world.proxy.swallowing.add(self.connection.sock.getsockname()[1])
        return self.conclude(operation, lambda: self.connection.call(command, **fields), read)

    def send_pipelined(self, command, requests):
        """Pipelines several requests, each (fields, facts, read), and returns their operations."""
        operations = [Operation(command, trouble="unreachable", **facts) for _, facts, _ in requests]
        if not self.connect():
            return operations
        connection, sent = self.connection, iter(())
        try:
            sent = iter([connection.send(command, fields) for fields, _, _ in requests])
        except LOST:
            self.drop()  # some may have arrived
        return [
            self.conclude(operation, lambda: connection.response(next(sent, None), command), read)
            for operation, (_, _, read) in zip(operations, requests)
        ]

    def conclude(self, operation, response, read):
        """Waits for the response and records the operation."""
        found = {}
        try:
            response = response()
            outcome, found = "OK", read(response) if read else {}
        except crs2.BrokerError as error:
            outcome, trouble = None if error.retryable else error.code, error.code
            if error.code == "GEN_MISMATCH":
                found["current"] = int(error.fields["current"])
            if not error.retryable and error.code not in self.allowed:
                self.world.faults.append(f"{operation}: {error}")
        except LOST:
            self.drop()
            outcome, trouble = None, "lost"
        return self.world.history.end(operation, outcome, trouble=None if outcome == "OK" else trouble, **found)


# ---- a run --------------------------------------------------------------------------------------------


def run_checks(tests):
    """Runs the checks, prints their results, and returns the numbers that passed and failed."""
    failed = 0
    for name, test in tests:
        try:
            test()
            print(f"ok - {name}")
        except AssertionError as wrong:
            failed += 1
            print(f"not ok - {name}: {wrong}")
    return len(tests) - failed, failed


def run_checker(description, settings, work, arguments, seconds=8):
    """The main program of a checker. work(world) runs it and returns the checks. `arguments`: option -> default."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=seconds, help="how long to inject faults")
    parser.add_argument("--seed", type=int, default=harness.SEED, help="of the random choices")
    parser.add_argument("--brokers", type=int, default=3)
    for name, default in arguments.items():
        parser.add_argument(name, type=int, default=default)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    folder = pathlib.Path(tempfile.mkdtemp(prefix="pgcursus-fault-"))
    os.chmod(folder, 0o755)
    world, passed, failed = None, 0, 1
    try:
        world = World(options, folder, settings)
        checks = work(world)
        checks.append(("every response is allowed", lambda: check_faults(world)))
        checks.append(("the invariants in SQL hold", world.check_invariants))
        passed, failed = run_checks(checks)
        outcomes = collections.Counter(o.outcome or f"unknown ({o.trouble})" for o in world.history.operations)
        print(
            f"seed {options.seed}: {len(world.history.operations)} operations {dict(outcomes.most_common())},"
            f" killed {dict(world.kills)}",
            *world.notes,
            sep="\n",
        )
        print(f"{passed} passed, {failed} failed")
    finally:
        if world:
            world.close()
        disposable.remove_directory(folder)
    sys.exit(1 if failed else 0)


def check_faults(world):
    faults = world.faults + [broker.faults() for broker in world.brokers if broker and broker.faults()]
    assert not faults, "\n    ".join(faults[:5])

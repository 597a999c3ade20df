"""The worker: one thread that takes jobs for its free slots, extends their leases and settles them.

Every statement commits by itself and leaves no session state, so the connection may go through a transaction pooler.
"""

import contextlib
import dataclasses
import logging
import math
import multiprocessing.connection
import signal
import time
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.errors import (
    InvalidSchemaName,
    LockNotAvailable,
    ObjectNotInPrerequisiteState,
    ReadOnlySqlTransaction,
    UndefinedObject,
)

from .database import query
from .job import Outcome, RunningJob
from .queue import Queue
from .slot import Loader, Slot

TICK_SECONDS = 0.1  # the precision of all timers
RECONNECT_SECONDS = 1
ERROR_PAUSE_SECONDS = 5  # after listen(), a queue's take() or the start of a slot has failed
# Without these, a server that has disappeared would block the worker for many minutes.
CONNECTION_DEFAULTS = {"connect_timeout": 5, "keepalives_idle": 10, "tcp_user_timeout": 15000}

log = logging.getLogger("pgcursus")


@dataclasses.dataclass(frozen=True)
class Options:
    """The options of the command line, which describes them. Times are in seconds."""

    database: str
    listen_database: str | None
    concurrency: int
    lease: float
    poll_interval: float
    shutdown_timeout: float


class Cursor(psycopg.ClientCursor[Any]):
    """Limits lock waits. A task that has acknowledged its job holds a lock, which must not block the other slots."""

    def execute(self, query: Any, params: Any = None, **_: Any) -> "Cursor":
        super().execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = 500;" + query, params)
        while self.nextset():
            pass
        return self


def connect(dsn: str) -> psycopg.Connection[Any]:
    parameters: dict[str, Any] = CONNECTION_DEFAULTS | conninfo_to_dict(dsn)
    parameters.setdefault("fallback_application_name", "pgcursus worker")
    return psycopg.connect(autocommit=True, prepare_threshold=None, cursor_factory=Cursor, **parameters)


class Listener:
    """A connection that waits for new records. It only saves time: without it, polling finds every job."""

    def __init__(self, options: Options, queues: list[Queue]) -> None:
        self.options, self.queues = options, queues
        self.db: psycopg.Connection[Any] | None = None
        self.connect_at = 0.0

    def has_notifications(self) -> bool:
        try:
            if self.db is None and time.monotonic() >= self.connect_at:
                self.listen()
            if self.db is None:
                return False
            self.db.pgconn.consume_input()
            return bool(list(iter(self.db.pgconn.notifies, None)))
        except psycopg.Error as error:
            log.warning("could not listen for new jobs: %s", error)
            self.close()
            self.connect_at = time.monotonic() + ERROR_PAUSE_SECONDS
            return False

    def listen(self) -> None:
        self.db = connect(self.options.listen_database or self.options.database)
        # A pooler reports a process ID of its own. In transaction mode, LISTEN would stay behind in its pool.
        is_pooled = query(self.db, "SELECT pg_backend_pid()") != [(self.db.info.backend_pid,)]
        if is_pooled and not self.options.listen_database:
            log.info("connected through a pooler: polling for jobs, because --listen-database is not set")
            self.close()
            self.connect_at = math.inf
            return
        query(self.db, "SELECT pgcursus.listen(t) FROM unnest(%s::text[]) t", [queue.name for queue in self.queues])

    def close(self) -> None:
        if self.db:
            self.db.close()
        self.db = None


class Unavailable(Exception):
    """A statement has failed, but may succeed on a new connection."""


class Worker:
    """Runs the jobs of `queues`, of which the first has the highest priority. Times are on the monotonic clock."""

    def __init__(self, load: Loader, queues: list[Queue], options: Options) -> None:
        self.load, self.queues, self.options = load, queues, options
        self.lease = timedelta(seconds=options.lease)
        self.slots: list[Slot] = []
        self.unsettled: list[tuple[RunningJob, Outcome]] = []
        self.listener = Listener(options, queues)
        self.db: psycopg.Connection[Any] | None = None
        self.connect_at = self.poll_at = self.spawn_at = 0.0
        self.paused_until = {queue: 0.0 for queue in queues}
        self.stop_at = math.inf  # when running jobs are interrupted

    @property
    def is_stopping(self) -> bool:
        return self.stop_at < math.inf

    def stop(self, *_: object) -> None:
        """The first signal lets running jobs finish, and the second interrupts them."""
        self.stop_at = 0 if self.is_stopping else time.monotonic() + self.options.shutdown_timeout

    def run(self) -> None:
        """Works until SIGTERM or SIGINT."""
        for number in signal.SIGTERM, signal.SIGINT:
            signal.signal(number, self.stop)
        log.info("worker started for queues %s", ", ".join(queue.name for queue in self.queues))
        try:
            while not self.is_stopping:
                if time.monotonic() >= self.spawn_at:
                    self.slots += [Slot(self.load) for _ in range(self.options.concurrency - len(self.slots))]
                self.step()
            log.info("worker is stopping")
            while (self.unsettled or any(slot.job for slot in self.slots)) and time.monotonic() < self.stop_at:
                self.step()
            self.interrupt_jobs()
        finally:
            self.close()

    def step(self) -> None:
        sources: list[Any] = [slot.pipe for slot in self.slots] + ([self.listener.db] if self.listener.db else [])
        multiprocessing.connection.wait(sources, TICK_SECONDS)
        for slot in list(self.slots):
            self.check(slot)
        if self.listener.has_notifications():
            self.poll_at = 0
        if time.monotonic() >= self.connect_at:
            with contextlib.suppress(Unavailable):
                self.extend_leases()
                self.settle_jobs()
                self.take_jobs()

    def interrupt_jobs(self) -> None:
        for slot in list(self.slots):
            self.check(slot)
        for slot in [slot for slot in self.slots if slot.job]:
            log.warning("%s was interrupted by the shutdown", slot.job)
            self.remove(slot, Outcome("release"))
        with contextlib.suppress(Unavailable):
            self.settle_jobs()
        for job, _ in self.unsettled:
            log.error("could not settle %s: it runs again when its lease expires", job)

    def close(self) -> None:
        """Also runs after an unexpected error. The jobs then run again when their leases expire."""
        for slot in self.slots:
            slot.pipe.close()
        deadline = time.monotonic() + 1  # for the processes to flush their output
        for slot in self.slots:
            slot.process.join(max(0, deadline - time.monotonic()))
            slot.kill()
        self.listener.close()
        if self.db:
            self.db.close()

    # ---- slots

    def start(self, slot: Slot, queue: Queue, job: RunningJob) -> None:
        with contextlib.suppress(OSError):  # the process has ended, which check() notices
            if not self.is_stopping:
                slot.pipe.send(job)
                slot.job, slot.timeout, slot.started_at = job, queue.timeout_of(job), time.monotonic()
                slot.extend_at = slot.started_at + self.options.lease / 3
                return
        self.unsettled.append((job, Outcome("release")))

    def check(self, slot: Slot) -> None:
        """Collects the slot's outcome, and removes the slot if its process has ended or its job has timed out."""
        try:
            outcome = slot.receive()
        except (EOFError, OSError):
            slot.process.join(1)
            error = f"the process ended with exit code {slot.process.exitcode}"
            log.error("%s: %s", slot.job or "slot without a job", error)
            self.remove(slot, Outcome("retry", error))
            if not slot.is_ready:  # the application cannot be imported at present
                self.spawn_at = time.monotonic() + ERROR_PAUSE_SECONDS
            return
        seconds = time.monotonic() - slot.started_at
        if slot.job and outcome:
            if not outcome.error:
                log.info("%s succeeded in %.3f s", slot.job, seconds)
            self.unsettled.append((slot.job, outcome))
            slot.job, self.poll_at = None, 0
        elif slot.job and seconds > slot.timeout:
            error = f"timed out after {slot.timeout:g} s"
            log.error("%s %s", slot.job, error)
            self.remove(slot, Outcome("retry", error))

    def remove(self, slot: Slot, outcome: Outcome) -> None:
        slot.kill()
        self.slots.remove(slot)
        if slot.job:
            self.unsettled.append((slot.job, outcome))

    # ---- the database

    @contextlib.contextmanager
    def connection(self) -> Iterator[psycopg.Connection[Any]]:
        """Yields the connection. Raises Unavailable for a transient error, and psycopg.Error for a rejected call."""
        try:
            self.db = self.db or connect(self.options.database)
            yield self.db
        except (ObjectNotInPrerequisiteState, LockNotAvailable):
            raise
        except (psycopg.OperationalError, ReadOnlySqlTransaction) as error:  # the latter after a failover
            log.warning("database error, reconnecting: %s", error)
            if self.db:
                self.db.close()
            self.db, self.connect_at = None, time.monotonic() + RECONNECT_SECONDS
            raise Unavailable from error

    def extend_leases(self) -> None:
        for slot in self.slots:
            if slot.job and time.monotonic() >= slot.extend_at:
                try:
                    with self.connection() as db:
                        query(db, "SELECT pgcursus.extend(%s, %s)", self.lease, slot.job.receipt)
                    slot.extend_at = time.monotonic() + self.options.lease / 3
                except ObjectNotInPrerequisiteState:
                    log.warning("%s is still running, but was acknowledged or has lost its lease", slot.job)
                    slot.extend_at = math.inf
                except psycopg.Error as error:
                    log.warning("could not extend the lease of %s: %s", slot.job, error)
                    slot.extend_at = time.monotonic() + self.options.lease / 10

    def settle_jobs(self) -> None:
        for job, outcome in list(self.unsettled):
            try:
                with self.connection() as db:
                    outcome.settle(db, job)
            except psycopg.Error as error:
                log.warning("could not %s %s: %s", outcome.action, job, error)
                if isinstance(error, LockNotAvailable):
                    continue
            self.unsettled.remove((job, outcome))

    def take_jobs(self) -> None:
        free = [slot for slot in self.slots if slot.is_ready and not slot.job]
        if time.monotonic() < self.poll_at:
            return
        for queue in self.queues:
            # A short batch does not mean that the queue is empty.
            while free and not self.is_stopping and (jobs := self.take(queue, len(free))):
                for job in jobs:
                    self.start(free.pop(), queue, job)
        if free:
            self.poll_at = time.monotonic() + self.options.poll_interval

    def take(self, queue: Queue, count: int) -> list[RunningJob]:
        if time.monotonic() >= self.paused_until[queue]:
            try:
                with self.connection() as db:
                    return queue.take(db, count, self.lease)
            except psycopg.Error as error:
                log.error('could not take jobs from queue "%s": %s', queue.name, error)
                if isinstance(error, (InvalidSchemaName, UndefinedObject)):
                    log.error('create the queue with "python -m pgcursus setup", or with Django\'s "migrate"')
                self.paused_until[queue] = time.monotonic() + ERROR_PAUSE_SECONDS
        return []

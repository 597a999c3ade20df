"""The worker: takes jobs, extends their leases and settles them, while a Supervisor runs them.

Both share one event loop, and the statements run in a thread. Timeouts, signals and the ends of leases therefore do not
depend on the database. Times are on the monotonic clock.
"""

import asyncio
import contextlib
import math
import os
import signal
import time
from argparse import Namespace
from datetime import timedelta

import psycopg
from psycopg.errors import InvalidSchemaName, ObjectNotInPrerequisiteState, UndefinedFunction, UndefinedObject

from ._connection import Connector, ThreadedConnection, Unavailable
from ._database import Row
from ._job import log
from ._queue import Queue
from ._relay import RECONNECT_SECONDS, SETUP_HINT, Relay
from ._supervisor import Delivery, Supervisor

TICK_SECONDS = 0.1  # the precision of all timers
ERROR_PAUSE_SECONDS = 5  # after take() has failed for a queue
SETTLE_SECONDS = 2  # at the shutdown, for the database to answer after the last job has ended
ACKNOWLEDGE = "SELECT pgcursus.acknowledge(VARIADIC %s::text[]);"
EXTEND = "SELECT pgcursus.extend(%s, VARIADIC %s::text[])"


class Worker:
    """Runs the jobs of `queues`, of which the first has the highest priority. `options` are those of the command line."""

    def __init__(self, queues: list[Queue], options: Namespace, connect: Connector, listen: Connector | None) -> None:
        self.queues, self.options, self.lease = (queues, options, timedelta(seconds=options.lease))
        self.loop = asyncio.get_running_loop()
        self.db = ThreadedConnection(connect)
        self.relay = Relay(listen or connect, listen is None, queues, options.poll_interval, self.wake_from_thread)
        self.jobs = Supervisor(options, self.step)
        self.may_have_work = asyncio.Event()  # for serve_database()
        self.poll_at, self.paused_until = 0.0, dict.fromkeys(queues, 0.0)
        self.failing: set[Queue] = set()
        self.healthy_at, self.exit_status = time.monotonic(), 0

    async def run(self) -> int:
        """Works until SIGTERM or SIGINT, or until it can make no progress. Returns the exit status."""
        for number in signal.SIGTERM, signal.SIGINT:
            self.loop.add_signal_handler(number, self.stop)
        log.info("worker started for queues %s", ", ".join(queue.name for queue in self.queues))
        self.relay.start()
        database = asyncio.create_task(self.serve_database())
        try:
            while not self.jobs.is_stopping or self.jobs.running:
                await self.tick(database)
                self.check_progress()
            self.jobs.stop_at = max(self.jobs.stop_at if self.jobs.ended else 0, time.monotonic() + SETTLE_SECONDS)
            while (self.jobs.ended or self.db.unanswered_since < math.inf) and time.monotonic() < self.jobs.stop_at:
                await self.tick(database)
            for delivery in self.jobs.ended:
                log.error("could not settle %s: it runs again when its lease expires", delivery.job)
        finally:
            self.relay.stop()
            if self.db.unanswered_since == math.inf:
                self.db.connection.close()
        return self.exit_status

    async def tick(self, database: asyncio.Task[None]) -> None:
        self.step()
        await asyncio.sleep(min(TICK_SECONDS, self.jobs.margin / 2))
        if database.done():
            database.result()  # raises its error
        if os.getpid() == 1:
            self.jobs.reap_orphans()

    def step(self) -> None:
        self.jobs.step()
        self.may_have_work.set()

    def wake(self) -> None:
        self.poll_at = 0
        self.may_have_work.set()

    def wake_from_thread(self) -> None:
        with contextlib.suppress(RuntimeError):  # the worker has stopped
            self.loop.call_soon_threadsafe(self.wake)

    def stop(self) -> None:
        """The first signal lets running jobs finish, and the second interrupts them."""
        if not self.jobs.is_stopping:
            log.info("worker is stopping")
        self.jobs.stop_at = 0 if self.jobs.is_stopping else time.monotonic() + self.options.shutdown_timeout
        self.step()

    def check_progress(self) -> None:
        now, is_busy = time.monotonic(), any(self.jobs.running.values())
        relay_since = self.relay.connection.sent_at if self.relay.connection.is_waiting else now
        if now - min(self.db.unanswered_since, relay_since) > 1:
            problem: str | None = "the database is unavailable or does not answer"
        elif self.jobs.watchdog.poll() is not None:
            problem = "the watchdog process has ended"
        elif is_busy:
            problem = None
        elif not self.jobs.can_run_jobs():
            problem = "no process has loaded the application"
        elif self.failing == set(self.queues):
            problem = "no queue can be read"
        else:
            problem = self.relay.problem
        if problem is None:
            self.healthy_at = now
        elif now - self.healthy_at > self.options.stall_timeout and not is_busy and not self.jobs.is_stopping:
            log.critical("worker is exiting after %g s without progress: %s", self.options.stall_timeout, problem)
            self.jobs.stop_at, self.exit_status = 0, 1

    # ---- the database

    async def serve_database(self) -> None:
        while True:
            await self.may_have_work.wait()
            self.may_have_work.clear()
            try:
                await self.extend_leases()
                await self.settle_jobs()
                await self.isolate_job()
                await self.take_jobs()
            except Unavailable as error:
                log.warning("database error, reconnecting: %s", error)
                await asyncio.sleep(min(RECONNECT_SECONDS, self.options.lease / 10))

    def note_lease(self, delivery: Delivery) -> None:
        """The database began the lease after the statement was sent, so it ends later than this."""
        delivery.lease_ends_at = self.db.connection.sent_at + self.options.lease
        delivery.extend_at = self.db.connection.sent_at + self.options.lease / 3

    async def extend_leases(self) -> None:
        now, held = time.monotonic(), self.jobs.waiting + self.jobs.running_jobs()
        if all(now < delivery.extend_at for delivery in held):
            return
        due = [delivery for delivery in held if now + self.options.lease / 6 >= delivery.extend_at]
        together = [delivery for delivery in due if not delivery.acknowledged_at]
        if len(together) > 1:
            with contextlib.suppress(psycopg.Error):
                await self.db.query(EXTEND, self.lease, [each.job.receipt for each in together], lock_timeout_ms=100)
                for delivery in together:
                    self.note_lease(delivery)
                due = [delivery for delivery in due if delivery not in together]
        for delivery in sorted(due, key=lambda delivery: delivery.acknowledged_at):
            await self.extend_lease(delivery)

    async def extend_lease(self, delivery: Delivery) -> None:
        try:
            # A task's acknowledgement locks the job until it commits, which must not delay the other leases.
            wait_ms = 1 if delivery.acknowledged_at else 100
            await self.db.query(EXTEND, self.lease, [delivery.job.receipt], lock_timeout_ms=wait_ms)
            self.note_lease(delivery)
            if delivery.acknowledged_at < self.db.connection.sent_at:  # it was rolled back
                delivery.acknowledged_at = 0
        except ObjectNotInPrerequisiteState:
            self.note_loss(delivery)
        except psycopg.Error as error:
            if not delivery.acknowledged_at:
                log.warning("could not extend the lease of %s: %s", delivery.job, error)
            delivery.extend_at = time.monotonic() + self.options.lease / 10

    def note_loss(self, delivery: Delivery) -> None:
        """The supervisor ends the job, unless its own acknowledgement is the cause."""
        margins = 3 if delivery.is_coroutine or delivery in self.jobs.waiting else 2
        delivery.lease_ends_at = min(delivery.lease_ends_at, time.monotonic() + margins * self.jobs.margin)
        delivery.extend_at = math.inf
        self.step()

    async def settle_jobs(self) -> None:
        due = [delivery for delivery in self.jobs.ended if time.monotonic() >= delivery.settle_at]
        completed = [delivery for delivery in due if delivery.outcome.action == "acknowledge"]
        if completed:
            # One transaction completes the jobs and takes their successors. After an error, each is tried separately.
            queue, count = self.queues[0], self.capacity() * (time.monotonic() >= self.paused_until[self.queues[0]])
            take, *parameters = queue.take(count, self.lease, is_concurrent=True) if count else ["SELECT WHERE false"]
            with contextlib.suppress(psycopg.Error):
                rows = await self.db.query(ACKNOWLEDGE + take, [each.job.receipt for each in completed], *parameters)
                self.jobs.ended = [delivery for delivery in self.jobs.ended if delivery not in completed]
                due, self.poll_at = [delivery for delivery in due if delivery not in completed], 0
                if count:
                    self.accept(queue, rows)
        for delivery in due:
            await self.settle_job(delivery)
            await self.extend_leases()

    async def settle_job(self, delivery: Delivery) -> None:
        job, outcome = delivery.job, delivery.outcome
        try:
            if outcome.action:
                await self.db.query(*delivery.queue.settle(job, outcome))
        except psycopg.Error as error:
            log.warning("could not %s %s: %s", outcome.action, job, error)
            if not isinstance(error, ObjectNotInPrerequisiteState) and time.monotonic() < delivery.lease_ends_at:
                delivery.settle_at = time.monotonic() + 1
                return
        self.jobs.ended.remove(delivery)
        self.poll_at = 0  # the next job of its key may be available now

    async def isolate_job(self) -> None:
        """Lets a job that must run alone start, after all others have ended."""
        waiting = self.jobs.waiting
        if any(self.jobs.running.values()) or any(each.is_isolated or not each.runs_alone for each in waiting):
            return
        for delivery in waiting[:1]:
            try:
                await self.db.query("SELECT pgcursus.isolate(%s)", delivery.job.receipt)
                delivery.is_isolated = True
                self.step()
            except psycopg.Error as error:
                log.warning("could not start %s: %s", delivery.job, error)
                self.note_loss(delivery)

    def capacity(self) -> int:
        held = self.jobs.waiting + self.jobs.running_jobs()
        if self.jobs.is_stopping or not self.jobs.can_run_jobs() or any(delivery.runs_alone for delivery in held):
            return 0
        return int(self.options.concurrency) - len(held)

    async def take_jobs(self) -> None:
        if time.monotonic() < self.poll_at or not self.capacity():
            return
        self.poll_at = time.monotonic() + self.options.poll_interval
        for queue in self.queues:
            if time.monotonic() >= self.paused_until[queue] and (count := self.capacity()):
                if await self.take(queue, count):
                    return self.wake()  # a short batch does not mean that the queue is empty
                await self.extend_leases()

    async def take(self, queue: Queue, count: int) -> bool:
        try:
            rows = await self.db.query(*queue.take(count, self.lease, is_concurrent=True))
        except psycopg.Error as error:
            is_missing = isinstance(error, (InvalidSchemaName, UndefinedObject, UndefinedFunction))
            log.error('could not take jobs from queue "%s": %s%s', queue.name, error, f"\n{SETUP_HINT}" * is_missing)
            self.failing.add(queue)
            self.pause(queue)
            return False
        except Unavailable:
            self.poll_at = 0
            raise
        return self.accept(queue, rows)

    def accept(self, queue: Queue, rows: list[Row]) -> bool:
        self.failing.discard(queue)
        if not rows and len(self.queues) > 1 and time.monotonic() - self.db.connection.sent_at > 0.4:
            self.pause(queue)  # it has waited for a lock, which must not throttle the other queues
        for row in rows:
            self.jobs.waiting.append(Delivery(queue, queue.running_job(row), self.options.concurrency > 1))
            self.note_lease(self.jobs.waiting[-1])
            self.healthy_at = time.monotonic()
        self.jobs.step()
        return bool(rows)

    def pause(self, queue: Queue) -> None:
        self.paused_until[queue] = time.monotonic() + ERROR_PAUSE_SECONDS
        self.loop.call_later(ERROR_PAUSE_SECONDS + TICK_SECONDS, self.wake)

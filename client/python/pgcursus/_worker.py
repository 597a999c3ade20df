"""The worker: takes jobs, extends their leases and settles them, while a Supervisor runs them.

Both share one event loop, and the statements run in a thread. Timeouts, signals and the ends of leases therefore do not
depend on the database. Times are on the monotonic clock. docs/internals/python-worker.md describes the whole.
"""

import asyncio
import contextlib
import functools
import os
import shlex
import signal
import time
from collections.abc import Callable
from datetime import timedelta

import psycopg
from psycopg.errors import (
    InvalidSchemaName,
    LockNotAvailable,
    ObjectNotInPrerequisiteState,
    UndefinedFunction,
    UndefinedObject,
)

from ._connection import LOCK_TIMEOUT_MS, Connector, ThreadedConnection, Unavailable
from ._database import Call, Row
from ._declaration import StoredQueue, compare
from ._deferral import Deferrals, Reason
from ._delivery import Delivery, Isolation, Lease, Settlement
from ._job import log
from ._operations import PAYLOAD
from ._options import WorkerOptions
from ._outcome import Action, Outcome
from ._output import printable
from ._peers import Presence
from ._queue import Queue
from ._relay import RECONNECT_SECONDS, Relay
from ._result import Result
from ._schema import INSTALLED, SETUP_HINT, Installation, packaged_migration
from ._supervisor import Supervisor

TICK_SECONDS = 0.1  # the precision of all timers
ERROR_PAUSE_SECONDS = 5  # after take() has failed for a queue
SLOW_TAKE_SECONDS = 0.4  # a take() that lasts longer has waited for a lock
SLOW_ANSWER_SECONDS = 1  # a statement that lasts longer counts as a lack of progress
FOLLOWER_POLL_FACTOR = 5  # the queue's leader polls for all workers; see _listener.py
SETTLE_RETRY_SECONDS = 1
SETTLE_SECONDS = 2  # at the shutdown, for the database to answer after the last job has ended
EMPTY_CHECK_SECONDS = 0.5  # between the checks of --until-empty
BLOCKED_CHECKS = 6  # so many of those without a job show that the waiting jobs are blocked, or have unknown tasks
DECLARATION_CHECK_SECONDS = 300  # between comparisons of the code with the database
MAX_BATCHED_RESULT_BYTES = 16384  # a larger result has its own statement, so that no statement delays the extensions

ACKNOWLEDGE = "SELECT pgcursus.acknowledge(VARIADIC %s::text[])"
EXTEND = "SELECT pgcursus.extend(%s, VARIADIC %s::text[])"
ISOLATE = "SELECT pgcursus.isolate(%s)"
END_ISOLATION = "SELECT pgcursus.isolate(%s, alone => false)"
IS_RUNNING = "SELECT state = 'running' AND attempts = %s FROM pgcursus.job_status(%s, %s, %s)"
QUEUES_WITH_WORK = "SELECT * FROM pgcursus.queues_with_work(%s::text[], %s::text[])"
# A row if jobs are waiting. It tells whether they may be behind an unavailable job of their key.
WAITING_JOBS = """SELECT (c.ordered AND b.scheduled + b.running + b.retrying > 0)
                         OR (c.max_running_per_key IS NOT NULL AND b.running > 0)
                    FROM pgcursus.queue_backlogs b
                    LEFT JOIN pgcursus.queue_configs c USING ("group")
                   WHERE b."group" = %s AND b.topic = %s AND b.oldest_waiting_at IS NOT NULL AND NOT b.paused"""
# Since when a job has been available. NULL if there is none, or if it may be behind an unavailable job of its key,
# or is waiting for a slot of max_running or max_running_per_key.
AVAILABLE_SINCE = """SELECT min(q.oldest_waiting_at)::text
                       FROM pgcursus.queues q
                       LEFT JOIN pgcursus.queue_configs c USING ("group")
                      WHERE q."group" = %s AND q.topic = %s AND c.paused IS NOT TRUE
                        AND (c.ordered AND q.taken + q.delayed > 0) IS NOT TRUE
                        AND (c.max_running_per_key IS NULL OR q.taken < c.max_running_per_key)
                        AND (c.max_running IS NULL
                             OR c.max_running > (SELECT sum(r.taken) FROM pgcursus.queues r WHERE r."group" = c."group"))"""


class Worker:
    """Runs the jobs of `queues`, of which the first has the highest priority."""

    def __init__(
        self, queues: list[Queue], options: WorkerOptions, connect: Connector, listen: Connector | None
    ) -> None:
        self._queues = queues
        self._options = options
        self._lease = timedelta(seconds=options.lease)
        self._loop = asyncio.get_running_loop()
        self._db = ThreadedConnection(connect)
        self._relay = Relay(
            listen or connect,
            may_be_pooled=listen is None,
            queues=queues,
            poll_interval=options.poll_interval,
            wake=functools.partial(self._call_from_thread, self._wake),
            on_connect=functools.partial(self._call_from_thread, self._verify_leases),
        )
        self._supervisor = Supervisor(options, self._step)
        self._deferrals = {queue: Deferrals(queue, self._db, options.poll_interval) for queue in queues}
        self._has_returned_job: set[Queue] = set()  # since the other workers were last told
        self._may_have_work = asyncio.Event()  # for _serve_database()
        self._poll_at = dict.fromkeys(queues, time.monotonic())  # the next take()
        self._paused_until: dict[Queue, float] = {}
        self._unread = set(queues)  # until take() succeeds, and after it has failed
        self._check_emptiness_at = time.monotonic()
        self._checks_without_job = 0
        self._check_declarations_at = time.monotonic()
        self._differences: list[str] = []  # between the code and the database, as last logged
        self._has_history = dict.fromkeys(queues, False)  # at that comparison
        self._available_checked_at = dict.fromkeys(queues, time.monotonic())
        self._available_since: dict[Queue, str | None] = dict.fromkeys(queues)  # at that check
        self._healthy_at = time.monotonic()
        self._exit_status = 0

    async def run(self) -> int:
        """Works until SIGTERM or SIGINT, or until it can make no progress. Returns the exit status."""
        for number in signal.SIGTERM, signal.SIGINT:
            self._loop.add_signal_handler(number, self._handle_signal)
        log.info("worker started for queues %s", ", ".join(queue.name for queue in self._queues))
        self._relay.start()
        database = asyncio.create_task(self._serve_database())
        try:
            while not self._supervisor.is_stopping or self._supervisor.slots:
                await self._tick(database)
                self._check_progress()
            await self._wait_for_settlements(database)
        finally:
            self._relay.stop()
            self._db.close()
        return self._exit_status

    async def _tick(self, database: asyncio.Task[None]) -> None:
        self._step()
        await asyncio.sleep(min(TICK_SECONDS, self._supervisor.margins.watchdog / 2))
        if database.done():
            database.result()  # raises its error
        if os.getpid() == 1:
            self._supervisor.reap_orphans()

    def _step(self) -> None:
        self._supervisor.step()
        if self._capacity() == 0:
            self._relay.set_busy(True)
        self._may_have_work.set()

    def _wake(self, queue: Queue, delay: float = 0) -> None:
        """Causes a take() within `delay` seconds, or as soon as the worker has room for a job."""
        self._poll_at[queue] = min(self._poll_at[queue], time.monotonic() + delay)
        if delay == 0:
            self._may_have_work.set()

    def _call_from_thread(self, function: Callable[..., None], *arguments: object) -> None:
        with contextlib.suppress(RuntimeError):  # the worker has stopped
            self._loop.call_soon_threadsafe(function, *arguments)

    # ---- stopping

    def _handle_signal(self) -> None:
        """The first signal lets running jobs finish, and the second interrupts them."""
        if self._supervisor.is_stopping:
            self._supervisor.stop_at = time.monotonic()
        else:
            log.info("worker is stopping")
            self._supervisor.stop_at = time.monotonic() + self._options.shutdown_timeout
        self._step()

    async def _wait_for_settlements(self, database: asyncio.Task[None]) -> None:
        """Outcomes that the database has not stored may use the rest of the shutdown timeout."""
        supervisor = self._supervisor
        assert supervisor.stop_at is not None
        earliest = time.monotonic() + SETTLE_SECONDS
        supervisor.stop_at = max(supervisor.stop_at, earliest) if supervisor.ended else earliest
        while (supervisor.ended or self._db.unanswered_since is not None) and time.monotonic() < supervisor.stop_at:
            await self._tick(database)
        for settlement in supervisor.ended:
            log.error("could not settle %s: it runs again when its lease expires", settlement.delivery.job)

    def _check_progress(self) -> None:
        now = time.monotonic()
        problem = self._find_problem(now)
        self._healthy_at = max(self._healthy_at, self._supervisor.last_began_at)
        if problem is None:
            self._healthy_at = now
        elif self._supervisor.is_running_jobs() or self._supervisor.is_stopping or self._has_blocked_outcome(now):
            return
        elif now - self._healthy_at > self._options.stall_timeout:
            log.critical("worker is exiting after %g s without progress: %s", self._options.stall_timeout, problem)
            self._supervisor.stop_at = now
            self._exit_status = 1

    def _has_blocked_outcome(self, now: float) -> bool:
        return any(each.is_blocked and now < each.delivery.lease.ends_at for each in self._supervisor.ended)

    def _find_problem(self, now: float) -> str | None:
        for since in self._db.unanswered_since, self._relay.unanswered_since:
            if since is not None and now - since > SLOW_ANSWER_SECONDS:
                return "the database is unavailable or does not answer"
        if self._supervisor.watchdog.process.poll() is not None:
            return "the watchdog process has ended"
        if self._supervisor.is_running_jobs():
            return None
        if self._supervisor.offered_jobs():
            return "no process begins the jobs that it is offered"
        if not self._supervisor.can_run_jobs():
            return "no process has loaded the application"
        if self._unread == set(self._queues):
            return "no queue can be read"
        return self._relay.problem

    async def _stop_if_empty(self) -> None:
        """For --until-empty. It asks the database, because a job may be waiting although take() has not returned it."""
        supervisor = self._supervisor
        if supervisor.is_stopping or supervisor.held_jobs() or supervisor.ended:
            return
        if self._unread or not self._relay.is_caught_up or time.monotonic() < self._check_emptiness_at:
            return
        self._check_emptiness_at = time.monotonic() + EMPTY_CHECK_SECONDS
        if self._relay.problem is None and self._capacity() > 0:
            self._checks_without_job += 1
        for queue in self._queues:
            self._wake(queue)
        for queue in self._queues:
            try:
                rows = await self._db.query(Call(WAITING_JOBS, [queue.group, queue.name]))
            except psycopg.Error as error:
                log.warning('could not count the jobs of queue "%s": %s', queue.name, error)
                return
            deferrals = self._deferrals[queue]
            if deferrals.has_jobs(Reason.OWN_FAILURE):
                return
            for (may_be_blocked,) in rows:
                may_stay = may_be_blocked or deferrals.has_jobs(Reason.UNKNOWN_TASK)
                if not may_stay or self._checks_without_job < BLOCKED_CHECKS:
                    return
        log.info("worker is stopping, because its queues have no available job")
        supervisor.stop_at = time.monotonic()

    # ---- the database

    async def _serve_database(self) -> None:
        while True:
            await self._may_have_work.wait()
            self._may_have_work.clear()
            try:
                await self._extend_leases()
                await self._settle_jobs()
                await self._update_deferrals()
                await self._update_isolation()
                await self._load_payloads()
                await self._check_declarations()
                await self._take_jobs()
                if self._options.until_empty:
                    await self._stop_if_empty()
            except Unavailable as error:
                log.warning("database error, reconnecting: %s", error)
                self._verify_leases()
                for queue in self._queues:
                    self._wake(queue)
                await asyncio.sleep(min(RECONNECT_SECONDS, self._options.lease / 10))

    async def _check_declarations(self) -> None:
        """Logs each difference between the code and the database once. A later deployment can cause new ones."""
        if time.monotonic() < self._check_declarations_at:
            return
        try:
            differences = await self._find_differences()
        except psycopg.Error as error:
            differences = [f"could not compare the declared queues with the database: {error}"]
        for difference in differences:
            if difference not in self._differences:
                log.warning("%s", difference)
        self._differences = differences
        self._check_declarations_at = time.monotonic() + DECLARATION_CHECK_SECONDS

    async def _find_differences(self) -> list[str]:
        installed = Installation.of(await self._db.query(Call(INSTALLED)))
        if installed.migration < packaged_migration():
            return [f"the schema pgcursus is missing or older than this package: {SETUP_HINT}"]
        messages = []
        for queue in self._queues:
            stored = StoredQueue.of(await self._db.query(StoredQueue.call(queue)))
            self._has_history[queue] = stored.settings is not None and bool(stored.settings.history)
            for difference in compare(queue, stored):
                message = f'queue "{queue.name}": {difference.finding}'
                messages.append(message if difference.change is None else f"{message}: {SETUP_HINT}")
        return messages

    # ---- leases

    def _new_lease(self) -> Lease:
        """The lease that the last statement has begun."""
        return Lease.requested_at(self._db.sent_at, self._options.lease)

    def _verify_leases(self) -> None:
        """Makes all extensions due. After a failover, the new server may lack a lease and give its job to another worker.

        A busy worker runs no statement between extensions, so the relay is usually the first to notice.
        """
        for delivery in self._supervisor.held_jobs():
            delivery.lease.extend_at = time.monotonic()
        self._may_have_work.set()

    async def _extend_leases(self) -> None:
        """Once a lease is due, those that are nearly due share its statement."""
        now = time.monotonic()
        held = self._supervisor.held_jobs()
        held += [settlement.delivery for settlement in self._supervisor.ended if settlement.keeps_lease]
        if not any(delivery.lease.is_due(now) for delivery in held):
            return
        due = [delivery for delivery in held if delivery.lease.is_due(now + self._options.lease / 6)]
        acknowledged = [delivery for delivery in due if delivery.is_acknowledged]
        others = [delivery for delivery in due if not delivery.is_acknowledged]
        if len(others) > 1 and await self._extend_together(others):
            others = []
        for delivery in others + acknowledged:
            await self._extend_lease(delivery)

    async def _extend_together(self, deliveries: list[Delivery]) -> bool:
        receipts = [delivery.job.receipt for delivery in deliveries]
        try:
            await self._db.query(Call(EXTEND, [self._lease, receipts]), lock_timeout_ms=100)
        except psycopg.Error:
            return False
        for delivery in deliveries:
            delivery.lease = self._new_lease()
        return True

    async def _extend_lease(self, delivery: Delivery) -> None:
        # A task's acknowledgement locks the job until it commits, which must not delay the other leases.
        lock_timeout_ms = 1 if delivery.is_acknowledged else 100
        try:
            await self._db.query(Call(EXTEND, [self._lease, [delivery.job.receipt]]), lock_timeout_ms)
        except ObjectNotInPrerequisiteState:
            self._supervisor.note_lost_lease(delivery)
            self._step()
        except psycopg.Error as error:
            if not delivery.is_acknowledged:
                log.warning("could not extend the lease of %s: %s", delivery.job, error)
            delivery.lease.extend_at = time.monotonic() + self._options.lease / 10
        else:
            delivery.lease = self._new_lease()
            if delivery.acknowledged_at is not None and delivery.acknowledged_at < self._db.sent_at:
                delivery.acknowledged_at = None  # it was rolled back

    # ---- settling

    async def _settle_jobs(self) -> None:
        due = [settlement for settlement in self._supervisor.ended if time.monotonic() >= settlement.due_at]
        completed = [settlement for settlement in due if fits_batch(settlement.outcome)]
        if completed and await self._acknowledge_and_take(completed):
            due = [settlement for settlement in due if not fits_batch(settlement.outcome)]
        for settlement in due:
            await self._settle_job(settlement)
            await self._extend_leases()

    async def _acknowledge_and_take(self, completed: list[Settlement]) -> bool:
        """One transaction completes the jobs and takes their successors. After an error, each is tried separately."""
        queue = self._queues[0]
        count = 0 if self._is_paused(queue) else self._capacity()
        call = self._acknowledgement_of(completed)
        if count > 0:
            call = call.then(self._begin_take(queue, count))
        try:
            rows = await self._db.query(call)
        except psycopg.Error:
            self._wake(queue)
            return False
        for settlement in completed:
            self._supervisor.ended.remove(settlement)
            if count == 0 or settlement.delivery.queue is not queue:
                self._wake(settlement.delivery.queue)  # the next job of its key may be available now
        if count > 0:
            self._accept(queue, rows)
        return True

    def _acknowledgement_of(self, completed: list[Settlement]) -> Call:
        """The jobs without a result share one call of acknowledge()."""
        calls = [self._call_of(settlement) for settlement in completed if settlement.outcome.result is not None]
        receipts = [settlement.delivery.job.receipt for settlement in completed if settlement.outcome.result is None]
        if receipts:
            calls.append(Call(ACKNOWLEDGE, [receipts]))
        return functools.reduce(Call.then, calls)

    def _call_of(self, settlement: Settlement) -> Call:
        """If the queue is known to have a history, the statement for an optional result need not look that up."""
        queue, job, result = settlement.delivery.queue, settlement.delivery.job, settlement.outcome.result
        if result is not None and self._has_history[queue]:
            return Result(result.text).call(job.group, job.receipt)
        return queue._settle(job, settlement.outcome)

    async def _settle_job(self, settlement: Settlement) -> None:
        delivery = settlement.delivery
        if settlement.outcome.action is Action.NONE:
            await self._check_acknowledgement(settlement)
        action = settlement.outcome.action
        if action is Action.RETRY:
            self._deferrals[delivery.queue].note_failure(delivery.job)
        # An open transaction with the task's acknowledgement locks the job, which must not delay the others.
        lock_timeout_ms = 1 if settlement.is_uncommitted else LOCK_TIMEOUT_MS
        try:
            if action is not Action.NONE:
                await self._db.query(self._call_of(settlement), lock_timeout_ms)
        except psycopg.Error as error:
            log.warning("could not %s %s: %s", action.value, delivery.job, error.diag.message_primary or error)
            replacement = settlement.outcome.without_refused_result(error)
            if replacement is not None:
                settlement.outcome = replacement
                self._has_history[delivery.queue] = False  # it may have lost it
                self._may_have_work.set()
                return
            settlement.error = error
            if delivery.is_acknowledged and isinstance(error, LockNotAvailable):
                settlement.is_uncommitted = True
                self._supervisor.end_open_transaction(settlement)
            has_lease = time.monotonic() < delivery.lease.ends_at
            if has_lease and not isinstance(error, ObjectNotInPrerequisiteState):
                settlement.due_at = time.monotonic() + SETTLE_RETRY_SECONDS
                return
        else:
            log_failure(settlement)
        self._supervisor.ended.remove(settlement)
        self._wake(delivery.queue)
        if action in (Action.RETRY, Action.RELEASE):
            self._has_returned_job.add(delivery.queue)

    async def _check_acknowledgement(self, settlement: Settlement) -> None:
        """An attempt has failed if the task has returned without committing its own acknowledgement."""
        job = settlement.delivery.job
        try:
            [(is_running,)] = await self._db.query(Call(IS_RUNNING, [job.attempt, job.group, job.topic, job.id]))
        except psycopg.Error as error:
            log.warning("could not check the acknowledgement of %s: %s", job, error)
            return
        if is_running:
            problem = "the task has acknowledged its job, but returned without committing that transaction"
            log.error("%s failed: %s", job, problem)
            settlement.outcome = Outcome(Action.RETRY, problem)
            settlement.is_uncommitted = True

    # ---- jobs that are left to other workers

    async def _update_deferrals(self) -> None:
        for queue, deferrals in self._deferrals.items():
            await deferrals.check_vanished_jobs()
            has_returned_job = queue in self._has_returned_job
            if (has_returned_job or deferrals.is_skipping) and deferrals.peers.is_check_due:
                await deferrals.peers.check(
                    self._relay.session, {each: self._leased_ids(each) for each in self._queues}
                )
            if has_returned_job and deferrals.peers.presence is Presence.PRESENT:
                self._relay.step_back(queue)
            self._has_returned_job.discard(queue)
            if deferrals.step():
                self._wake(queue)

    def _leased_ids(self, queue: Queue) -> list[int]:
        deliveries = self._supervisor.held_jobs() + [settlement.delivery for settlement in self._supervisor.ended]
        return [delivery.job.id for delivery in deliveries if delivery.queue is queue]

    # ---- jobs in an extra attempt

    async def _update_isolation(self) -> None:
        isolated = self._supervisor.isolated_job()
        waiting = self._supervisor.waiting
        if isolated is not None:
            if isolated.is_isolation_overdue(self._options):
                await self._end_isolation(isolated)
        elif waiting and not self._supervisor.offered_jobs():
            if all(delivery.isolation is Isolation.WANTED for delivery in waiting):
                await self._isolate(waiting[0])

    async def _isolate(self, delivery: Delivery) -> None:
        """The state changes first, so that no other job starts during the statement."""
        delivery.set_isolation(Isolation.DECLARING)
        delivery.needs_own_process = True
        try:
            await self._db.query(Call(ISOLATE, [delivery.job.receipt]))
            delivery.set_isolation(Isolation.DECLARED)
        except (psycopg.Error, Unavailable) as error:
            log.warning("could not isolate %s: %s", delivery.job, error)
            self._supervisor.note_lost_lease(delivery)
        self._step()

    async def _end_isolation(self, delivery: Delivery) -> None:
        try:
            await self._db.query(Call(END_ISOLATION, [delivery.job.receipt]), lock_timeout_ms=100)
        except psycopg.Error as error:
            log.warning("could not end the isolation of %s: %s", delivery.job, error)
        log.warning("%s has run alone for a lease, so the worker takes other jobs again", delivery.job)
        delivery.set_isolation(Isolation.GIVEN_UP)
        self._step()

    async def _load_payloads(self) -> None:
        """Reads the payloads that take() has omitted. That is the first step of their attempts."""
        for delivery in self._supervisor.startable_jobs():
            if delivery.lacks_payload:
                await self._load_payload(delivery)
                await self._extend_leases()
                self._step()

    async def _load_payload(self, delivery: Delivery) -> None:
        job = delivery.job
        problem = "the record no longer exists"
        try:
            [(job.payload,)] = await self._db.query(Call(PAYLOAD, [job.group, job.topic, job.id]))
        except LockNotAvailable:  # a migration is running; the lease bounds the wait
            return
        except (psycopg.Error, Unavailable, MemoryError) as error:
            problem = str(error) or type(error).__name__
        if job.payload is not None:
            delivery.lacks_payload = False
        elif delivery in self._supervisor.waiting:
            may_be_last = job.attempt > job.max_attempts  # the database may have been at fault
            outcome = Outcome(Action.RETRY, f"could not read the payload: {problem}", may_be_last=may_be_last)
            self._supervisor.end_waiting(delivery, outcome)

    # ---- taking

    def _capacity(self) -> int:
        """The number of jobs that the worker can take now."""
        if self._supervisor.is_stopping or not self._supervisor.can_run_jobs():
            return 0
        held = self._supervisor.held_jobs()
        if any(delivery.holds_up_worker for delivery in held):
            return 0
        return self._options.concurrency - len(held)

    async def _take_jobs(self) -> None:
        """A queue is served only while those before it have no available job, so these are asked first."""
        now = time.monotonic()
        due = [queue for queue in self._queues if now >= self._poll_at[queue]]
        if not due or self._capacity() == 0:
            return
        for queue in await self._without_empty_queues(self._queues[: self._queues.index(due[-1]) + 1]):
            count = self._capacity()
            if count == 0:
                return
            if self._is_paused(queue):
                self._poll_at[queue] = self._paused_until[queue]
            elif await self._take(queue, count):
                return
            await self._extend_leases()

    async def _without_empty_queues(self, queues: list[Queue]) -> list[Queue]:
        """One statement replaces the take() of each empty queue. Only take() reports an error or finds a deferred job."""
        asked = [queue for queue in queues if queue not in self._unread and not self._deferrals[queue].is_skipping]
        if len(asked) < 2:
            return queues
        for queue in asked:
            self._plan_poll(queue)
        call = Call(QUEUES_WITH_WORK, [[queue.group for queue in asked], [queue.name for queue in asked]])
        try:
            with_work = set(await self._db.query(call))
            empty = {queue for queue in asked if (queue.group, queue.name) not in with_work}
        except psycopg.Error:  # take() tells which queue is affected
            empty = set()
        remaining = [queue for queue in queues if queue not in empty]
        for queue in remaining:
            self._wake(queue)  # in case an earlier queue fills the worker
        self._relay.set_busy(self._capacity() == 0)
        return remaining

    def _plan_poll(self, queue: Queue) -> None:
        """Call it before the statement runs, so that a notification during it is not lost."""
        interval = self._options.poll_interval
        if self._relay.is_follower(queue):
            interval *= FOLLOWER_POLL_FACTOR
        self._poll_at[queue] = time.monotonic() + interval

    def _begin_take(self, queue: Queue, count: int) -> Call:
        self._plan_poll(queue)
        return self._deferrals[queue].take(count, self._lease, unsettled=self._leased_ids(queue))

    async def _take(self, queue: Queue, count: int) -> bool:
        """Returns whether it has received a job."""
        try:
            rows = await self._db.query(self._begin_take(queue, count))
        except psycopg.Error as error:
            message = str(error)
            if isinstance(error, LockNotAvailable):
                message = "lock timeout: an open transaction, such as an erasure or a migration, has locked it"
            if isinstance(error, (InvalidSchemaName, UndefinedObject, UndefinedFunction)):
                message += f"\n{SETUP_HINT}"
            if isinstance(error, UndefinedFunction):
                message += ", as the owner of the schema"
            log.error('could not take jobs from queue "%s": %s', queue.name, message)
            self._unread.add(queue)
            if len(self._queues) > 1 or not isinstance(error, LockNotAvailable):  # a migration's lock is brief
                self._pause(queue)
            return False
        has_job = self._accept(queue, rows)
        if not rows:
            await self._check_held_back_jobs(queue)
        return has_job

    async def _check_held_back_jobs(self, queue: Queue) -> None:
        """take() skips the jobs behind another transaction's lock. Two checks that find the same job reveal that."""
        if time.monotonic() < self._available_checked_at[queue] + self._options.stall_timeout / 2:
            return
        if self._relay.is_follower(queue) or self._relay.problem is not None:
            return
        self._available_checked_at[queue] = time.monotonic()
        try:
            since = None
            if await self._db.query(Call(QUEUES_WITH_WORK, [[queue.group], [queue.name]])):  # counting costs much more
                [(since,)] = await self._db.query(Call(AVAILABLE_SINCE, [queue.group, queue.name]))
        except psycopg.Error as error:
            log.warning('could not count the jobs of queue "%s": %s', queue.name, error)
            return
        if since is not None and since == self._available_since[queue]:
            log.warning(
                'queue "%s" has had available jobs since %s, but delivers none: '
                "an open transaction may have retried, cancelled or taken one of its jobs",
                queue.name,
                since,
            )
        self._available_since[queue] = since

    def _accept(self, queue: Queue, rows: list[Row]) -> bool:
        """Returns whether take() has leased a job."""
        self._unread.discard(queue)
        rows = self._deferrals[queue].kept_rows(rows)
        if rows:
            self._wake(queue)  # a short batch does not mean that the queue is empty
        elif len(self._queues) > 1 and time.monotonic() - self._db.sent_at > SLOW_TAKE_SECONDS:
            self._pause(queue)  # a lock on one queue must not throttle the others
        for row in rows:
            self._run_or_hand_back(Delivery(queue, row, self._new_lease(), self._options))
        self._supervisor.step()
        self._relay.set_busy(self._capacity() == 0)
        return bool(rows)

    def _run_or_hand_back(self, delivery: Delivery) -> None:
        deferrals = self._deferrals[delivery.queue]
        if not (delivery.awaits_task and deferrals.is_remembered(delivery.job)):
            self._checks_without_job = 0
        outcome = deferrals.decide(delivery)
        if outcome is not None:
            self._supervisor.hand_back(delivery, outcome)
            return
        if delivery.holds_up_worker and self._options.concurrency > 1:
            log.warning("%s runs alone, after the worker's other jobs have ended", delivery.job)
        self._supervisor.waiting.append(delivery)

    def _pause(self, queue: Queue) -> None:
        self._paused_until[queue] = time.monotonic() + ERROR_PAUSE_SECONDS
        self._poll_at[queue] = self._paused_until[queue]

    def _is_paused(self, queue: Queue) -> bool:
        return queue in self._paused_until and time.monotonic() < self._paused_until[queue]


def fits_batch(outcome: Outcome) -> bool:
    if outcome.result is not None and len(outcome.result.text) > MAX_BATCHED_RESULT_BYTES:
        return False
    return outcome.action is Action.ACKNOWLEDGE


def log_failure(settlement: Settlement) -> None:
    """Tells what has become of a job whose failure the queue has stored."""
    job = settlement.delivery.job
    outcome = settlement.outcome
    if outcome.error is None:
        return
    summary = printable(outcome.error.partition("\n")[0])
    if outcome.is_fatal(job):
        command = settlement.delivery.queue._queue_command
        arguments = shlex.join(["retry", job.group, job.topic, str(job.id)])
        log.error("%s is dead: %s\nTo run it again: %s %s", job, summary, command, arguments)
    else:
        log.warning("%s will be retried: %s", job, summary)

"""Leaves a job to the other workers if this one has failed its previous attempt, or does not know its task.

A worker that fails quickly calls take() most often, so it would get nearly all attempts of a job. Postponing the job
does not help: it is again the first to ask when the delay ends. The worker therefore releases the job, and its further
calls of take() skip it. The job stays at the front of the queue, where the next take() of any other worker finds it.

Each call pays for the jobs that it skips, so they are few. The rest are postponed, and come back to replace them.
A deferred job never reaches a slot, and uses no attempt. The queue has no state for any of this.

How long a job is skipped depends on whether the queue has other workers (_peers.py). When the wait for a retry ends,
the worker runs the job itself. A job that fails everywhere alternates between the workers without waiting.

The rule has these limits:

* A worker with a listening session does not notice workers that have none: those behind a pooler without
  --listen-database, and other clients of the queue.
* Two bad workers can use up a job's attempts between them. A worker that restarts has forgotten its failures.
* A worker that lacks the task counts as present. The last attempt of a job that only one worker knows, and fails, waits
  for BUSY_WORKER_SECONDS.

Times are on the monotonic clock. docs/internals/python-worker.md lists the deadlines.
"""

import collections
import dataclasses
import enum
import time
from collections.abc import Collection
from datetime import timedelta

import psycopg

from ._connection import ThreadedConnection
from ._database import Call, Row
from ._delivery import Delivery
from ._job import RunningJob, log
from ._outcome import Action, Outcome
from ._peers import Peers, Presence
from ._queue import Queue

IDLE_WORKER_SECONDS = 5  # for an idle worker to take a job, in addition to the poll interval
BUSY_WORKER_SECONDS = 300  # for a busy worker to take a job in its last attempt
MAX_STEP_SECONDS = 1  # a longer time between two steps is an outage, which the others have suffered too
MAX_SKIPPED_JOBS = 8  # for each reason
MAX_JOB_BYTES = 64 * 1024 * 1024  # the largest record that pgcursus stores
MIN_DELAY_SECONDS = 1  # of a postponement, which grows with the time that the job has waited
MAX_DELAY_SECONDS = 60
DELAY_FRACTION = 0.1
MAX_POSTPONEMENTS_PER_SECOND = 50  # longer delays keep a large number of jobs from coming back faster
MAX_REMEMBERED_JOBS = 100_000  # about 25 MB
MAX_LOGGED_TASKS = 100  # any producer can invent their names

# Surrounds the statement of Queue._take(), and releases the skipped jobs and any surplus. That happens in the transaction
# that has leased them, so the other workers never find them unavailable. Their rows have no receipt.
TAKE_AND_SKIP = """
    WITH taken AS MATERIALIZED ({take}),
         marked AS (SELECT *, row_number() OVER () AS position,
                           (id, delivery) IN (SELECT * FROM unnest(%s::bigint[], %s::int[])) AS is_skipped
                      FROM taken),
         chosen AS (SELECT *, NOT is_skipped AND row_number() OVER (ORDER BY is_skipped, position) <= %s AS is_kept
                      FROM marked)
    SELECT id, event_type, delivery, max_attempts, key, CASE WHEN is_kept THEN payload END, headers,
           CASE WHEN is_kept THEN receipt WHEN pgcursus.release(receipt) = 1 THEN NULL END, is_omitted, age
      FROM chosen
     ORDER BY position"""
IS_ANY_TAKEN = """
    SELECT EXISTS (SELECT FROM unnest(%s::bigint[], %s::int[]) AS u (id, attempt), pgcursus.job_status(%s, %s, u.id) s
                    WHERE s.state = 'completed' OR s.attempts >= u.attempt)"""


class Reason(enum.Enum):
    OWN_FAILURE = enum.auto()
    UNKNOWN_TASK = enum.auto()


@dataclasses.dataclass(slots=True)
class Deferral:
    id: int  # of the job
    attempt: int  # that is left to the others
    reason: Reason
    is_last_attempt: bool = False
    since: float | None = None  # when the worker first handed the job back
    waited_before: float = 0  # Deferrals._waited at that time
    skipped_since: float | None = None  # for an unknown task, until the next postponement


class Deferrals:
    """The jobs of one queue that this worker leaves to its `peers`."""

    def __init__(self, queue: Queue, db: ThreadedConnection, poll_interval: float) -> None:
        self.peers = Peers(queue, db)
        self._queue = queue
        self._db = db
        self._idle_worker_seconds = min(IDLE_WORKER_SECONDS + poll_interval, BUSY_WORKER_SECONDS)
        self._remembered: collections.OrderedDict[int, Deferral] = collections.OrderedDict()  # by ID
        self._skipped: dict[int, Deferral] = {}  # by ID
        self._expected: list[Deferral] = []  # the skipped jobs that the last take() has looked for
        self._vanished: list[Deferral] = []  # those that it has not found, until check_vanished_jobs()
        self._logged_tasks: set[str | None] = set()
        # A clock that runs only while a failed job is skipped. The others cannot take a job that is postponed or paused.
        self._waited = 0.0
        self._waited_before_taken = 0.0  # its value when another worker last took such a job
        self._stepped_at = time.monotonic()
        self._booked_until = time.monotonic()  # by the postponed jobs, if they come back at the maximum rate
        self._due_by = dict.fromkeys(Reason, time.monotonic())  # when the last postponed job comes back

    @property
    def is_skipping(self) -> bool:
        return bool(self._skipped)

    def has_jobs(self, reason: Reason) -> bool:
        """Whether jobs are skipped or postponed for this reason."""
        return self._count_skipped(reason) > 0 or time.monotonic() < self._due_by[reason]

    def is_remembered(self, job: RunningJob) -> bool:
        return job.id in self._remembered

    def note_failure(self, job: RunningJob) -> None:
        self._remember(Deferral(job.id, job.attempt + 1, Reason.OWN_FAILURE))

    # ---- skipping

    def take(self, count: int, lease: timedelta, unsettled: Collection[int]) -> Call:
        """Queue._take() for a worker. `unsettled` has the IDs of the jobs that it has yet to release."""
        self._expected = [deferral for deferral in self._skipped.values() if deferral.id not in unsettled]
        extra = len(self._expected)  # they must not use up either limit of take()
        call = self._queue._take(count + extra, lease, is_worker=True, extra_bytes=extra * MAX_JOB_BYTES)
        if not self._expected:
            return call
        parameters = [*call.parameters, *ids_and_attempts(self._expected), count]
        return Call(TAKE_AND_SKIP.format(take=call.statement), parameters)

    def kept_rows(self, rows: list[Row]) -> list[Row]:
        """Returns the rows of take() whose jobs the worker has leased."""
        released = {id for id, *_, receipt, _, _ in rows if receipt is None}
        for deferral in self._expected:
            if deferral.id not in released:
                self._skipped.pop(deferral.id, None)
                if deferral.reason is Reason.OWN_FAILURE:
                    self._vanished.append(deferral)
        return [row for row in rows if row[0] not in released]

    async def check_vanished_jobs(self) -> None:
        """While the other workers take deferred jobs, the wait for the remaining ones starts again.

        A job can also vanish because take() has skipped its partition, which must not prolong that wait.
        """
        if not self._vanished:
            return
        call = Call(IS_ANY_TAKEN, [*ids_and_attempts(self._vanished), self._queue.group, self._queue.name])
        self._vanished = []
        try:
            [(is_taken,)] = await self._db.query(call)
        except psycopg.Error as error:
            log.warning('could not check the deferred jobs of queue "%s": %s', self._queue.name, error)
            return
        if is_taken:
            self._waited_before_taken = self._waited
            self.peers.note_activity()

    def step(self) -> bool:
        """Stops skipping the jobs that have waited long enough, and returns whether there are any."""
        now = time.monotonic()
        if self._count_skipped(Reason.OWN_FAILURE) > 0:
            self._waited += min(now - self._stepped_at, MAX_STEP_SECONDS)
        self._stepped_at = now
        overdue = [id for id, deferral in self._skipped.items() if not self._may_skip(deferral)]
        for id in overdue:
            del self._skipped[id]
        return bool(overdue)

    # ---- deciding

    def decide(self, delivery: Delivery) -> Outcome | None:
        """Returns how to hand back a job that the last take() has leased, or None if this worker runs it."""
        job = delivery.job
        self._skipped.pop(job.id, None)
        deferral = self._find(job, delivery.awaits_task)
        if deferral is None:
            return None
        if not self.peers.is_current(self._db.sent_at):
            return Outcome(Action.RELEASE)  # the worker then looks for its peers, and takes the job again
        if deferral.reason is Reason.UNKNOWN_TASK:
            return self._defer_unknown_task(job, deferral)
        return self._defer_retry(job, deferral)

    def _find(self, job: RunningJob, awaits_task: bool) -> Deferral | None:
        """Also forgets a deferral that no longer applies."""
        reason = Reason.UNKNOWN_TASK if awaits_task else Reason.OWN_FAILURE
        deferral = self._remembered.pop(job.id, None)
        if deferral is None or deferral.attempt != job.attempt or deferral.reason is not reason:
            if not awaits_task:
                return None
            deferral = Deferral(job.id, job.attempt, reason)
        self._remember(deferral)
        return deferral

    def _remember(self, deferral: Deferral) -> None:
        self._remembered[deferral.id] = deferral
        if len(self._remembered) > MAX_REMEMBERED_JOBS:
            self._remembered.popitem(last=False)

    def _defer_retry(self, job: RunningJob, deferral: Deferral) -> Outcome | None:
        deferral.is_last_attempt = job.attempt >= job.max_attempts
        is_first_time = deferral.since is None
        if is_first_time:
            deferral.since = time.monotonic()
            deferral.waited_before = self._waited
        if not self._may_skip(deferral):
            if not is_first_time:
                log.warning("%s runs in this worker again, because no other has taken it", job)
            del self._remembered[job.id]
            return None
        if is_first_time:
            log.info("%s is left to other workers, because its previous attempt has failed in this one", job)
        return self._skip_or_postpone(deferral)

    def _defer_unknown_task(self, job: RunningJob, deferral: Deferral) -> Outcome:
        """The job can wait for long, so it is skipped only for a while after each postponement."""
        if job.task not in self._logged_tasks and len(self._logged_tasks) < MAX_LOGGED_TASKS:
            self._logged_tasks.add(job.task)
            log.warning("%s waits for a worker that knows its task, and so do further jobs of that task", job)
        deferral.since = deferral.since or time.monotonic()
        deferral.skipped_since = deferral.skipped_since or time.monotonic()
        if self._may_skip(deferral):
            return self._skip_or_postpone(deferral)
        return self._postpone(deferral)

    def _may_skip(self, deferral: Deferral) -> bool:
        if self.peers.presence is Presence.ABSENT:
            return False
        if deferral.reason is Reason.UNKNOWN_TASK:
            assert deferral.skipped_since is not None
            return time.monotonic() < deferral.skipped_since + self._idle_worker_seconds
        return self._waited < max(deferral.waited_before, self._waited_before_taken) + self._max_wait(deferral)

    def _max_wait(self, deferral: Deferral) -> float:
        """Only the last attempt can make the job a dead letter, so only that one is worth a long wait."""
        if self.peers.presence is Presence.PRESENT:
            return BUSY_WORKER_SECONDS if deferral.is_last_attempt else self._idle_worker_seconds
        return self._idle_worker_seconds if deferral.is_last_attempt else 0

    # ---- handing back

    def _count_skipped(self, reason: Reason) -> int:
        return len([deferral for deferral in self._skipped.values() if deferral.reason is reason])

    def _skip_or_postpone(self, deferral: Deferral) -> Outcome:
        if self._count_skipped(deferral.reason) >= MAX_SKIPPED_JOBS:
            return self._postpone(deferral)
        self._skipped[deferral.id] = deferral
        return Outcome(Action.RELEASE)

    def _postpone(self, deferral: Deferral) -> Outcome:
        assert deferral.since is not None
        now = time.monotonic()
        delay = min(max((now - deferral.since) * DELAY_FRACTION, MIN_DELAY_SECONDS), MAX_DELAY_SECONDS)
        self._booked_until = max(self._booked_until, now) + 1 / MAX_POSTPONEMENTS_PER_SECOND
        due_at = max(now + delay, self._booked_until)
        self._due_by[deferral.reason] = max(self._due_by[deferral.reason], due_at)
        deferral.skipped_since = None
        return Outcome(Action.POSTPONE, delay=due_at - now)


def ids_and_attempts(deferrals: list[Deferral]) -> tuple[list[int], list[int]]:
    return [deferral.id for deferral in deferrals], [deferral.attempt for deferral in deferrals]

"""A job in the worker, from take() until it is settled. docs/internals/python-worker.md shows its states.

A crash, a blocked loop and a MemoryError may be the fault of any job that has shared the process. They count as an
attempt, but never as the last one (Outcome.may_be_last). The same holds for the jobs of a worker that dies, through the
argument `concurrent` of take().

A job beyond its max_attempts is in an extra attempt, which must decide, so the job runs alone (Isolation). If the
worker gives that up, its death does not dead-letter the job. From the third extra attempt on, an isolation is never
given up, so a job that slowly kills its worker ends as well. A worker with one slot runs every job alone, and declares
the last regular attempt.

Times are on the monotonic clock. None stands for an event that has not happened or is not planned.
"""

import dataclasses
import enum
import time

from psycopg.errors import LockNotAvailable

from ._database import Row, seconds
from ._job import RunningJob
from ._options import WorkerOptions
from ._outcome import Outcome
from ._queue import Queue

STRICT_EXTRA_ATTEMPT = 3  # from this extra attempt on, only the timeouts of jobs limit an isolation
# Up to this age, a job with an unknown task waits for a newer worker. A deployment ends or is rolled back within a day.
UNKNOWN_TASK_SECONDS = 86400


class Isolation(enum.Enum):
    """A crash dead-letters only a job that ran alone. A job whose last attempt was shared therefore gets another."""

    NOT_NEEDED = enum.auto()
    WANTED = enum.auto()  # it waits until the worker's other jobs have ended
    DECLARING = enum.auto()  # isolate() is running
    DECLARED = enum.auto()  # the database knows that it runs alone
    GIVEN_UP = enum.auto()  # WANTED or DECLARED has lasted for a lease, so it runs beside other jobs


@dataclasses.dataclass
class Lease:
    ends_at: float  # not later than in the database
    extend_at: float
    is_lost: bool = False  # the database has refused to extend it

    @classmethod
    def requested_at(cls, sent_at: float, duration: float) -> "Lease":
        """The database begins a lease after the statement was sent."""
        return cls(ends_at=sent_at + duration, extend_at=sent_at + duration / 3)

    def is_due(self, by: float) -> bool:
        """Whether it must be extended by that time."""
        return not self.is_lost and self.extend_at <= by


@dataclasses.dataclass
class Interruption:
    """The worker is ending an attempt."""

    outcome: Outcome
    kill_at: float  # if the attempt has not ended by then
    is_noticed: bool = False  # the process has responded to the cancellation


class Delivery:
    def __init__(self, queue: Queue, row: Row, lease: Lease, options: WorkerOptions) -> None:
        """`row` is a result of Queue._take()."""
        self.queue = queue
        self.job = queue._running_job(row)
        *_, is_omitted, age_seconds = row
        self.lacks_payload: bool = is_omitted
        self.lease = lease
        self.timeout = seconds(queue._policy_of(self.job.task).timeout or queue.timeout)
        task = queue._find_task(self.job.task)
        self.awaits_task = task is None and bool(self.job.task) and age_seconds < UNKNOWN_TASK_SECONDS
        self.is_coroutine = task is not None and task._is_coroutine
        self.needs_own_process = not self.is_coroutine
        self.isolation = Isolation.WANTED if must_run_alone(self.job, options) else Isolation.NOT_NEEDED
        self.isolation_since = time.monotonic()
        self.begin_by: float | None = None  # once it is offered to a process
        self.began_at: float | None = None
        self.has_shared_process = False  # with another job that had begun
        self.acknowledged_at: float | None = None  # by the task, in a transaction that may still be open
        self.interruption: Interruption | None = None

    @property
    def has_begun(self) -> bool:
        return self.began_at is not None

    @property
    def holds_up_worker(self) -> bool:
        return self.isolation in (Isolation.WANTED, Isolation.DECLARING, Isolation.DECLARED)

    def as_fault_of_process(self, outcome: Outcome) -> Outcome:
        """Any job in a process may have crashed it, blocked its loop or used its memory."""
        if self.has_shared_process:
            return dataclasses.replace(outcome, may_be_last=False)
        return outcome

    def set_isolation(self, isolation: Isolation) -> None:
        self.isolation = isolation
        self.isolation_since = time.monotonic()

    def is_isolation_overdue(self, options: WorkerOptions) -> bool:
        """Whether it has kept the worker from running other jobs for a whole lease."""
        if options.concurrency == 1 or self.job.attempt - self.job.max_attempts >= STRICT_EXTRA_ATTEMPT:
            return False
        return self.holds_up_worker and time.monotonic() - self.isolation_since >= options.lease

    @property
    def is_acknowledged(self) -> bool:
        return self.acknowledged_at is not None

    @property
    def must_end_by(self) -> float | None:
        """When another worker can take the job. After an acknowledgement none can, unless that is rolled back."""
        return None if self.is_acknowledged else self.lease.ends_at


@dataclasses.dataclass(eq=False)
class Settlement:
    """A job whose attempt has ended, until the database knows the outcome."""

    delivery: Delivery
    outcome: Outcome
    due_at: float  # of the next try
    pid: int | None = None  # of the process that has run the job, if that outlived it
    is_uncommitted: bool = False  # the task has ended without committing its acknowledgement
    error: Exception | None = None  # of the last try

    @property
    def is_blocked(self) -> bool:
        """Whether it waits for another transaction, such as an erasure."""
        return isinstance(self.error, LockNotAvailable) and not self.delivery.is_acknowledged

    @property
    def keeps_lease(self) -> bool:
        """After other errors, the lease must expire, or the job would be held forever."""
        return self.is_blocked or (self.error is None and not self.delivery.is_acknowledged)


def must_run_alone(job: RunningJob, options: WorkerOptions) -> bool:
    if options.concurrency == 1:
        return job.attempt >= job.max_attempts
    return job.attempt > job.max_attempts

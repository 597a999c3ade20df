"""A job in the worker, from take() until it is settled. docs/internals/python-worker.md shows its states.

Times are on the monotonic clock. None stands for an event that has not happened or is not planned.
"""

import dataclasses
import enum

from ._database import seconds
from ._job import RunningJob
from ._options import WorkerOptions
from ._outcome import Outcome
from ._queue import Queue


class Isolation(enum.Enum):
    """A crash dead-letters only a job that ran alone. A job whose last attempt was shared therefore gets another."""

    NOT_NEEDED = enum.auto()
    WANTED = enum.auto()  # it waits until the worker's other jobs have ended
    DECLARED = enum.auto()  # the database knows that it runs alone


@dataclasses.dataclass
class Lease:
    ends_at: float  # not later than in the database
    extend_at: float
    is_lost: bool = False  # the database has refused to extend it

    @classmethod
    def requested_at(cls, sent_at: float, duration: float) -> "Lease":
        """The database begins a lease after the statement was sent."""
        return cls(ends_at=sent_at + duration, extend_at=sent_at + duration / 3)

    def is_due(self, time: float) -> bool:
        """Whether it must be extended by that time."""
        return not self.is_lost and time >= self.extend_at


@dataclasses.dataclass(frozen=True)
class Interruption:
    """The worker is ending an attempt."""

    outcome: Outcome
    kill_at: float  # if the attempt has not ended by then


class Delivery:
    def __init__(self, queue: Queue, job: RunningJob, lease: Lease, options: WorkerOptions) -> None:
        task = queue._find_task(job.task)
        self.queue = queue
        self.job = job
        self.lease = lease
        self.timeout = seconds(queue._policy_of(job.task).timeout or queue.timeout)
        self.is_coroutine = task is not None and task._is_coroutine
        self.isolation = Isolation.WANTED if must_run_alone(job, options) else Isolation.NOT_NEEDED
        self.started_at: float | None = None
        self.acknowledged_at: float | None = None  # by the task, in a transaction that may still be open
        self.interruption: Interruption | None = None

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


def must_run_alone(job: RunningJob, options: WorkerOptions) -> bool:
    if options.concurrency == 1:
        return job.attempt >= job.max_attempts
    return job.attempt > job.max_attempts

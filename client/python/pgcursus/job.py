"""A job, as the application that enqueued it and the task that runs it see it."""

import contextvars
import dataclasses
import traceback
from datetime import datetime, timedelta
from typing import Literal

from .database import Database, Duration, interval, query

MAX_ERROR_CHARACTERS = 4000  # what retry() and reject() keep


class PermanentError(Exception):
    """A task raises this if another attempt cannot succeed. The job becomes a dead letter at once."""


class RetryError(Exception):
    """A task raises this to replace the queue's backoff with a delay of its own. It counts as a failed attempt."""

    def __init__(self, message: str, *, delay: Duration) -> None:
        super().__init__(message)
        self.delay = interval(delay)


@dataclasses.dataclass(frozen=True)
class JobStatus:
    state: Literal["scheduled", "waiting", "running", "retrying", "completed", "dead", "cancelled", "unknown"]
    attempts: int | None
    error: str | None  # of the last failed attempt
    until: datetime | None  # when the delay, lease or backoff ends


@dataclasses.dataclass
class Job:
    """A handle for a job. It holds no connection; store `id`, and get the handle again with Queue.job()."""

    group: str
    topic: str
    id: int

    def status(self, db: Database) -> JobStatus:
        statement = "SELECT state, attempts, error, until FROM pgcursus.job_status(%s, %s, %s)"
        return JobStatus(*query(db, statement, self.group, self.topic, self.id)[0])

    def cancel(self, db: Database) -> bool:
        """Returns True if the job will not run once the transaction commits. A running job cannot be cancelled."""
        return bool(query(db, "SELECT pgcursus.cancel_job(%s, %s, %s)", self.group, self.topic, self.id)[0][0])


@dataclasses.dataclass
class RunningJob(Job):
    """One delivery of a job."""

    task: str | None
    attempt: int  # starts at 1
    key: bytes | None
    payload: bytes | None
    receipt: str
    is_acknowledged: bool = False

    def __str__(self) -> str:
        return f"job {self.id} ({self.task}, queue {self.topic}, attempt {self.attempt})"

    def acknowledge(self, db: Database) -> None:
        """Completes the job in the transaction of `db`, so that its writes are stored exactly once.

        Call it last before the commit. It raises the driver's error if the job has lost its lease.
        """
        query(db, "SELECT pgcursus.acknowledge(%s)", self.receipt)
        self.is_acknowledged = True


running_job: contextvars.ContextVar[RunningJob] = contextvars.ContextVar("running_job")


def current_job() -> RunningJob:
    """Returns the job that the calling task is running."""
    try:
        return running_job.get()
    except LookupError:
        raise RuntimeError("no job is running: the task was not called by a worker or by run_jobs()") from None


@dataclasses.dataclass(frozen=True)
class Outcome:
    """How an attempt ended. `action` names the SQL function that settles it, or is None if the task has done so."""

    action: Literal["acknowledge", "release", "retry", "reject"] | None
    error: str | None = None
    delay: timedelta | None = None

    @classmethod
    def of_success(cls, job: RunningJob) -> "Outcome":
        return cls(None if job.is_acknowledged else "acknowledge")

    @classmethod
    def of_failure(cls, error: BaseException) -> "Outcome":
        # The message comes first, because lists of jobs show only the beginning.
        text = "".join(traceback.format_exception_only(error) + traceback.format_exception(error))
        text = text.replace("\0", "\\0").encode(errors="backslashreplace").decode()  # valid as PostgreSQL text
        action: Literal["retry", "reject"] = "reject" if isinstance(error, PermanentError) else "retry"
        return cls(action, text[:MAX_ERROR_CHARACTERS], error.delay if isinstance(error, RetryError) else None)

    def settle(self, db: Database, job: RunningJob) -> None:
        if self.action == "retry":
            query(db, "SELECT pgcursus.retry(%s, %s::interval, %s)", job.receipt, self.delay, self.error)
        elif self.action == "reject":
            query(db, "SELECT pgcursus.reject(%s, reason => %s)", job.receipt, self.error)
        elif self.action:
            query(db, f"SELECT pgcursus.{self.action}(%s)", job.receipt)

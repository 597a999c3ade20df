"""A job, as the application that enqueues it and the task that runs it see it."""

import contextlib
import contextvars
import dataclasses
import logging
import traceback
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, TypeAlias

from ._database import AsyncDatabase, Call, Database, Duration, interval, query, query_async, seconds

log = logging.getLogger("pgcursus")

MAX_ERROR_CHARACTERS = 4000  # what retry() and reject() keep
MAX_DELAY_SECONDS = 365 * 86400  # what retry() and postpone() accept

Headers: TypeAlias = dict[str, str | bytes | None]  # bytes: not text that PostgreSQL can store


def bounded(delay: Duration) -> timedelta:
    """A delay is often computed, for example from a Retry-After time that has passed."""
    return timedelta(seconds=min(seconds(delay), MAX_DELAY_SECONDS) if seconds(delay) > 0 else 0)


class PermanentError(Exception):
    """A task raises this if another attempt cannot succeed. The job becomes a dead letter at once."""


class RetryError(Exception):
    """A task raises this to replace the backoff with a delay of its own. It counts as a failed attempt."""

    def __init__(self, message: str, *, delay: Duration | None) -> None:
        super().__init__(message)
        self.delay = None if delay is None else bounded(delay)


class Postpone(Exception):
    """A task raises this to run again after a delay. It does not count as an attempt."""

    def __init__(self, delay: Duration) -> None:
        super().__init__(delay)
        self.delay = bounded(delay)


@dataclasses.dataclass
class NewJob:
    """A job that has not been enqueued, from Task.prepare(). The hook around_enqueue may change it."""

    topic: str
    task: str
    payload: str  # JSON
    headers: Headers
    key: str | None = None
    idempotency_key: str | None = None
    at: datetime | None = None
    delay: timedelta | None = None


@dataclasses.dataclass(frozen=True)
class JobStatus:
    state: Literal["scheduled", "waiting", "running", "retrying", "completed", "dead", "cancelled", "unknown"]
    attempts: int | None
    error: str | None  # of the last failed attempt
    until: datetime | None  # when the delay, lease or backoff ends


STATUS = "SELECT state, attempts, error, until FROM pgcursus.job_status(%s, %s, %s)"
CANCEL = "SELECT pgcursus.cancel_job(%s, %s, %s)"
ACKNOWLEDGE = "SELECT pgcursus.acknowledge(%s::text)"


@dataclasses.dataclass
class Job:
    """A handle for a job. It holds no connection; store `id`, and get the handle again with Queue.job()."""

    group: str
    topic: str
    id: int

    def status(self, db: Database) -> JobStatus:
        return JobStatus(*query(db, STATUS, self.group, self.topic, self.id)[0])

    async def status_async(self, db: AsyncDatabase) -> JobStatus:
        return JobStatus(*(await query_async(db, STATUS, self.group, self.topic, self.id))[0])

    def cancel(self, db: Database) -> bool:
        """Returns True if the job will not run once the transaction commits. A running job cannot be cancelled."""
        return bool(query(db, CANCEL, self.group, self.topic, self.id)[0][0])

    async def cancel_async(self, db: AsyncDatabase) -> bool:
        return bool((await query_async(db, CANCEL, self.group, self.topic, self.id))[0][0])


@dataclasses.dataclass
class RunningJob(Job):
    """One delivery of a job."""

    task: str | None
    attempt: int  # starts at 1
    max_attempts: int  # of the task, or else of the queue
    key: bytes | None
    payload: bytes | None
    headers: Headers
    receipt: str
    is_acknowledged: bool = False
    _report: Callable[[bool], object] = dataclasses.field(default=bool, repr=False, compare=False)

    def __str__(self) -> str:
        task = self.task if self.task is None or self.task.isprintable() else repr(self.task)
        return f"job {self.id} ({task!s:.200}, queue {self.topic}, attempt {self.attempt})"

    @property
    def scheduled_at(self) -> datetime | None:
        """The time of this run in the schedule of a recurring job. None for other jobs."""
        try:
            milliseconds = int(self.headers.get("cursus-scheduled-at") or "")
            return datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(milliseconds=milliseconds)
        except (ValueError, OverflowError):
            return None

    def acknowledge(self, db: Database) -> None:
        """Completes the job in the transaction of `db`, so that its writes are stored exactly once.

        It raises the driver's error if the job has lost its lease.
        """
        with self._acknowledging():
            query(db, ACKNOWLEDGE, self.receipt)

    async def acknowledge_async(self, db: AsyncDatabase) -> None:
        with self._acknowledging():
            await query_async(db, ACKNOWLEDGE, self.receipt)

    @contextlib.contextmanager
    def _acknowledging(self) -> Iterator[None]:
        """Tells the worker first, because it would take the end of the lease for its loss."""
        before, self.is_acknowledged = self.is_acknowledged, True
        self._report(True)
        try:
            yield
        except BaseException:
            self.is_acknowledged = before
            raise
        finally:
            self._report(self.is_acknowledged)


running_job: contextvars.ContextVar[RunningJob] = contextvars.ContextVar("running_job")


def current_job() -> RunningJob:
    """Returns the job that the calling task is running."""
    try:
        return running_job.get()
    except LookupError:
        raise RuntimeError("no job is running: the task was not called by a worker or by run_jobs()") from None


def describe(error: BaseException) -> str:
    """The message comes first, because lists of jobs show only the beginning."""
    text = "".join(traceback.format_exception_only(error) + traceback.format_exception(error))
    text = text.replace("\0", "\\0").encode(errors="backslashreplace").decode()  # valid as PostgreSQL text
    return text[:MAX_ERROR_CHARACTERS]


@dataclasses.dataclass(frozen=True)
class Outcome:
    """How an attempt ended. `action` names the SQL function that settles it, or is None if the task has done so."""

    action: Literal["acknowledge", "release", "postpone", "retry", "reject"] | None
    error: str | None = None
    delay: Duration | None = None
    may_be_last: bool = True  # False: another job may have caused the failure, so it must not dead-letter this one

    @classmethod
    def of(cls, job: RunningJob, error: BaseException | None) -> "Outcome":
        if error is None:
            return cls(None if job.is_acknowledged else "acknowledge")
        cause: Any = error
        while type(cause).__name__.endswith("ExceptionGroup"):  # from a TaskGroup; the first error has ended it
            cause = cause.exceptions[0]
        if isinstance(cause, Postpone):
            return cls("postpone", delay=cause.delay)
        action: Literal["reject", "retry"] = "reject" if isinstance(cause, PermanentError) else "retry"
        return cls(action, describe(error), cause.delay if isinstance(cause, RetryError) else None)

    def call(self, job: RunningJob, backoff: float | None = None) -> Call:
        """The statement that settles the job. `backoff` is the task's, in seconds; None: the queue's."""
        delay = interval(backoff if self.delay is None else self.delay)
        if self.action == "retry":
            limit = job.max_attempts if self.may_be_last else max(job.max_attempts, job.attempt + 1)
            return ("SELECT pgcursus.retry(%s, %s::interval, %s, %s::int)", job.receipt, delay, self.error, limit)
        if self.action == "postpone":
            return "SELECT pgcursus.postpone(%s, %s::interval)", job.receipt, delay
        if self.action == "reject":
            return ("SELECT pgcursus.reject(%s::text, reason => %s::text)", job.receipt, self.error)
        assert self.action
        return f"SELECT pgcursus.{self.action}(%s::text)", job.receipt

"""A job, as the application that enqueues it and the task that runs it see it."""

import contextlib
import contextvars
import dataclasses
import json
import logging
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, TypeAlias

from ._database import AsyncDatabase, Call, Database, Duration, Row, query, query_async, seconds
from ._operations import Action, Subscription, change_job, change_job_async
from ._result import UNSTORABLE, Result, refusal_of

log = logging.getLogger("pgcursus")

MAX_DELAY_SECONDS = 365 * 86400  # what retry() and postpone() accept
NO_RESULT = sentinel("NO_RESULT")  # None is a result

Headers: TypeAlias = dict[str, str | bytes | None]  # bytes: not text that PostgreSQL can store


def bounded(delay: Duration) -> timedelta:
    """A delay is often computed, for example from a Retry-After time that has passed."""
    if seconds(delay) > 0:
        return timedelta(seconds=min(seconds(delay), MAX_DELAY_SECONDS))
    return timedelta(0)


class PermanentError(Exception):
    """A task raises this if another attempt cannot succeed. The job becomes a dead letter at once."""


class UnstorableResult(PermanentError):
    """The task has done its work, which another attempt would repeat."""


@contextlib.contextmanager
def encoding_result() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        raise UnstorableResult(f"{UNSTORABLE}: {error}") from error


@contextlib.contextmanager
def storing_result(result: Result | None) -> Iterator[None]:
    """Surrounds an acknowledgement on the application's connection."""
    try:
        yield
    except Exception as error:
        refusal = None if result is None else refusal_of(error)
        if refusal is None:
            raise
        raise UnstorableResult(refusal.message) from error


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
    duplicate_of: int | None = None  # the job that has used its idempotency key


class NoResultError(Exception):
    """Job.result() raises this if the job has no result, or none yet. `status` tells which."""

    def __init__(self, id: int, status: JobStatus) -> None:
        super().__init__(id, status)
        self.id = id
        self.status = status

    def __str__(self) -> str:
        match self.status.state:
            case "completed":
                reason = "its task does not have store_result, or the queue's history no longer has the job"
            case "dead":
                reason = "it is dead: " + (self.status.error or "no error is stored").partition("\n")[0]
            case "cancelled" | "unknown":
                reason = f"it is {self.status.state}"
            case _:
                return f"job {self.id} has no result yet: it is {self.status.state}"
        return f"job {self.id} has no result: {reason}"


STATUS = "SELECT state, attempts, error, until, duplicate_of FROM pgcursus.job_status(%s, %s, %s)"
RESULT = "SELECT state, attempts, error, until, duplicate_of, result::text FROM pgcursus.job_status(%s, %s, %s)"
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

    def result(self, db: Database) -> Any:
        """Returns the stored return value of the task, which may be None. It raises NoResultError instead of waiting."""
        return self._result_of(query(db, RESULT, self.group, self.topic, self.id)[0])

    async def result_async(self, db: AsyncDatabase) -> Any:
        return self._result_of((await query_async(db, RESULT, self.group, self.topic, self.id))[0])

    def cancel(self, db: Database) -> bool:
        """Returns True if the job will not run once the transaction commits. A running job cannot be cancelled."""
        return change_job(db, self._subscription, Action.CANCEL, self.id)

    async def cancel_async(self, db: AsyncDatabase) -> bool:
        return await change_job_async(db, self._subscription, Action.CANCEL, self.id)

    def retry(self, db: Database) -> bool:
        """Runs a dead job again from attempt 1, or ends a backoff or a postponement. Returns False for other jobs."""
        return change_job(db, self._subscription, Action.RETRY, self.id)

    async def retry_async(self, db: AsyncDatabase) -> bool:
        return await change_job_async(db, self._subscription, Action.RETRY, self.id)

    def discard(self, db: Database) -> bool:
        """Gives up on a dead job, which then counts as cancelled. Returns False for other jobs."""
        return change_job(db, self._subscription, Action.DISCARD, self.id)

    async def discard_async(self, db: AsyncDatabase) -> bool:
        return await change_job_async(db, self._subscription, Action.DISCARD, self.id)

    @property
    def _subscription(self) -> Subscription:
        return Subscription(self.group, self.topic)

    def _result_of(self, row: Row) -> Any:
        *status, text = row
        if text is None:
            raise NoResultError(self.id, JobStatus(*status))
        return json.loads(text)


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
    # Tells the worker about each change of is_acknowledged.
    _on_acknowledgement: Callable[[bool], None] | None = dataclasses.field(default=None, repr=False, compare=False)
    _needs_result: bool = dataclasses.field(default=False, repr=False, compare=False)  # its task has store_result

    def __str__(self) -> str:
        task = str(self.task)
        if not task.isprintable():
            task = repr(task)
        attempt = f"attempt {self.attempt} of {self.max_attempts}"
        if self.attempt > self.max_attempts:
            attempt = f"extra attempt {self.attempt}"
        return f"job {self.id} ({task:.200}, queue {self.topic}, {attempt})"

    @property
    def scheduled_at(self) -> datetime | None:
        """The time of this run in the schedule of a recurring job. None for other jobs."""
        try:
            milliseconds = int(self.headers.get("cursus-scheduled-at") or "")
            return datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(milliseconds=milliseconds)
        except (ValueError, OverflowError):
            return None

    def acknowledge(self, db: Database, *, result: object = NO_RESULT) -> None:
        """Completes the job in the transaction of `db`, so that its writes are stored exactly once.

        `result` takes the place of the task's return value, which comes too late. A task with store_result must pass it.
        The call raises PermanentError if the result cannot be stored, and the driver's error if the job has lost its lease.
        """
        encoded = self._encode_result(result)
        call = self._acknowledgement(encoded)
        with self._acknowledging(), storing_result(encoded):
            query(db, call.statement, *call.parameters)

    async def acknowledge_async(self, db: AsyncDatabase, *, result: object = NO_RESULT) -> None:
        encoded = self._encode_result(result)
        call = self._acknowledgement(encoded)
        with self._acknowledging(), storing_result(encoded):
            await query_async(db, call.statement, *call.parameters)

    def _encode_result(self, value: object) -> Result | None:
        if value is not NO_RESULT:
            with encoding_result():
                return Result.of(value)
        if self._needs_result:
            raise UnstorableResult(f"{UNSTORABLE}: a task with store_result must call acknowledge(db, result=...)")
        return None

    def _acknowledgement(self, result: Result | None) -> Call:
        return Call(ACKNOWLEDGE, [self.receipt]) if result is None else result.call(self.group, self.receipt)

    @contextlib.contextmanager
    def _acknowledging(self) -> Iterator[None]:
        """Tells the worker first, because it would take the end of the lease for its loss."""
        was_acknowledged = self.is_acknowledged
        self._set_acknowledged(True)
        try:
            yield
        except BaseException:
            self._set_acknowledged(was_acknowledged)
            raise
        self._set_acknowledged(True)  # again, so that the worker knows when the statement has ended

    def _set_acknowledged(self, is_acknowledged: bool) -> None:
        self.is_acknowledged = is_acknowledged
        if self._on_acknowledgement is not None:
            self._on_acknowledgement(is_acknowledged)


running_job: contextvars.ContextVar[RunningJob] = contextvars.ContextVar("running_job")


def current_job() -> RunningJob:
    """Returns the job that the calling task is running."""
    try:
        return running_job.get()
    except LookupError:
        raise RuntimeError("no job is running: the task was not called by a worker or by run_jobs()") from None

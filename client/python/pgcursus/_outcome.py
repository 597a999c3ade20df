"""How an attempt has ended, and the statement that reports it to the queue."""

import dataclasses
import enum
import traceback
from typing import Any

from ._database import Call, Duration, interval
from ._job import PermanentError, Postpone, RetryError, RunningJob

MAX_ERROR_CHARACTERS = 4000  # what retry() and reject() keep


class Action(enum.Enum):
    """The values name SQL functions."""

    NONE = "none"  # the task has acknowledged its job
    ACKNOWLEDGE = "acknowledge"
    RELEASE = "release"
    POSTPONE = "postpone"
    RETRY = "retry"
    REJECT = "reject"


@dataclasses.dataclass(frozen=True)
class Outcome:
    action: Action
    error: str | None = None
    delay: Duration | None = None  # None: the queue's backoff
    may_be_last: bool = True  # False: another job may have caused the failure, so it must not dead-letter this one

    @classmethod
    def of_success(cls, job: RunningJob) -> "Outcome":
        return cls(Action.NONE if job.is_acknowledged else Action.ACKNOWLEDGE)

    @classmethod
    def of_error(cls, error: BaseException) -> "Outcome":
        cause = first_error(error)
        if isinstance(cause, Postpone):
            return cls(Action.POSTPONE, delay=cause.delay)
        if isinstance(cause, PermanentError):
            return cls(Action.REJECT, describe(error))
        if isinstance(cause, RetryError):
            return cls(Action.RETRY, describe(error), cause.delay)
        return cls(Action.RETRY, describe(error))

    def call(self, job: RunningJob) -> Call:
        """The statement that settles the job."""
        match self.action:
            case Action.ACKNOWLEDGE | Action.RELEASE:
                return Call(f"SELECT pgcursus.{self.action.value}(%s::text)", [job.receipt])
            case Action.POSTPONE:
                return Call("SELECT pgcursus.postpone(%s, %s::interval)", [job.receipt, interval(self.delay)])
            case Action.RETRY:
                parameters = [job.receipt, interval(self.delay), self.error, self._max_attempts(job)]
                return Call("SELECT pgcursus.retry(%s, %s::interval, %s, %s::int)", parameters)
            case Action.REJECT:
                return Call("SELECT pgcursus.reject(%s::text, reason => %s::text)", [job.receipt, self.error])
        raise AssertionError(f"{job} is already settled")

    def _max_attempts(self, job: RunningJob) -> int:
        if self.may_be_last:
            return job.max_attempts
        return max(job.max_attempts, job.attempt + 1)


def first_error(error: BaseException) -> BaseException:
    """Unwraps the ExceptionGroup of a TaskGroup, which its first error has ended. Python 3.10 has it as a backport."""
    cause: Any = error
    while type(cause).__name__.endswith("ExceptionGroup"):
        cause = cause.exceptions[0]
    assert isinstance(cause, BaseException)
    return cause


def describe(error: BaseException) -> str:
    """The message comes first, because lists of jobs show only the beginning."""
    text = "".join(traceback.format_exception_only(error) + traceback.format_exception(error))
    text = text.replace("\0", "\\0").encode(errors="backslashreplace").decode()  # valid as PostgreSQL text
    return text[:MAX_ERROR_CHARACTERS]

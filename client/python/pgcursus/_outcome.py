"""How an attempt has ended, and the statement that reports it to the queue."""

import dataclasses
import enum

from ._database import Call, Duration, interval
from ._job import PermanentError, Postpone, RetryError, RunningJob
from ._result import Result, refusal_of
from ._traceback import describe, first_member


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
    is_out_of_memory: bool = False
    may_be_last: bool = True  # False: something else may have caused the failure, so it must not dead-letter the job
    result: Result | None = None  # for ACKNOWLEDGE

    @classmethod
    def of_success(cls, job: RunningJob, result: Result | None) -> "Outcome":
        return cls(Action.NONE) if job.is_acknowledged else cls(Action.ACKNOWLEDGE, result=result)

    @classmethod
    def of_error(cls, error: BaseException) -> "Outcome":
        error = original_error(error)
        cause = first_error(error)
        if isinstance(cause, Postpone):
            return cls(Action.POSTPONE, delay=cause.delay)
        if isinstance(cause, PermanentError):
            return cls(Action.REJECT, describe(error))
        if isinstance(cause, RetryError):
            return cls(Action.RETRY, describe(error), cause.delay)
        return cls(Action.RETRY, describe(error), is_out_of_memory=isinstance(cause, MemoryError))

    @property
    def is_success(self) -> bool:
        return self.action in (Action.ACKNOWLEDGE, Action.NONE)

    def is_fatal(self, job: RunningJob) -> bool:
        """Whether it makes the job a dead letter."""
        if self.action is Action.RETRY:
            return job.attempt >= self._max_attempts(job)
        return self.action is Action.REJECT

    def without_refused_result(self, error: Exception) -> "Outcome | None":
        """The outcome to store instead if `error`, from call(), means that the database refuses the result."""
        refusal = refusal_of(error)
        if self.result is None or refusal is None:
            return None
        if self.result.is_optional and refusal.lacks_history:
            return Outcome(Action.ACKNOWLEDGE)
        return Outcome(Action.REJECT, refusal.message)

    def call(self, job: RunningJob) -> Call:
        """The statement that settles the job."""
        match self.action:
            case Action.ACKNOWLEDGE:
                return job._acknowledgement(self.result)
            case Action.RELEASE:
                return Call("SELECT pgcursus.release(%s::text)", [job.receipt])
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


def original_error(error: BaseException) -> BaseException:
    """contextlib assigns the __traceback__ of a passing exception, which fails if that is a frozen dataclass."""
    is_replaced = isinstance(error, dataclasses.FrozenInstanceError) and "__traceback__" in str(error)
    if is_replaced and error.__context__ is not None:
        return error.__context__
    return error


def first_error(error: BaseException) -> BaseException:
    """Unwraps the ExceptionGroups of TaskGroups."""
    member = first_member(error)
    return original_error(error) if member is None else first_error(member)

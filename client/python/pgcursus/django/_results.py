"""Django's TaskResult for a job, from its state and its history. See "Task results" in Django's reference of tasks."""

import builtins
import enum
import json
import re
from concurrent.futures import CancelledError
from datetime import UTC, datetime
from typing import Any

from django.conf import settings
from django.tasks import base
from django.utils import timezone

from .._job import UnstorableResult
from .._operations import EndedAttempt, JobHistory

ENQUEUED_AT_HEADER = "django-enqueued-at"  # of a delayed job, whose record gets a new timestamp when it is due

_STATUSES = {
    "scheduled": base.TaskResultStatus.READY,
    "waiting": base.TaskResultStatus.READY,
    "retrying": base.TaskResultStatus.READY,
    "running": base.TaskResultStatus.RUNNING,
    "completed": base.TaskResultStatus.SUCCESSFUL,
    "dead": base.TaskResultStatus.FAILED,
    "cancelled": base.TaskResultStatus.FAILED,
    "unknown": base.TaskResultStatus.FAILED,  # only its history is left, in which it has not completed
}
# The beginning of an error from describe(). A SyntaxError has its location first.
_CLASS_NAME = re.compile(r'(?:File ".*\n(?: .*\n)*)?(\w+(?:\.[\w<>]+)*)(?:: |\n|\Z)')


class _ReturnValue(enum.Enum):
    NOT_KEPT = enum.auto()


class JobResult(base.TaskResult):  # type: ignore[type-arg]  # generic only in django-stubs
    @property
    def return_value(self) -> Any:
        """None would claim that the task has returned it."""
        value = super().return_value
        if value is _ReturnValue.NOT_KEPT:
            raise ValueError(f'the history of queue "{self.task.queue_name}" does not have the return value')
        return value


def new_result(task: Any, id: int, arguments: dict[str, Any], **fields: Any) -> JobResult:
    defaults: dict[str, Any] = {
        "enqueued_at": None,
        "started_at": None,
        "last_attempted_at": None,
        "finished_at": None,
        "errors": [],
        "worker_ids": [],
    }
    return JobResult(task=task, id=str(id), backend=task.backend, **arguments, **(defaults | fields))


def update(result: JobResult, **fields: Any) -> None:
    for name, value in fields.items():
        object.__setattr__(result, name, value)  # a TaskResult is frozen


def stored_result(task: Any, arguments: dict[str, Any], history: JobHistory) -> JobResult:
    job = history.job
    runs = [attempt for attempt in history.attempts if attempt.started_at is not None]
    starts = [start for start in (*(run.started_at for run in runs), job.started_at) if start is not None]
    result = new_result(
        task,
        job.id,
        arguments,
        status=_STATUSES[job.state],
        enqueued_at=_local(_enqueued_at(history)),
        started_at=_local(starts[0]) if starts else None,
        last_attempted_at=_local(starts[-1]) if starts else None,
        errors=_errors(history),
        worker_ids=[""] * _count_attempts(history, runs),  # Django counts the attempts by this list
    )
    if result.is_finished:
        update(result, finished_at=_local(history.attempts[-1].ended_at if history.attempts else job.failed_at))
    if job.state == "completed":
        update(result, _return_value=_return_value(history))
    return result


def class_path(kind: type[BaseException]) -> str:
    return f"{kind.__module__}.{kind.__qualname__}"


def _local(time: datetime | None) -> datetime | None:
    """As timezone.now() would have returned it."""
    if time is None or settings.USE_TZ:
        return time
    return timezone.make_naive(time, timezone.get_default_timezone())


def _enqueued_at(history: JobHistory) -> datetime | None:
    try:
        return datetime.fromisoformat((history.job.headers or {})[ENQUEUED_AT_HEADER]).astimezone(UTC)
    except KeyError, TypeError, ValueError:
        return history.job.timestamp


def _count_attempts(history: JobHistory, runs: list[EndedAttempt]) -> int:
    """The queue's own count starts again after a redrive, and the history may have lost the first attempts."""
    job = history.job
    count = len(runs) + 1 if job.state == "running" else len(runs)
    return max(count, job.attempts or 0, 1 if job.state == "completed" else 0)


def _return_value(history: JobHistory) -> Any:
    if not history.attempts or history.attempts[-1].outcome != "completed":
        return _ReturnValue.NOT_KEPT
    return None if history.result is None else json.loads(history.result)


def _errors(history: JobHistory) -> list[base.TaskError]:
    job = history.job
    texts = [attempt.error or "" for attempt in history.attempts if attempt.outcome in ("failed", "expired")]
    if not texts and job.attempts and job.error is not None:  # the queue itself keeps the last error
        texts = [job.error]
    errors = [base.TaskError(exception_class_path=_class_path_of(text), traceback=text) for text in texts]
    if not errors and _STATUSES[job.state] is base.TaskResultStatus.FAILED:  # it has never run
        kind = RuntimeError if job.state == "dead" else CancelledError
        errors.append(base.TaskError(exception_class_path=class_path(kind), traceback=job.error or "cancelled"))
    return errors


def _class_path_of(error: str) -> str:
    """The history has only the text. A timeout, a crash and an expired lease have no exception, so they get one."""
    found = _CLASS_NAME.match(error)
    name = found[1] if found else ""
    if name == class_path(UnstorableResult):
        return _class_path_of(error.partition("\nCaused by ")[2])
    if "." in name:
        return name
    builtin = getattr(builtins, name, None)
    if isinstance(builtin, type) and issubclass(builtin, BaseException):
        return class_path(builtin)
    return class_path(TimeoutError if error.startswith("timed out after ") else RuntimeError)

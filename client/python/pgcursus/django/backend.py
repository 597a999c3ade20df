"""The task backend. A job's event type is the task's import path, and its payload has "args" and "kwargs"."""

import collections
import dataclasses
import functools
import json
import sys
from datetime import UTC, datetime
from typing import Any

from asgiref.sync import ThreadSensitiveContext, iscoroutinefunction, sync_to_async
from django import tasks
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, close_old_connections, connection, connections, reset_queries
from django.tasks import base, exceptions, signals
from django.tasks.backends.base import BaseTaskBackend
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

from .. import _operations as operations
from .._declaration import Schedule
from .._job import PermanentError, Postpone, RunningJob, UnstorableResult, current_job, encoding_result, log
from .._operations import JobDetails, Subscription
from .._outcome import first_error, original_error
from .._queue import Queue
from .._result import Result
from .._task import Policy, Task, finish_call, finish_call_now
from .._traceback import describe
from . import load_queues
from ._results import ENQUEUED_AT_HEADER, JobResult, class_path, new_result, stored_result, update

_HOOKS = "lifespan", "around_enqueue", "around_job"

# By backend and queue. Django creates a backend for each thread.
_schedules: dict[tuple[str, str], dict[str, Schedule]] = collections.defaultdict(dict)


class Backend(BaseTaskBackend):
    """Enqueues in the current transaction of the default database. OPTIONS are the arguments of each Queue."""

    supports_defer = True
    supports_async_task = True
    supports_get_result = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        names = params.get("QUEUES", [tasks.DEFAULT_TASK_QUEUE_NAME])  # self.queues has lost their order
        if not names:
            raise ImproperlyConfigured(f'QUEUES of task backend "{alias}" must name at least one queue')
        options = dict(self.options)
        for hook in _HOOKS:
            if isinstance(options.get(hook), str):
                options[hook] = _lazy_hook(options[hook])
        self._job_queues = {name: _DjangoQueue(alias, name, **options) for name in names}

    def check(self, **kwargs: Any) -> list[checks.CheckMessage]:
        """A warning only, because the tests of a project may use SQLite."""
        if connection.vendor == "postgresql":
            return []
        problem = f'jobs need PostgreSQL, but database "{connection.alias}" uses {connection.vendor}'
        hint = 'Set its ENGINE in DATABASES to "django.db.backends.postgresql".'
        return [checks.Warning(problem, hint=hint, id="pgcursus.W001")]

    def _as_task(self, task: Any) -> Task[..., Any]:
        self.validate_task(task)
        declared = self._job_queues[task.queue_name]._find_task(task.module_path)
        if declared is None:
            raise exceptions.InvalidTask(
                f'task "{task.module_path}" is not declared for queue "{task.queue_name}" of backend "{self.alias}": '
                "assign the result of using() to a global variable in the module of the task"
            )
        at = task.run_after
        if at is not None and timezone.is_naive(at):
            at = timezone.make_aware(at)
        return declared.using(at=at)

    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any:
        now = timezone.now()
        headers = {} if task.run_after is None else {ENQUEUED_AT_HEADER: datetime.now(UTC).isoformat()}
        job = self._as_task(task).using(headers=headers).enqueue(connection, *args, **kwargs)
        arguments: Any = normalize_json({"args": args, "kwargs": kwargs})
        result = new_result(task, job.id, arguments, status=base.TaskResultStatus.READY, enqueued_at=now)
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        """The ID of a job does not name its queue, so each is asked."""
        try:
            id = operations.parse_id(str(result_id))
        except ValueError:
            raise exceptions.TaskResultDoesNotExist(result_id) from None
        for queue in self._job_queues.values():
            result = queue._find_result(id)
            if result is not None:
                return result
        raise exceptions.TaskResultDoesNotExist(result_id)


@functools.cache
def _lazy_hook(path: str) -> Any:
    """The function is imported when it is called, because its module may itself declare tasks."""
    return lambda *arguments: import_string(path)(*arguments)


class _DjangoQueue(Queue):
    _queue_command = "python manage.py pgcursus_queue"

    def __init__(self, alias: str, name: str, **options: Any) -> None:
        super().__init__(name, **options)
        self.alias = alias
        self._schedules = _schedules[alias, name]

    def _wrap(self, task: Any) -> Task[..., Any]:
        policy = getattr(task.func, "pgcursus_policy", Policy())
        return _DjangoTask(self, task.module_path, task.func, policy, declaration=task)

    def _find_task(self, name: str | None) -> Task[..., Any] | None:
        """The name comes from a record, so it must not import a module, or select a task of another queue."""
        if name and name not in self.tasks:
            module = sys.modules.get(name.rpartition(".")[0])
            for value in list(getattr(module, "__dict__", {}).values()):
                if self._is_declaration(value, name):
                    self.tasks[name] = self._wrap(value)
        return super()._find_task(name)

    def _is_declaration(self, value: Any, name: str) -> bool:
        """Whether a global variable declares the task `name` for this queue."""
        if not issubclass(type(value), base.Task):  # isinstance() would evaluate lazy objects
            return False
        return bool(value.module_path == name and value.backend == self.alias and value.queue_name == self.name)

    def _decode(self, payload: bytes | None) -> dict[str, Any]:
        arguments: dict[str, Any] = {"args": [], "kwargs": {}} | super()._decode(payload)
        if [type(value) for value in arguments.values()] != [list, dict]:
            raise PermanentError('invalid job: the payload of a task of Django is {"args": [...], "kwargs": {...}}')
        return arguments

    def _find_result(self, id: int) -> JobResult | None:
        """None also if the job does not name a task of this queue."""
        history = operations.read_history(connection, Subscription(self.group, self.name), id)
        if history is None:
            return None
        if self._find_task(history.job.event_type) is None:
            load_queues()  # this process may not have imported its module yet
        task = self._find_task(history.job.event_type)
        if not isinstance(task, _DjangoTask):
            return None
        return stored_result(task.declaration, self._arguments_of(history.job), history)

    def _arguments_of(self, job: JobDetails) -> dict[str, Any]:
        """They are empty if the record is gone, or is not a valid job."""
        payload = job.payload.encode() if isinstance(job.payload, str) else job.payload
        if len(payload or b"") < (job.payload_bytes or 0):
            payload = operations.read_payload(connection, Subscription(self.group, self.name), job.id)
        try:
            return self._decode(payload)
        except PermanentError:
            return self._decode(None)

    def _run(self, job: RunningJob) -> Result | None:
        if connection.in_atomic_block:  # the transaction of a test
            return super()._run(job)
        _clean_connections()
        try:
            return super()._run(job)
        finally:
            _clean_connections()

    async def _run_async(self, job: RunningJob) -> Result | None:
        # As for a request under ASGI, the job's synchronous calls have a thread, and so a connection, of their own.
        async with ThreadSensitiveContext():
            try:
                return await super()._run_async(job)
            finally:
                await sync_to_async(_close_connections)()


def _close_connections() -> None:
    if not connection.in_atomic_block:  # the transaction of a test
        connections.close_all()


def _clean_connections() -> None:
    """Does what Django does around a request. A transaction that is still open would swallow all later writes."""
    reset_queries()
    close_old_connections()
    for each in connections.all(initialized_only=True):
        if each.in_atomic_block:
            del connections[each.alias]
            raise RuntimeError(f'the task has left an atomic block open on database "{each.alias}"')


@dataclasses.dataclass(frozen=True)
class _DjangoTask(Task[..., Any]):
    declaration: Any = None  # Django's Task

    @property
    def _is_coroutine(self) -> bool:
        return bool(iscoroutinefunction(self.function))

    def _encode(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        return normalize_json({"args": args, "kwargs": kwargs})

    def _run(self, arguments: dict[str, Any]) -> Result | None:
        result, context = self._start(arguments)
        try:
            value = finish_call_now(self.declaration.call(*context, *result.args, **result.kwargs))
        except BaseException as error:
            _finish(result, None, error)
            raise
        return self._complete(result, value)

    async def _run_async(self, arguments: dict[str, Any]) -> Result | None:
        result, context = await sync_to_async(self._start)(arguments)  # signal receivers may use the database
        try:
            value = await finish_call(self.declaration.acall(*context, *result.args, **result.kwargs))
        except BaseException as error:
            await sync_to_async(_finish)(result, None, error)
            raise
        return await sync_to_async(self._complete)(result, value)

    def _complete(self, result: JobResult, value: object) -> Result | None:
        try:
            stored = self._result_of(value)
        except UnstorableResult as error:
            _finish(result, None, error)
            raise
        _finish(result, value, None)
        return stored

    def _result_of(self, value: object) -> Result | None:
        """As in Django's own backends, a value that is not JSON fails the task. A queue without a history drops any value.

        None is not stored, so that the worker can acknowledge many such jobs with one call.
        """
        if value is None or self.queue._declines_history:
            return None
        job = current_job()
        if job.is_acknowledged:
            log.warning("%s has acknowledged itself, so its return value is not stored: pass it as result=...", job)
            return None
        try:
            with encoding_result():
                return Result.of(json.loads(json.dumps(normalize_json(value))), is_optional=True)  # keys become str
        except UnstorableResult:
            if _has_history(self.queue):
                raise
            return None

    def _start(self, arguments: dict[str, Any]) -> tuple[JobResult, list[Any]]:
        """Returns the TaskResult, and the arguments that precede the job's own."""
        job = current_job()
        now = timezone.now()
        result = new_result(
            self.declaration,
            job.id,
            arguments,
            status=base.TaskResultStatus.RUNNING,
            started_at=now,
            last_attempted_at=now,
            worker_ids=[""] * job.attempt,  # Django counts the attempts by this list
        )
        signals.task_started.send(Backend, task_result=result)
        context: list[Any] = [base.TaskContext(task_result=result)] if self.declaration.takes_context else []
        return result, context


def _finish(result: JobResult, value: Any, error: BaseException | None) -> None:
    if error is not None and isinstance(first_error(error), Postpone):  # the job has not finished
        return
    status = base.TaskResultStatus.SUCCESSFUL if error is None else base.TaskResultStatus.FAILED
    if error is not None:
        error = original_error(error)
        cause = (error.__cause__ or error) if isinstance(error, UnstorableResult) else error
        result.errors.append(base.TaskError(exception_class_path=class_path(type(cause)), traceback=describe(error)))
    update(result, status=status, finished_at=timezone.now(), _return_value=value)
    signals.task_finished.send(Backend, task_result=result)


def _has_history(queue: Queue) -> bool:
    try:
        return operations.has_history(connection, queue.group)
    except DatabaseError:  # an older schema, or a job that must not run again merely because this has failed
        return False

"""The task backend. A job's event type is the task's import path, and its payload has "args" and "kwargs"."""

import collections
import dataclasses
import functools
import sys
from typing import Any

from asgiref.sync import ThreadSensitiveContext, iscoroutinefunction, sync_to_async
from django import tasks
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import close_old_connections, connection, connections, reset_queries
from django.tasks import base, exceptions, signals
from django.tasks.backends.base import BaseTaskBackend
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

from .._declaration import Schedule
from .._job import PermanentError, Postpone, RunningJob, current_job
from .._outcome import first_error, original_error
from .._queue import Queue
from .._task import Policy, Task, finish_call, finish_call_now
from .._traceback import describe

_HOOKS = "lifespan", "around_enqueue", "around_job"

# By backend and queue. Django creates a backend for each thread.
_schedules: dict[tuple[str, str], dict[str, Schedule]] = collections.defaultdict(dict)


class Backend(BaseTaskBackend):
    """Enqueues in the current transaction of the default database. OPTIONS are the arguments of each Queue."""

    supports_defer = True
    supports_async_task = True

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
        job = self._as_task(task).enqueue(connection, *args, **kwargs)
        arguments: Any = normalize_json({"args": args, "kwargs": kwargs})
        result = _task_result(task, job.id, arguments, status=base.TaskResultStatus.READY, enqueued_at=timezone.now())
        signals.task_enqueued.send(type(self), task_result=result)
        return result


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

    def _decode(self, job: RunningJob) -> dict[str, Any]:
        arguments: dict[str, Any] = {"args": [], "kwargs": {}} | super()._decode(job)
        if [type(value) for value in arguments.values()] != [list, dict]:
            raise PermanentError('invalid job: the payload of a task of Django is {"args": [...], "kwargs": {...}}')
        return arguments

    def _run(self, job: RunningJob) -> None:
        if connection.in_atomic_block:  # the transaction of a test
            return super()._run(job)
        _clean_connections()
        try:
            super()._run(job)
        finally:
            _clean_connections()

    async def _run_async(self, job: RunningJob) -> None:
        # As for a request under ASGI, the job's synchronous calls have a thread, and so a connection, of their own.
        async with ThreadSensitiveContext():
            try:
                await super()._run_async(job)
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

    def _run(self, arguments: dict[str, Any]) -> None:
        result, context = self._start(arguments)
        try:
            value = finish_call_now(self.declaration.call(*context, *result.args, **result.kwargs))
        except BaseException as error:
            _finish(result, None, error)
            raise
        _finish(result, value, None)

    async def _run_async(self, arguments: dict[str, Any]) -> None:
        result, context = await sync_to_async(self._start)(arguments)  # signal receivers may use the database
        try:
            value = await finish_call(self.declaration.acall(*context, *result.args, **result.kwargs))
        except BaseException as error:
            await sync_to_async(_finish)(result, None, error)
            raise
        await sync_to_async(_finish)(result, value, None)

    def _start(self, arguments: dict[str, Any]) -> tuple[Any, list[Any]]:
        """Returns the TaskResult, and the arguments that precede the job's own."""
        job = current_job()
        now = timezone.now()
        result = _task_result(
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


def _finish(result: Any, value: Any, error: BaseException | None) -> None:
    if error is not None and isinstance(first_error(error), Postpone):  # the job has not finished
        return
    status = base.TaskResultStatus.SUCCESSFUL if error is None else base.TaskResultStatus.FAILED
    if error is not None:
        error = original_error(error)
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        result.errors.append(base.TaskError(exception_class_path=path, traceback=describe(error)))
    for name, field in {"status": status, "finished_at": timezone.now(), "_return_value": value}.items():
        object.__setattr__(result, name, field)  # a TaskResult is frozen
    signals.task_finished.send(Backend, task_result=result)


def _task_result(task: Any, id: int, arguments: dict[str, Any], **fields: Any) -> Any:
    defaults: dict[str, Any] = {
        "enqueued_at": None,
        "started_at": None,
        "last_attempted_at": None,
        "finished_at": None,
        "errors": [],
        "worker_ids": [],
    }
    return base.TaskResult(task=task, id=str(id), backend=task.backend, **arguments, **(defaults | fields))

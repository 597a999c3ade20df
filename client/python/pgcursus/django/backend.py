"""The task backend. A job's event type is the task's import path, and its payload has "args" and "kwargs"."""

import collections
import dataclasses
import functools
import sys
from typing import Any

import django
from asgiref.sync import ThreadSensitiveContext, iscoroutinefunction, sync_to_async
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import close_old_connections, connection, connections, reset_queries
from django.utils import timezone
from django.utils.module_loading import import_string

from .._database import Call
from .._job import Outcome, PermanentError, RunningJob, current_job, describe
from .._queue import Queue
from .._task import Policy, Task, finish_call, finish_call_now

if django.VERSION < (6, 0) or apps.is_installed("django_tasks"):
    import django_tasks as tasks
    from django_tasks import base, exceptions, signals
    from django_tasks.backends.base import BaseTaskBackend
    from django_tasks.utils import normalize_json
else:
    from django import tasks
    from django.tasks import base, exceptions, signals
    from django.tasks.backends.base import BaseTaskBackend
    from django.utils.json import normalize_json

InvalidTask = getattr(exceptions, "InvalidTask", None) or exceptions.InvalidTaskError
HOOKS = "lifespan", "around_enqueue", "around_job"

# By backend and queue. Django creates a backend for each thread.
schedules: dict[tuple[str, str], dict[str, Call]] = collections.defaultdict(dict)


class Backend(BaseTaskBackend):
    """Enqueues in the current transaction of the default database. OPTIONS are the arguments of each Queue."""

    supports_defer = True
    supports_async_task = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        names = params.get("QUEUES", [tasks.DEFAULT_TASK_QUEUE_NAME])  # self.queues has lost their order
        if not names:
            raise ImproperlyConfigured(f'QUEUES of task backend "{alias}" must name at least one queue')
        hooks = {name: lazy_hook(path) for name in HOOKS if isinstance(path := self.options.get(name), str)}
        self.job_queues = {name: DjangoQueue(alias, name, **self.options | hooks) for name in names}

    def as_task(self, task: Any) -> Task[..., Any]:
        self.validate_task(task)
        declared = self.job_queues[task.queue_name].find_task(task.module_path)
        if declared is None:
            raise InvalidTask(
                f'task "{task.module_path}" is not declared for queue "{task.queue_name}" of backend "{self.alias}": '
                "assign the result of using() to a global variable in the module of the task"
            )
        at = task.run_after
        return declared.using(at=timezone.make_aware(at) if at and timezone.is_naive(at) else at)

    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any:
        job = self.as_task(task).enqueue(connection, *args, **kwargs)
        arguments = normalize_json({"args": args, "kwargs": kwargs})
        result = task_result(task, job.id, arguments, status=base.TaskResultStatus.READY, enqueued_at=timezone.now())
        signals.task_enqueued.send(type(self), task_result=result)
        return result


@functools.cache
def lazy_hook(path: str) -> Any:
    """The function is imported when it is called, because its module may itself declare tasks."""
    return lambda *arguments: import_string(path)(*arguments)


class DjangoQueue(Queue):
    def __init__(self, alias: str, name: str, **options: Any) -> None:
        super().__init__(name, **options)
        self.alias, self.schedules = alias, schedules[alias, name]

    def wrap(self, task: Any) -> Task[..., Any]:
        policy = getattr(task.func, "pgcursus_policy", Policy())
        return DjangoTask(self, task.module_path, task.func, policy, declaration=task)

    def find_task(self, name: str | None) -> Task[..., Any] | None:
        """The name comes from a record, so it must not import a module, or select a task of another queue."""
        if name and name not in self.tasks:
            for value in list(getattr(sys.modules.get(name.rpartition(".")[0]), "__dict__", {}).values()):
                is_task = issubclass(type(value), base.Task)  # isinstance() would evaluate lazy objects
                if is_task and (value.module_path, value.backend, value.queue_name) == (name, self.alias, self.name):
                    self.tasks[name] = self.wrap(value)
        return super().find_task(name)

    def decode(self, job: RunningJob) -> dict[str, Any]:
        arguments = {"args": [], "kwargs": {}} | super().decode(job)
        if [type(value) for value in arguments.values()] != [list, dict]:
            raise PermanentError('invalid job: the payload of a task of Django is {"args": [...], "kwargs": {...}}')
        return arguments

    def run(self, job: RunningJob) -> None:
        if connection.in_atomic_block:  # the transaction of a test
            return super().run(job)
        clean_connections()
        try:
            super().run(job)
        finally:
            clean_connections()

    async def run_async(self, job: RunningJob) -> None:
        # As for a request under ASGI, the job's synchronous calls have a thread, and so a connection, of their own.
        async with ThreadSensitiveContext():
            try:
                await super().run_async(job)
            finally:
                await sync_to_async(lambda: connection.in_atomic_block or connections.close_all())()


def clean_connections() -> None:
    """Does what Django does around a request. A transaction that is still open would swallow all later writes."""
    reset_queries()
    close_old_connections()
    for each in connections.all(initialized_only=True):
        if each.in_atomic_block:
            del connections[each.alias]
            raise RuntimeError(f'the task has left an atomic block open on database "{each.alias}"')


@dataclasses.dataclass(frozen=True)
class DjangoTask(Task[..., Any]):
    declaration: Any = None  # Django's Task

    @property
    def is_coroutine(self) -> bool:
        return bool(iscoroutinefunction(self.function))

    def encode(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        return normalize_json({"args": args, "kwargs": kwargs})

    def run(self, arguments: dict[str, Any]) -> None:
        result, context = self.start(arguments)
        try:
            value = finish_call_now(self.declaration.call(*context, *result.args, **result.kwargs))
        except BaseException as error:
            finish(result, None, error)
            raise
        finish(result, value, None)

    async def run_async(self, arguments: dict[str, Any]) -> None:
        result, context = await sync_to_async(self.start)(arguments)  # signal receivers may use the database
        try:
            value = await finish_call(self.declaration.acall(*context, *result.args, **result.kwargs))
        except BaseException as error:
            await sync_to_async(finish)(result, None, error)
            raise
        await sync_to_async(finish)(result, value, None)

    def start(self, arguments: dict[str, Any]) -> tuple[Any, list[Any]]:
        """Returns the TaskResult, and the arguments that precede the job's own."""
        job, now = current_job(), timezone.now()
        # Django counts the attempts by the list of workers.
        fields = {"started_at": now, "last_attempted_at": now, "worker_ids": [""] * job.attempt}
        result = task_result(self.declaration, job.id, arguments, status=base.TaskResultStatus.RUNNING, **fields)
        signals.task_started.send(Backend, task_result=result)
        return (result, [base.TaskContext(task_result=result)] if self.declaration.takes_context else [])


def finish(result: Any, value: Any, error: BaseException | None) -> None:
    if Outcome.of(current_job(), error).action == "postpone":  # the job has not finished
        return
    status = base.TaskResultStatus.SUCCESSFUL if error is None else base.TaskResultStatus.FAILED
    if error is not None:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        result.errors.append(base.TaskError(exception_class_path=path, traceback=describe(error)))
    for name, field in {"status": status, "finished_at": timezone.now(), "_return_value": value}.items():
        object.__setattr__(result, name, field)  # a TaskResult is frozen
    signals.task_finished.send(Backend, task_result=result)


def task_result(task: Any, id: int, arguments: dict[str, Any], **fields: Any) -> Any:
    times = dict.fromkeys(["enqueued_at", "started_at", "last_attempted_at", "finished_at"])
    fields = times | {"errors": [], "worker_ids": []} | fields
    return base.TaskResult(task=task, id=str(id), backend=task.backend, **arguments, **fields)

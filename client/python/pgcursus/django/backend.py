"""The task backend. A job's event type is the task's import path, and its payload has "args" and "kwargs"."""

import sys
from typing import Any

import django
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import close_old_connections, connection, reset_queries
from django.utils import timezone
from django.utils.module_loading import import_string

from ..job import Outcome, current_job
from ..queue import Queue

if django.VERSION < (6, 0) or apps.is_installed("django_tasks"):
    import django_tasks as tasks
    from django_tasks import base, signals
    from django_tasks.backends.base import BaseTaskBackend
    from django_tasks.utils import normalize_json
else:
    from django import tasks
    from django.tasks import base, signals
    from django.tasks.backends.base import BaseTaskBackend
    from django.utils.json import normalize_json


class Backend(BaseTaskBackend):
    """Enqueues in the current transaction of the default database. OPTIONS are the arguments of each Queue."""

    supports_defer = True
    supports_async_task = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        names = params.get("QUEUES", [tasks.DEFAULT_TASK_QUEUE_NAME])  # self.queues has lost their order
        if not names:
            raise ImproperlyConfigured(f'QUEUES of task backend "{alias}" must name at least one queue')
        self.job_queues = {name: DjangoQueue(name, **self.options) for name in names}

    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any:
        self.validate_task(task)
        arguments = normalize_json({"args": args, "kwargs": kwargs})
        at = task.run_after
        if at and timezone.is_naive(at):  # only with USE_TZ = False
            at = timezone.make_aware(at)
        job = self.job_queues[task.queue_name].publish(connection, task.module_path, arguments, at=at)
        result = task_result(task, job.id, arguments, status=base.TaskResultStatus.READY, enqueued_at=timezone.now())
        signals.task_enqueued.send(type(self), task_result=result)
        return result


class DjangoQueue(Queue):
    def call(self, task: str, arguments: dict[str, Any]) -> None:
        clean_connections()
        try:
            run_task(find_task(task), arguments)
        finally:
            clean_connections()


def clean_connections() -> None:
    """Does what Django does around a request, except in the transaction of a test."""
    if not connection.in_atomic_block:
        reset_queries()
        close_old_connections()


def find_task(path: str) -> Any:
    # The path comes from a record, so it must not import an arbitrary module or call an arbitrary function.
    module = path.rpartition(".")[0]
    if module in sys.modules or apps.get_containing_app_config(module):
        task = import_string(path)
        if isinstance(task, base.Task):
            return task
    raise LookupError(f'"{path}" is not a task of an installed application')


def run_task(task: Any, arguments: dict[str, Any]) -> None:
    job, now = current_job(), timezone.now()
    result = task_result(
        task,
        job.id,
        arguments,
        status=base.TaskResultStatus.RUNNING,
        started_at=now,
        last_attempted_at=now,
        worker_ids=[""] * job.attempt,  # Django counts the attempts by this list
    )
    signals.task_started.send(Backend, task_result=result)
    context = [base.TaskContext(task_result=result)] if task.takes_context else []
    try:
        value = task.call(*context, *result.args, **result.kwargs)
    except BaseException as error:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        result.errors.append(base.TaskError(exception_class_path=path, traceback=Outcome.of_failure(error).error))
        finish(result, base.TaskResultStatus.FAILED, None)
        raise
    finish(result, base.TaskResultStatus.SUCCESSFUL, value)


def finish(result: Any, status: Any, value: Any) -> None:
    for name, field in {"status": status, "finished_at": timezone.now(), "_return_value": value}.items():
        object.__setattr__(result, name, field)  # a TaskResult is frozen
    signals.task_finished.send(Backend, task_result=result)


def task_result(task: Any, id: int, arguments: dict[str, Any], **fields: Any) -> Any:
    times = dict.fromkeys(["enqueued_at", "started_at", "last_attempted_at", "finished_at"])
    return base.TaskResult(
        task=task,
        id=str(id),
        args=arguments.get("args", []),
        kwargs=arguments.get("kwargs", {}),
        backend=task.backend,
        **times | {"errors": [], "worker_ids": []} | fields,
    )

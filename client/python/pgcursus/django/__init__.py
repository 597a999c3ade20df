"""A Django application with a backend for django.tasks."""

import pkgutil
from collections.abc import Callable
from typing import Any, TypeVar

from django.apps import apps as registry  # the submodule apps.py takes that name
from django.core.exceptions import ImproperlyConfigured
from django.tasks import task_backends
from django.utils.module_loading import module_has_submodule

from .._modules import import_declarations
from .._queue import Queue, distinct_queues
from .._task import Policy, Task

T = TypeVar("T")


def load_queues() -> list[Queue]:
    """Imports the module or package `tasks` of each application, and returns the queues in the setting TASKS."""
    from .backend import Backend

    for app in registry.get_app_configs():
        if module_has_submodule(app.module, "tasks"):
            module = import_declarations(f"{app.name}.tasks")
            for part in pkgutil.iter_modules(getattr(module, "__path__", [])):
                if not part.name.startswith(("test", "conftest", "__")):
                    import_declarations(f"{module.__name__}.{part.name}")
    backends = [backend for backend in task_backends.all() if isinstance(backend, Backend)]
    try:
        return distinct_queues(queue for backend in backends for queue in backend._job_queues.values())
    except ValueError as error:
        aliases = ", ".join(f'"{backend.alias}"' for backend in backends)
        raise ImproperlyConfigured(
            f"{error} in the setting TASKS: give the backends {aliases} different QUEUES"
        ) from None


def options(**limits: Any) -> Callable[[T], T]:
    """A decorator that gives a task of Django the timeout, max_attempts, backoff and max_backoff of Queue.task()."""
    policy = Policy(**limits)

    def declare(task: Any) -> Any:
        getattr(task, "func", task).pgcursus_policy = policy
        return task

    return declare


def schedule(cron: str, **options: Any) -> Callable[[T], T]:
    """Queue.schedule() for a task of Django. It goes above @task, and `migrate` stores it."""

    def declare(task: Any) -> Any:
        from .backend import Backend

        if not hasattr(task, "get_backend"):
            raise TypeError(f"{task!r} is not a task: put @schedule above @task")
        if task.run_after is not None:
            raise ValueError(f'a schedule of task "{task.module_path}" cannot have the option "run_after"')
        backend = task.get_backend()
        if isinstance(backend, Backend):  # the settings of a test may have another
            queue = backend._job_queues[task.queue_name]
            queue.schedule(cron, **options)(queue._wrap(task))
        return task

    return declare


def as_task(task: Any) -> Task[..., Any]:
    """Returns a task of Django as a pgcursus.Task, for the options of using() and for prepare()."""
    from .backend import Backend

    backend = task.get_backend()
    if not isinstance(backend, Backend):
        raise TypeError(f'task "{task.module_path}" does not use a backend of pgcursus')
    return backend._as_task(task)

"""A Django application with a backend for django.tasks, or for its backport django-tasks."""

import django
import django.apps

from ..queue import Queue


def load_queues() -> list[Queue]:
    """Returns the queues of the pgcursus backends in the setting TASKS. In a new process, it sets up Django."""
    if not django.apps.apps.ready:
        django.setup()
    from .backend import Backend, tasks

    backends = [backend for backend in tasks.task_backends.all() if isinstance(backend, Backend)]
    return [queue for backend in backends for queue in backend.job_queues.values()]

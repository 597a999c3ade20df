"""Background jobs on the work queues of pgcursus. See docs/guides/python.md."""

from ._job import Job, JobStatus, NewJob, NoResultError, PermanentError, Postpone, RetryError, RunningJob, current_job
from ._queue import Queue
from ._schema import install_schema
from ._task import Task

__all__ = [
    "Job",
    "JobStatus",
    "NewJob",
    "NoResultError",
    "PermanentError",
    "Postpone",
    "Queue",
    "RetryError",
    "RunningJob",
    "Task",
    "current_job",
    "install_schema",
]

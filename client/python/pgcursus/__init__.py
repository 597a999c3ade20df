"""Background jobs on the work queues of pgcursus. See docs/guides/python.md."""

from .database import install_schema
from .job import Job, JobStatus, PermanentError, RetryError, RunningJob, current_job
from .queue import Queue, Task

__all__ = [
    "Job",
    "JobStatus",
    "PermanentError",
    "Queue",
    "RetryError",
    "RunningJob",
    "Task",
    "current_job",
    "install_schema",
]

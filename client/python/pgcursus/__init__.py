"""Background jobs on the work queues of pgcursus. See docs/guides/python.md."""

from .database import install_schema
from .job import Job, JobStatus, NewJob, PermanentError, Postpone, RetryError, RunningJob, current_job
from .queue import Queue
from .task import Task

__all__ = ["Job", "JobStatus", "NewJob", "RunningJob", "Queue", "Task", "current_job", "install_schema"]
__all__ += ["PermanentError", "Postpone", "RetryError"]

"""Background jobs on the work queues of pgcursus. See docs/guides/python.md."""

from ._database import install_schema
from ._job import Job, JobStatus, NewJob, PermanentError, Postpone, RetryError, RunningJob, current_job
from ._queue import Queue
from ._task import Task

__all__ = ["Job", "JobStatus", "NewJob", "RunningJob", "Queue", "Task", "current_job", "install_schema"]
__all__ += ["PermanentError", "Postpone", "RetryError"]

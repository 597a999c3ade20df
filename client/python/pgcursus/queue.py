"""Queues and their tasks. A job is a record: its event type names the task, and its payload has the arguments."""

from __future__ import annotations

import asyncio
import dataclasses
import inspect
import json
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any, Generic, ParamSpec, TypeVar, overload

from .database import Database, Duration, interval, query
from .job import Job, PermanentError, RunningJob, running_job

P = ParamSpec("P")
R = TypeVar("R")


def check_timeout(timeout: object) -> None:
    seconds = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
    if not isinstance(seconds, (int, float)) or not seconds > 0:
        raise ValueError(f"invalid timeout {timeout!r}: expected a positive number of seconds or a timedelta")


class Queue:
    """The topic `name`, and the group that works on it, which by default has the same name.

    `timeout` limits each attempt, unless the task has its own. create() passes the other settings to
    configure_queue(), where None keeps the current value.
    """

    def __init__(
        self,
        name: str,
        *,
        group: str | None = None,
        timeout: Duration = 3600,
        max_attempts: int | None = None,
        backoff: Duration | None = None,
        max_backoff: Duration | None = None,
        ordered: bool | None = None,
    ) -> None:
        check_timeout(timeout)
        self.name, self.group, self.timeout = name, group or name, timeout
        self.max_attempts, self.backoff, self.max_backoff, self.ordered = max_attempts, backoff, max_backoff, ordered
        self.tasks: dict[str | None, Task[..., Any]] = {}

    def create(self, db: Database) -> None:
        """Creates the topic for this group alone if it is missing, and stores the queue's settings."""
        is_new = not query(db, "SELECT 1 FROM pgcursus.topics WHERE topic = %s", self.name)
        if is_new:
            settings = json.dumps({"pgcursus.declared.queues": [self.group]})
            query(db, "SELECT pgcursus.create_topic(%s, settings => %s, if_not_exists => true)", self.name, settings)
        query(
            db,
            """SELECT pgcursus.configure_queue(%s, topic => %s, max_attempts => %s, backoff => %s, max_backoff => %s,
                                               ordered => %s)""",
            self.group,
            self.name if is_new else None,  # with an old topic, it would restart a deleted queue and repeat its jobs
            self.max_attempts,
            interval(self.backoff),
            interval(self.max_backoff),
            self.ordered,
        )

    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R]:
        ...

    @overload
    def task(
        self, /, *, name: str | None = None, timeout: Duration | None = None
    ) -> Callable[[Callable[P, R]], Task[P, R]]:
        ...

    def task(self, function: Any = None, /, *, name: str | None = None, timeout: Duration | None = None) -> Any:
        """A decorator that declares a task. `name` defaults to the function's module and name."""
        if timeout is not None:
            check_timeout(timeout)

        def declare(function: Callable[P, R]) -> Task[P, R]:
            task = Task(self, name or f"{function.__module__}.{function.__qualname__}", function, timeout)
            if task.name in self.tasks:
                raise ValueError(f'queue "{self.name}" already has a task "{task.name}"')
            for parameter in inspect.signature(function).parameters.values():
                if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.VAR_POSITIONAL):
                    raise TypeError(f'parameter "{parameter}" of task "{task.name}" cannot be passed by name')
            self.tasks[task.name] = task
            return task

        return declare(function) if function else declare

    def job(self, id: int) -> Job:
        return Job(self.group, self.name, id)

    # The remaining methods are internal to the package.

    def publish(
        self,
        db: Database,
        task: str,
        arguments: dict[str, Any],
        key: str | None = None,
        at: datetime | None = None,
        delay: timedelta | None = None,
    ) -> Job:
        [(id,)] = query(
            db,
            """SELECT pgcursus.publish(%s, key => %s::text, payload => %s::text, event_type => %s,
                                       deliver_at => coalesce(%s::timestamptz, clock_timestamp() + %s::interval))""",
            self.name,
            key,
            json.dumps(arguments, allow_nan=False),
            task,
            at,
            delay,
        )
        return self.job(id)

    def take(self, db: Database, count: int, lease: timedelta | None = None) -> list[RunningJob]:
        statement = "SELECT id, event_type, delivery, key, payload, receipt FROM pgcursus.take(%s, %s, %s, %s)"
        rows = query(db, statement, self.group, self.name, count, lease)
        return [RunningJob(self.group, self.name, *row) for row in rows]

    def timeout_of(self, job: RunningJob) -> float:
        task = self.tasks.get(job.task)
        timeout = self.timeout if task is None or task.timeout is None else task.timeout
        return timeout.total_seconds() if isinstance(timeout, timedelta) else timeout

    def run(self, job: RunningJob) -> None:
        """Runs a job in this process, and raises its error."""
        if not job.task:
            raise PermanentError("invalid job: the record has no event type, which names the task")
        try:
            arguments = json.loads(bytes(job.payload or b"{}"))
        except ValueError as error:
            raise PermanentError(f"invalid job: the payload is not JSON: {error}") from None
        if not isinstance(arguments, dict):
            raise PermanentError("invalid job: the payload is not a JSON object")
        token = running_job.set(job)
        try:
            self.call(job.task, arguments)
        finally:
            running_job.reset(token)

    def call(self, task: str, arguments: dict[str, Any]) -> None:
        if task not in self.tasks:  # not permanent: during a deployment, a newer worker may know it
            raise LookupError(f'queue "{self.name}" has no task "{task}"')
        result = self.tasks[task](**arguments)
        if inspect.iscoroutine(result):
            asyncio.run(result)


@dataclasses.dataclass(frozen=True)
class Task(Generic[P, R]):
    """A function that workers can run. Calling the task calls the function directly."""

    queue: Queue
    name: str
    function: Callable[P, R]
    timeout: Duration | None = None
    key: str | None = None
    at: datetime | None = None
    after: timedelta | None = None

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return self.function(*args, **kwargs)

    def using(self, *, delay: Duration | None = None, at: datetime | None = None, key: str | None = None) -> Task[P, R]:
        """Returns a copy whose jobs run after `delay` or at the time `at`, and have the record key `key`."""
        if at is not None and delay is not None:
            raise ValueError("at and delay cannot be used together")
        if at is not None and at.utcoffset() is None:
            raise ValueError(f'time "{at}" has no time zone')
        task = self if key is None else dataclasses.replace(self, key=key)
        return task if at is None and delay is None else dataclasses.replace(task, at=at, after=interval(delay))

    def enqueue(self, db: Database, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Adds a job in the current transaction of `db`. Raises TypeError unless the arguments fit and are JSON."""
        if isinstance(db, (str, int, float, list, dict)):
            raise TypeError(f'expected a connection as the first argument of enqueue() for "{self.name}", not {db!r}')
        signature = inspect.signature(self.function)
        signature.bind(*args, **kwargs)
        arguments = dict(zip(signature.parameters, args)) | kwargs
        return self.queue.publish(db, self.name, arguments, self.key, self.at, self.after)

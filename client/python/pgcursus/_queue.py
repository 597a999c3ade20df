"""Queues: their declaration, and the way of a job into and out of the database."""

from __future__ import annotations

import base64
import contextlib
import inspect
import json
import random
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from datetime import timedelta
from typing import Any, ParamSpec, TypeVar, overload

from ._database import AsyncDatabase, Call, Database, Duration, Row, interval, query, query_async, seconds
from ._job import MAX_DELAY_SECONDS, Job, NewJob, Outcome, PermanentError, RunningJob, running_job
from ._task import Policy, Task, importable_name

P = ParamSpec("P")
R = TypeVar("R")

DEFAULT_MAX_ATTEMPTS = 12  # with the default backoff, the last one comes after about 35 minutes

CREATE_TOPIC = "SELECT pgcursus.create_topic(%s, settings => %s::text::jsonb, if_not_exists => true)"
CONFIGURE = """SELECT pgcursus.configure_queue(%s, topic => %s, max_attempts => %s, backoff => %s, max_backoff => %s,
                                               ordered => %s)"""
SCHEDULE = "SELECT pgcursus.schedule(%s, %s, %s, %s, payload => %s::text, event_type => %s)"
SCHEDULES = "SELECT name FROM pgcursus.schedules WHERE starts_with(name, %s)"
PUBLISH = """
    SELECT pgcursus.publish(%s, key => j.key, payload => j.payload, event_type => j.task, headers => j.headers,
                            idempotency_key => j.idempotency_key,
                            deliver_at => coalesce(j.at, clock_timestamp() + make_interval(secs => j.delay)))
      FROM json_to_recordset(%s::text::json)
           AS j (task text, payload text, headers jsonb, key text, idempotency_key text, at timestamptz, delay float8)"""
TAKE = """
    SELECT id, event_type, delivery, max_attempts, key, payload, headers::text, receipt
      FROM pgcursus.take(%s, %s, %s::int, %s::interval, concurrent => %s)"""


def text_of(value: object) -> str:
    return value.decode() if isinstance(value, bytes) else str(value)  # the key of current_job() is bytes


def encode_header(name: str, value: object) -> object:
    if not isinstance(value, (str, bytes, type(None))):
        raise TypeError(f'invalid value for header "{name}": expected str, bytes or None, not {type(value).__name__}')
    return {"base64": base64.b64encode(value).decode()} if isinstance(value, bytes) else value


class Queue:
    """The topic `name`, and the group that works on it, which by default has the same name.

    `timeout` limits each attempt, unless the task has its own. create() passes `max_attempts`, `backoff`, `max_backoff`
    and `ordered` to configure_queue(), where None keeps the current value.

    The hooks return context managers. `lifespan` surrounds all jobs of a worker's process, and may be asynchronous.
    `around_enqueue` surrounds the statement that enqueues a list of jobs, and `around_job` each attempt.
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
        lifespan: Callable[[], AbstractContextManager[Any] | AbstractAsyncContextManager[Any]] = contextlib.nullcontext,
        around_enqueue: Callable[[list[NewJob]], AbstractContextManager[Any]] = contextlib.nullcontext,
        around_job: Callable[[RunningJob], AbstractContextManager[Any]] = contextlib.nullcontext,
    ) -> None:
        Policy(timeout or 0, max_attempts, backoff, max_backoff)  # validates them
        self.name, self.group, self.timeout = name, group or name, timeout
        self.max_attempts, self.backoff, self.max_backoff, self.ordered = (max_attempts, backoff, max_backoff, ordered)
        self.lifespan, self.around_enqueue, self.around_job = (lifespan, around_enqueue, around_job)
        self.tasks: dict[str, Task[..., Any]] = {}
        self.schedules: dict[str, Call] = {}  # the statements that store them, by name

    def create(self, db: Database) -> None:
        """Creates the topic for this group alone if it is missing, and stores the queue's settings and schedules."""
        is_new = not query(db, "SELECT 1 FROM pgcursus.topics WHERE topic = %s", self.name)
        has_policy = query(db, 'SELECT 1 FROM pgcursus.queue_configs WHERE "group" = %s', self.group)
        if is_new:
            settings = json.dumps({"pgcursus.declared.queues": [self.group]})
            query(db, CREATE_TOPIC, self.name, settings)
        topic = self.name if is_new else None  # with an old topic, it would restart a deleted queue and repeat its jobs
        attempts = self.max_attempts or (None if has_policy else DEFAULT_MAX_ATTEMPTS)
        backoff, max_backoff = interval(self.backoff), interval(self.max_backoff)
        query(db, CONFIGURE, self.group, topic, attempts, backoff, max_backoff, self.ordered)
        for (name,) in query(db, SCHEDULES, self.schedule_prefix):
            if name not in self.schedules:
                query(db, "SELECT pgcursus.unschedule(%s)", name)
        for call in self.schedules.values():
            query(db, *call)

    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R]:
        ...

    @overload
    def task(
        self,
        /,
        *,
        name: str | None = None,
        timeout: Duration | None = None,
        max_attempts: int | None = None,
        backoff: Duration | None = None,
        max_backoff: Duration | None = None,
    ) -> Callable[[Callable[P, R]], Task[P, R]]:
        ...

    def task(self, function: Any = None, /, *, name: str | None = None, **limits: Any) -> Any:
        """A decorator that declares a task. `name` defaults to the function's module and name."""
        policy = Policy(**limits)

        def declare(function: Callable[P, R]) -> Task[P, R]:
            task = Task(self, name or importable_name(function), function, policy)
            if task.name in self.tasks:
                raise ValueError(f'queue "{self.name}" already has a task "{task.name}"')
            for parameter in inspect.signature(function).parameters.values():
                if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.VAR_POSITIONAL):
                    raise TypeError(f'parameter "{parameter}" of task "{task.name}" cannot be passed by name')
            self.tasks[task.name] = task
            return task

        return declare(function) if function else declare

    def schedule(
        self, cron: str, *, time_zone: str = "UTC", arguments: Mapping[str, Any] | None = None, name: str | None = None
    ) -> Callable[[Callable[P, R]], Task[P, R]]:
        """A decorator for a task or a function, which runs with `arguments` at the times of a cron expression.

        `name` distinguishes several schedules of one task. They take effect with create().
        """

        def declare(function: Any) -> Any:
            task = function if isinstance(function, Task) else self.task(function)
            full_name = self.schedule_prefix + task.name + (f":{name}" if name else "")
            if task.queue is not self:
                raise ValueError(f'task "{task.name}" belongs to queue "{task.queue.name}", not to "{self.name}"')
            if full_name in self.schedules:
                raise ValueError(f'schedule "{full_name}" is declared twice: give each schedule of a task a name')
            if not task.name.startswith("__main__."):  # only a module that a worker can import declares schedules
                job = task.prepare(**arguments or {})
                self.schedules[full_name] = (SCHEDULE, full_name, self.name, cron, time_zone, job.payload, job.task)
            return task

        return declare

    def enqueue_many(self, db: Database, jobs: Iterable[NewJob]) -> list[Job]:
        """Adds jobs from Task.prepare() with one statement, in this order and in the current transaction of `db`."""
        jobs = list(jobs)
        with self.around_enqueue(jobs):
            return [self.job(id) for id, in query(db, *self.publish(jobs))]

    async def enqueue_many_async(self, db: AsyncDatabase, jobs: Iterable[NewJob]) -> list[Job]:
        jobs = list(jobs)
        with self.around_enqueue(jobs):
            return [self.job(id) for id, in await query_async(db, *self.publish(jobs))]

    def job(self, id: int) -> Job:
        return Job(self.group, self.name, id)

    # The remaining methods are internal to the package.

    @property
    def schedule_prefix(self) -> str:
        return f"python:{self.group}:{self.name}:"

    def publish(self, jobs: list[NewJob]) -> Call:
        def encode(job: NewJob) -> dict[str, Any]:
            if job.topic != self.name:
                raise ValueError(f'task "{job.task}" belongs to queue "{job.topic}", not to "{self.name}"')
            headers = {name: encode_header(name, value) for name, value in job.headers.items()}
            return vars(job) | {"headers": headers or None, "delay": job.delay.total_seconds() if job.delay else None}

        return (PUBLISH, self.name, json.dumps([encode(job) for job in jobs], default=text_of))

    def take(self, count: int, lease: timedelta | None = None, is_concurrent: bool = False) -> Call:
        """The statement whose rows running_job() converts."""
        return TAKE, self.group, self.name, count, lease, is_concurrent

    def running_job(self, row: Row) -> RunningJob:
        id, task, attempt, max_attempts, key, payload, headers, receipt = row
        limit = self.policy_of(task).max_attempts or max_attempts
        key, payload = (None if value is None else bytes(value) for value in (key, payload))
        headers = {
            name: base64.b64decode(value["base64"]) if isinstance(value, dict) else value
            for name, value in json.loads(headers or "{}").items()
        }
        return RunningJob(self.group, self.name, id, task, attempt, limit, key, payload, headers, receipt)

    def find_task(self, name: str | None) -> Task[..., Any] | None:
        return self.tasks.get(name or "")

    def policy_of(self, name: str | None) -> Policy:
        return task.policy if (task := self.find_task(name)) else Policy()

    def settle(self, job: RunningJob, outcome: Outcome) -> Call:
        policy = self.policy_of(job.task)
        if policy.backoff is None and policy.max_backoff is None:
            return outcome.call(job)
        # The curve of the queue's backoff: it doubles, with up to a quarter of jitter.
        first = next(seconds(value) for value in (policy.backoff, self.backoff, 1) if value is not None)
        cap = next(seconds(v) for v in (policy.max_backoff, self.max_backoff, max(3600, first)) if v is not None)
        delay = min(first * 2 ** min(job.attempt - 1, 62), max(first, cap * 0.8)) * random.uniform(1, 1.25)
        return outcome.call(job, min(delay, cap, MAX_DELAY_SECONDS))

    def decode(self, job: RunningJob) -> dict[str, Any]:
        try:
            arguments = json.loads(job.payload or b"{}")
        except (ValueError, RecursionError) as error:
            raise PermanentError(f"invalid job: the payload is not JSON: {error}") from None
        if not isinstance(arguments, dict):
            raise PermanentError("invalid job: the payload is not a JSON object")
        return arguments

    @contextlib.contextmanager
    def running(self, job: RunningJob) -> Iterator[tuple[Task[..., Any], dict[str, Any]]]:
        """Surrounds an attempt, and yields its task and arguments."""
        if not job.task:
            raise PermanentError("invalid job: the record has no event type, which names the task")
        arguments, task = self.decode(job), self.find_task(job.task)
        if task is None:  # not permanent: during a deployment, a newer worker may know it
            raise LookupError(f'queue "{self.name}" has no task {json.dumps(job.task[:200], ensure_ascii=False)}')
        token = running_job.set(job)
        try:
            with self.around_job(job):
                yield task, arguments
        finally:
            running_job.reset(token)

    def run(self, job: RunningJob) -> None:
        """Runs a job in this thread, and raises its error."""
        with self.running(job) as (task, arguments):
            task.run(arguments)

    async def run_async(self, job: RunningJob) -> None:
        with self.running(job) as (task, arguments):
            await task.run_async(arguments)

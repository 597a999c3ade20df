"""Queues: their declaration, and the way of a job into and out of the database."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import inspect
import json
import random
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from datetime import timedelta
from typing import Any, ParamSpec, TypeVar, overload

from ._database import AsyncDatabase, Call, Database, Duration, Row, query, query_async, seconds
from ._declaration import (
    DEFAULT_BACKOFF_SECONDS,
    DEFAULT_MAX_BACKOFF_SECONDS,
    MAX_HISTORY_DAYS,
    MAX_RUNNING_PER_KEY,
    UNLIMITED,
    Schedule,
    store,
)
from ._job import MAX_DELAY_SECONDS, Headers, Job, NewJob, PermanentError, RunningJob, running_job
from ._outcome import Outcome
from ._result import Result
from ._task import Policy, Task, importable_name, is_duration

P = ParamSpec("P")
R = TypeVar("R")

LARGE_PAYLOAD_BYTES = 1024 * 1024
MAX_TAKEN_BYTES = 16 * 1024 * 1024  # the default of take()
MIN_BATCH_JOBS = 8  # for fewer jobs, a call of publish() for each costs less than one of publish_many()

NEW_JOBS = """(
    SELECT j.*, coalesce(j.at, clock_timestamp() + make_interval(secs => j.delay)) AS deliver_at
      FROM json_to_recordset(%s::text::json)
           AS j (task text, payload text, headers jsonb, key text, idempotency_key text, at timestamptz, delay float8)) j"""
PUBLISH = f"""
    SELECT pgcursus.publish(%s, key => j.key, payload => j.payload, event_type => j.task, headers => j.headers,
                            idempotency_key => j.idempotency_key, deliver_at => j.deliver_at)
      FROM {NEW_JOBS}"""
PUBLISH_MANY = f"""
    SELECT unnest(pgcursus.publish_many(
             %s, keys => array_agg(j.key), payloads => array_agg(j.payload), event_types => array_agg(j.task),
             headers => array_agg(j.headers), idempotency_keys => array_agg(j.idempotency_key),
             deliver_at => array_agg(j.deliver_at)))
      FROM {NEW_JOBS}"""
TAKE = """
    SELECT id, event_type, delivery, max_attempts, key, CASE WHEN NOT is_omitted THEN payload END AS payload,
           headers::text, receipt, is_omitted,
           abs(date_part('epoch', now()) - date_part('epoch', "timestamp")) AS age
      FROM pgcursus.take(%s, %s, %s::int, %s::interval, %s::bigint, concurrent => %s),
           coalesce(octet_length(payload) > %s::int, false) AS is_omitted"""


def publish_statement(jobs: list[NewJob]) -> str:
    return PUBLISH if len(jobs) < MIN_BATCH_JOBS else PUBLISH_MANY


def text_of(value: object) -> str:
    return value.decode() if isinstance(value, bytes) else str(value)  # the key of current_job() is bytes


def encode_header(name: str, value: object) -> object:
    if not isinstance(value, (str, bytes, type(None))):
        raise TypeError(f'invalid value for header "{name}": expected str, bytes or None, not {type(value).__name__}')
    if isinstance(value, bytes):
        return {"base64": base64.b64encode(value).decode()}
    return value


def encode_headers(headers: Headers) -> dict[str, object] | None:
    """The argument `headers` of publish() and schedule()."""
    return {name: encode_header(name, value) for name, value in headers.items()} or None


def decode_headers(text: str | None) -> Headers:
    """Converts the column `headers` of take()."""
    headers = {}
    for name, value in json.loads(text or "{}").items():
        headers[name] = base64.b64decode(value["base64"]) if isinstance(value, dict) else value
    return headers


def schedule_of(job: NewJob, cron: str, time_zone: str) -> Schedule:
    for option in "delay", "at", "idempotency_key":
        if getattr(job, option) is not None:
            raise ValueError(
                f'a schedule of task "{job.task}" cannot have the option "{option}", only a key and headers'
            )
    key = "" if job.key is None else text_of(job.key)
    return Schedule(cron, time_zone, job.task, job.payload, key or None, encode_headers(job.headers))


def first_duration(*durations: Duration | None) -> float:
    """The first that is not None, in seconds."""
    return next(seconds(duration) for duration in durations if duration is not None)


def check_limit_per_key(limit: int | None, ordered: bool | None) -> None:
    if limit is None:
        return
    if type(limit) is not int or not (1 <= limit <= MAX_RUNNING_PER_KEY or limit == UNLIMITED):
        expected = f"an integer from 1 to {MAX_RUNNING_PER_KEY}, or -1 for no limit"
        raise ValueError(f"invalid max_running_per_key {limit!r}: expected {expected}")
    if ordered and limit > 1:
        raise ValueError(f"invalid max_running_per_key {limit}: an ordered queue runs one job of a key at a time")


def check_history(history: Duration | None) -> None:
    if history is None:
        return
    is_valid = is_duration(history) and not isinstance(history, bool)
    if not is_valid or not (seconds(history) == 0 or 1 <= seconds(history) <= MAX_HISTORY_DAYS * 86400):
        expected = f"a number of seconds or a timedelta, from 1 second to {MAX_HISTORY_DAYS} days, or 0 for none"
        raise ValueError(f"invalid history {history!r}: expected {expected}")


class Queue:
    """The topic `name`, and the group that works on it, which by default has the same name.

    `timeout` limits each attempt, unless the task has its own. create() passes `max_attempts`, `backoff`, `max_backoff`,
    `ordered`, `max_running`, `max_running_per_key` and `history` to configure_queue(), where None keeps the current value.
    `max_running` limits the jobs that all workers run at once, `max_running_per_key` those of each key, and -1 removes
    either limit. Ended attempts and their results are kept for `history`: by default seven days, and none if it is 0.

    `partitions` is the topic's number of partitions. create() adds missing ones, unless the queue depends on its keys.

    The hooks return context managers. `lifespan` surrounds all jobs of a worker's process, and may be asynchronous.
    `around_enqueue` surrounds the statement that enqueues a list of jobs, and `around_job` each attempt.
    """

    _queue_command = "python -m pgcursus queue"  # for advice in the worker's log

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
        max_running: int | None = None,
        max_running_per_key: int | None = None,
        history: Duration | None = None,
        partitions: int | None = None,
        lifespan: Callable[[], AbstractContextManager[Any] | AbstractAsyncContextManager[Any]] = contextlib.nullcontext,
        around_enqueue: Callable[[list[NewJob]], AbstractContextManager[Any]] = contextlib.nullcontext,
        around_job: Callable[[RunningJob], AbstractContextManager[Any]] = contextlib.nullcontext,
    ) -> None:
        Policy(timeout or 0, max_attempts, backoff, max_backoff)  # validates them
        if max_running is not None and (type(max_running) is not int or (max_running < 1 and max_running != UNLIMITED)):
            raise ValueError(f"invalid max_running {max_running!r}: expected a positive int, or -1 for no limit")
        check_limit_per_key(max_running_per_key, ordered)
        check_history(history)
        if partitions is not None and (type(partitions) is not int or partitions < 1):
            raise ValueError(f"invalid partitions {partitions!r}: expected a positive int")
        self.name = name
        self.group = group or name
        self.timeout = timeout
        self.max_attempts = max_attempts
        self.backoff = backoff
        self.max_backoff = max_backoff
        self.ordered = ordered
        self.max_running = max_running
        self.max_running_per_key = max_running_per_key
        self.history = history
        self.partitions = partitions
        self.lifespan = lifespan
        self.around_enqueue = around_enqueue
        self.around_job = around_job
        self.tasks: dict[str, Task[..., Any]] = {}
        self._schedules: dict[str, Schedule] = {}  # by their names in the database

    def create(self, db: Database) -> list[str]:
        """Creates the topic for this group alone if it is missing, and stores the queue's settings and schedules.

        The result has a sentence for each change, and for each stored setting that differs but is kept. If the
        declaration cannot take effect, it raises ValueError and changes nothing.
        """
        return store(db, self)

    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R]:
        ...

    @overload
    def task(
        self,
        /,
        *,
        name: str | None = None,
        store_result: bool = False,
        timeout: Duration | None = None,
        max_attempts: int | None = None,
        backoff: Duration | None = None,
        max_backoff: Duration | None = None,
    ) -> Callable[[Callable[P, R]], Task[P, R]]:
        ...

    def task(
        self, function: Any = None, /, *, name: str | None = None, store_result: bool = False, **limits: Any
    ) -> Any:
        """A decorator that declares a task. `name` defaults to the function's module and name.

        With `store_result`, the queue's history keeps the return value for Job.result().
        """
        policy = Policy(**limits)

        def declare(function: Callable[P, R]) -> Task[P, R]:
            task = Task(self, name or importable_name(function), function, policy, store_result=store_result)
            if store_result and self._declines_history:
                raise ValueError(f'task "{task.name}" has store_result, but queue "{self.name}" has history=0')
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

        The jobs have the key and the headers of Task.using(), whose other options raise ValueError. `name`
        distinguishes several schedules of one task. They take effect with create().
        """

        def declare(function: Any) -> Any:
            task = function if isinstance(function, Task) else self.task(function)
            full_name = self._schedule_prefix + task.name
            if name:
                full_name += f":{name}"
            if task.queue is not self:
                raise ValueError(f'task "{task.name}" belongs to queue "{task.queue.name}", not to "{self.name}"')
            if full_name in self._schedules:
                raise ValueError(f'schedule "{full_name}" is declared twice: give each schedule of a task a name')
            if not task.name.startswith("__main__."):  # only a module that a worker can import declares schedules
                self._schedules[full_name] = schedule_of(task.prepare(**(arguments or {})), cron, time_zone)
            return task

        return declare

    def enqueue_many(self, db: Database, jobs: Iterable[NewJob]) -> list[Job]:
        """Adds jobs from Task.prepare() with one statement, in this order and in the current transaction of `db`."""
        jobs = list(jobs)
        with self.around_enqueue(jobs):
            return [self.job(id) for (id,) in query(db, publish_statement(jobs), self.name, self._encode(jobs))]

    async def enqueue_many_async(self, db: AsyncDatabase, jobs: Iterable[NewJob]) -> list[Job]:
        jobs = list(jobs)
        with self.around_enqueue(jobs):
            rows = await query_async(db, publish_statement(jobs), self.name, self._encode(jobs))
            return [self.job(id) for (id,) in rows]

    def job(self, id: int) -> Job:
        """Returns the handle for a stored `Job.id`."""
        return Job(self.group, self.name, id)

    @property
    def _declines_history(self) -> bool:
        return self.history is not None and seconds(self.history) == 0

    @property
    def _schedule_prefix(self) -> str:
        return f"python:{self.group}:{self.name}:"

    # ---- jobs in the database

    def _encode(self, jobs: list[NewJob]) -> str:
        """The JSON array that NEW_JOBS reads."""
        records = []
        for job in jobs:
            if job.topic != self.name:
                raise ValueError(f'task "{job.task}" belongs to queue "{job.topic}", not to "{self.name}"')
            delay = job.delay.total_seconds() if job.delay else None
            records.append(vars(job) | {"headers": encode_headers(job.headers), "delay": delay})
        return json.dumps(records, default=text_of)

    def _take(
        self, count: int, lease: timedelta | None = None, *, is_worker: bool = False, extra_bytes: int = 0
    ) -> Call:
        """The statement whose rows _running_job() converts.

        A payload can be too large for a worker, whose attempt must be counted before it fails. A worker therefore
        reads a large one with another statement, and the column is_omitted tells it to.
        """
        max_payload_bytes = LARGE_PAYLOAD_BYTES if is_worker else None
        max_bytes = MAX_TAKEN_BYTES + extra_bytes
        return Call(TAKE, [self.group, self.name, count, lease, max_bytes, is_worker, max_payload_bytes])

    def _running_job(self, row: Row) -> RunningJob:
        id, task, attempt, max_attempts, key, payload, headers, receipt, *_ = row
        return RunningJob(
            group=self.group,
            topic=self.name,
            id=id,
            task=task,
            attempt=attempt,
            max_attempts=self._policy_of(task).max_attempts or max_attempts,
            key=None if key is None else bytes(key),  # psycopg2 returns a memoryview
            payload=None if payload is None else bytes(payload),
            headers=decode_headers(headers),
            receipt=receipt,
        )

    def _settle(self, job: RunningJob, outcome: Outcome) -> Call:
        if outcome.delay is None:
            outcome = dataclasses.replace(outcome, delay=self._backoff_of_task(job))
        return outcome.call(job)

    def _backoff_of_task(self, job: RunningJob) -> float | None:
        """None unless the task has its own. Like the queue's, it doubles, and has up to a quarter of jitter."""
        policy = self._policy_of(job.task)
        if policy.backoff is None and policy.max_backoff is None:
            return None
        first = first_duration(policy.backoff, self.backoff, DEFAULT_BACKOFF_SECONDS)
        cap = first_duration(policy.max_backoff, self.max_backoff, max(DEFAULT_MAX_BACKOFF_SECONDS, first))
        doubled = first * 2.0 ** min(job.attempt - 1, 62)
        without_jitter = min(doubled, max(first, cap * 0.8))  # so that the cap leaves room for the jitter
        return min(without_jitter * random.uniform(1, 1.25), cap, MAX_DELAY_SECONDS)

    # ---- running a job

    def _find_task(self, name: str | None) -> Task[..., Any] | None:
        return self.tasks.get(name or "")

    def _policy_of(self, name: str | None) -> Policy:
        task = self._find_task(name)
        return Policy() if task is None else task.policy

    def _decode(self, payload: bytes | None) -> dict[str, Any]:
        try:
            arguments = json.loads(payload or b"{}")
        except (ValueError, RecursionError) as error:
            raise PermanentError(f"invalid job: the payload is not JSON: {error}") from None
        if not isinstance(arguments, dict):
            raise PermanentError("invalid job: the payload is not a JSON object")
        return arguments

    @contextlib.contextmanager
    def _running(self, job: RunningJob) -> Iterator[tuple[Task[..., Any], dict[str, Any]]]:
        """Surrounds an attempt, and yields its task and arguments."""
        if not job.task:
            raise PermanentError("invalid job: the record has no event type, which names the task")
        arguments = self._decode(job.payload)
        task = self._find_task(job.task)
        if task is None:  # not permanent: another worker may know it
            raise LookupError(f'queue "{self.name}" has no task {json.dumps(job.task[:200], ensure_ascii=False)}')
        job._needs_result = task.store_result
        token = running_job.set(job)
        try:
            with self.around_job(job):
                yield task, arguments
        finally:
            running_job.reset(token)

    def _run(self, job: RunningJob) -> Result | None:
        """Runs a job in this thread. It returns the result that remains to be stored, or raises the job's error."""
        with self._running(job) as (task, arguments):
            return task._run(arguments)
        return None  # around_job has suppressed the error

    async def _run_async(self, job: RunningJob) -> Result | None:
        with self._running(job) as (task, arguments):
            return await task._run_async(arguments)
        return None


def distinct_queues(queues: Iterable[Queue]) -> list[Queue]:
    """Removes repetitions. Raises ValueError if two queues have one name, because a worker could serve only one."""
    by_name: dict[str, Queue] = {}
    for queue in queues:
        if by_name.setdefault(queue.name, queue) is not queue:
            raise ValueError(f'queue "{queue.name}" is declared twice')
    return list(by_name.values())

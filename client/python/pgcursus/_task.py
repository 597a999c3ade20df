"""Tasks. A job is a record: its event type names the task, and its payload has the arguments."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import inspect
import pathlib
import sys
import types
import warnings
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar

from ._database import AsyncDatabase, Database, Duration, interval, seconds
from ._job import Headers, Job, NewJob, current_job, encoding_result
from ._json import encode_json, is_json
from ._result import Result
from ._stack_dump import dumping

if TYPE_CHECKING:
    from ._queue import Queue

P = ParamSpec("P")
R = TypeVar("R")


@dataclasses.dataclass(frozen=True)
class Policy:
    """The limits for the jobs of a task. None stands for the queue's value."""

    timeout: Duration | None = None
    max_attempts: int | None = None
    backoff: Duration | None = None
    max_backoff: Duration | None = None

    def __post_init__(self) -> None:
        if self.timeout is not None and not (is_duration(self.timeout) and seconds(self.timeout) > 0):
            raise ValueError(f"invalid timeout {self.timeout!r}: expected a positive number of seconds or a timedelta")
        for name, value in ("backoff", self.backoff), ("max_backoff", self.max_backoff):
            if value is not None and not (is_duration(value) and seconds(value) >= 0):
                raise ValueError(f"invalid {name} {value!r}: expected a non-negative number of seconds or a timedelta")
        if self.max_attempts is not None and not (type(self.max_attempts) is int and 1 <= self.max_attempts <= 10000):
            raise ValueError(f"invalid max_attempts {self.max_attempts!r}: expected an integer from 1 to 10000")


def is_duration(value: object) -> bool:
    return isinstance(value, (int, float, timedelta))


@functools.cache
def event_loop() -> asyncio.AbstractEventLoop:
    """The loop of this process for all its lifetime, because pools and clients stay bound to their first loop."""
    with warnings.catch_warnings(), contextlib.suppress(RuntimeError):
        warnings.simplefilter("ignore", DeprecationWarning)
        loop = asyncio.get_event_loop()  # the application may have used it during its import
        if not loop.is_closed():
            return loop
    return asyncio.new_event_loop()


async def finish_call(result: Any) -> Any:
    """A decorator may hide that a task is a coroutine function or a generator, which a call alone does not run."""
    while inspect.isawaitable(result):
        result = await result
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError("the task is a generator, so calling it has not run it")
    return result


def finish_call_now(result: Any) -> Any:
    """As finish_call(), outside the event loop."""
    if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
        call = finish_call(result)
        with dumping(call):
            return event_loop().run_until_complete(call)
    return result


def importable_name(function: Any) -> str:
    """The name under which a worker knows a function."""
    module = function.__module__
    if module in ("__main__", "__mp_main__"):
        module = importable_name_of_script(sys.modules[module])
    return f"{module}.{function.__qualname__}"


def importable_name_of_script(script: types.ModuleType) -> str:
    """Returns `__main__` unless the script can be imported from the current directory."""
    if script.__spec__ is not None:  # python -m
        return script.__spec__.name
    file = pathlib.Path(getattr(script, "__file__", "")).absolute()
    names = [file.stem]
    folder = file.parent
    while (folder / "__init__.py").exists():
        names.insert(0, folder.name)
        folder = folder.parent
    if file.suffix == ".py" and folder.samefile("."):
        return ".".join(names)
    return "__main__"


@dataclasses.dataclass(frozen=True)
class Task(Generic[P, R]):
    """A function that workers can run. Calling the task calls the function directly."""

    queue: Queue
    name: str
    function: Callable[P, R]
    policy: Policy = Policy()
    key: str | None = None
    at: datetime | None = None
    after: timedelta | None = None
    idempotency_key: str | None = None
    headers: Headers = dataclasses.field(default_factory=dict, hash=False)
    store_result: bool = False

    def __post_init__(self) -> None:
        """As functools.wraps() does for a decorator, which cannot be used on a frozen object."""
        for name in "__module__", "__name__", "__qualname__", "__doc__":
            if hasattr(self.function, name):
                object.__setattr__(self, name, getattr(self.function, name))

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return self.function(*args, **kwargs)

    def using(
        self,
        *,
        delay: Duration | None = None,
        at: datetime | None = None,
        key: str | None = None,
        idempotency_key: str | None = None,
        headers: Mapping[str, str | bytes | None] | None = None,
    ) -> Task[P, R]:
        """Returns a copy whose jobs run after `delay` or at the time `at`, and have these arguments of publish()."""
        if at is not None and delay is not None:
            raise ValueError("at and delay cannot be used together")
        if at is not None and at.utcoffset() is None:
            raise ValueError(f'time "{at}" has no time zone')
        task = dataclasses.replace(self, headers={**self.headers, **(headers or {})})
        if key is not None:
            task = dataclasses.replace(task, key=key)
        if idempotency_key is not None:
            task = dataclasses.replace(task, idempotency_key=idempotency_key)
        if at is not None or delay is not None:
            task = dataclasses.replace(task, at=at, after=interval(delay))
        return task

    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> NewJob:
        """Returns a job for Queue.enqueue_many(). Raises TypeError unless the arguments fit and are JSON."""
        return NewJob(
            topic=self.queue.name,
            task=self.name,
            payload=self._payload(self._encode(args, kwargs)),
            headers=dict(self.headers),
            key=self.key,
            idempotency_key=self.idempotency_key,
            at=self.at,
            delay=self.after,
        )

    def enqueue(self, db: Database, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Adds a job in the current transaction of `db`. Raises TypeError unless the arguments fit and are JSON."""
        self._check_connection(db)
        [job] = self.queue.enqueue_many(db, [self.prepare(*args, **kwargs)])
        return job

    async def enqueue_async(self, db: AsyncDatabase, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        self._check_connection(db)
        [job] = await self.queue.enqueue_many_async(db, [self.prepare(*args, **kwargs)])
        return job

    def _payload(self, arguments: dict[str, Any]) -> str:
        try:
            return encode_json(arguments)
        except (TypeError, ValueError) as error:
            name = next(name for name, value in arguments.items() if not is_json(value))
            kind = TypeError if isinstance(error, TypeError) else ValueError
            raise kind(f'invalid argument "{name}" of task "{self.name}": {error}') from None

    def _check_connection(self, db: object) -> None:
        """A forgotten connection would otherwise be reported as a missing argument of the task."""
        if isinstance(db, (str, int, float, list, dict)):
            raise TypeError(f'expected a connection as the first argument for "{self.name}", not {type(db).__name__}')

    def _encode(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        if self.name.startswith("__main__."):
            raise ValueError(f'no worker can know task "{self.name}": import it from a module, or give it a name')
        signature = inspect.signature(self.function)
        signature.bind(*args, **kwargs)
        return dict(zip(signature.parameters, args)) | kwargs

    @property
    def _is_coroutine(self) -> bool:
        return inspect.iscoroutinefunction(self.function)

    def _run(self: Task[..., Any], arguments: dict[str, Any]) -> Result | None:
        return self._result_of(finish_call_now(self.function(**arguments)))

    async def _run_async(self: Task[..., Any], arguments: dict[str, Any]) -> Result | None:
        return self._result_of(await finish_call(self.function(**arguments)))

    def _result_of(self, value: object) -> Result | None:
        """A task that has acknowledged its job has passed its result to that call."""
        if not self.store_result or current_job().is_acknowledged:
            return None
        with encoding_result():
            return Result.of(value)

"""Tasks. A job is a record: its event type names the task, and its payload has the arguments."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import inspect
import json
import pathlib
import sys
import warnings
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar

from ._database import AsyncDatabase, Database, Duration, interval, seconds
from ._job import Headers, Job, NewJob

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
        for name in "timeout", "backoff", "max_backoff":
            value, kind = (getattr(self, name), "positive" if name == "timeout" else "non-negative")
            is_duration = isinstance(value, (int, float, timedelta)) and seconds(value) >= 0
            if value is not None and not (is_duration and (value or name != "timeout")):
                raise ValueError(f"invalid {name} {value!r}: expected a {kind} number of seconds or a timedelta")
        if self.max_attempts is not None and not (type(self.max_attempts) is int and 1 <= self.max_attempts <= 10000):
            raise ValueError(f"invalid max_attempts {self.max_attempts!r}: expected an integer from 1 to 10000")


@functools.cache
def event_loop() -> asyncio.AbstractEventLoop:
    """The loop of this process for all its lifetime, because pools and clients stay bound to their first loop."""
    with warnings.catch_warnings(), contextlib.suppress(RuntimeError):
        warnings.simplefilter("ignore", DeprecationWarning)
        if not (loop := asyncio.get_event_loop()).is_closed():  # the application may have used it during its import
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
    is_unfinished = inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result)
    return event_loop().run_until_complete(finish_call(result)) if is_unfinished else result


def importable_name(function: Any) -> str:
    """The name under which a worker knows a function. For a script, it begins with `__main__` if that is ambiguous."""
    module = function.__module__
    if module in ("__main__", "__mp_main__"):
        main = sys.modules[module]
        file = pathlib.Path(getattr(main, "__file__", "")).absolute()
        folder, names = file.parent, [file.stem]
        while (folder / "__init__.py").exists():
            folder, names = folder.parent, [folder.name, *names]
        module = ".".join(names) if file.suffix == ".py" and folder.samefile(".") else "__main__"
        module = main.__spec__.name if main.__spec__ else module  # python -m
    return f"{module}.{function.__qualname__}"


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
        changes: dict[str, Any] = {"key": key, "idempotency_key": idempotency_key}
        changes = {name: value for name, value in changes.items() if value is not None}
        if at is not None or delay is not None:
            changes |= {"at": at, "after": interval(delay)}
        return dataclasses.replace(self, headers={**self.headers, **(headers or {})}, **changes)

    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> NewJob:
        """Returns a job for Queue.enqueue_many(). Raises TypeError unless the arguments fit and are JSON."""
        payload, headers = json.dumps(self.encode(args, kwargs), allow_nan=False), dict(self.headers)
        return NewJob(self.queue.name, self.name, payload, headers, self.key, self.idempotency_key, self.at, self.after)

    def enqueue(self, db: Database, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Adds a job in the current transaction of `db`. Raises TypeError unless the arguments fit and are JSON."""
        return self.queue.enqueue_many(self.checked(db), [self.prepare(*args, **kwargs)])[0]

    async def enqueue_async(self, db: AsyncDatabase, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        return (await self.queue.enqueue_many_async(self.checked(db), [self.prepare(*args, **kwargs)]))[0]

    # The remaining methods are internal to the package.

    def checked(self, db: Any) -> Any:
        """A forgotten connection would otherwise be reported as a missing argument of the task."""
        if isinstance(db, (str, int, float, list, dict)):
            raise TypeError(f'expected a connection as the first argument for "{self.name}", not {type(db).__name__}')
        return db

    def encode(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        if self.name.startswith("__main__."):
            raise ValueError(f'no worker can know task "{self.name}": import it from a module, or give it a name')
        signature = inspect.signature(self.function)
        signature.bind(*args, **kwargs)
        return dict(zip(signature.parameters, args)) | kwargs

    @property
    def is_coroutine(self) -> bool:
        return inspect.iscoroutinefunction(self.function)

    def run(self: Task[..., Any], arguments: dict[str, Any]) -> None:
        finish_call_now(self.function(**arguments))

    async def run_async(self: Task[..., Any], arguments: dict[str, Any]) -> None:
        await finish_call(self.function(**arguments))

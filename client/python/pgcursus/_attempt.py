"""The work that a coroutine task has started, which cancelling the task does not stop.

The next attempt of a job must not overlap this one, so the process reports a failure only after that work has ended.

Finding that work depends on four public methods of the loop, and on the variables of anyio's threads. If those change,
no job fails, but the next attempt may overlap the work.
"""

import asyncio
import contextvars
import functools
import sys
import time
import traceback
import weakref
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ._job import log
from ._traceback import Frame


class Attempt:
    """A job whose task is a coroutine function."""

    task: asyncio.Task[None]

    def __init__(self) -> None:
        self.is_cancelled = False  # by the worker
        self.error_frames: list[Frame] = []  # where the coroutine has raised an exception
        self.began_at = time.monotonic()
        self.blocked_seconds = 0.0  # for how long the event loop has been blocked since then
        self.tasks: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        self.processes: list[Callable[[], bool]] = []  # each tells whether one is still running

    def run(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Calls a function in a thread of an executor. _has_threads() finds this frame."""
        return function(*arguments)

    def was_blocked(self) -> bool:
        """Whether the loop was blocked for most of the attempt."""
        return self.blocked_seconds >= (time.monotonic() - self.began_at) / 2

    def has_work(self) -> bool:
        """A coroutine that has ended by itself is responsible for its own tasks and processes."""
        if self.is_cancelled:
            if any(not task.done() for task in self.tasks):
                return True
            if any(is_running() for is_running in self.processes):
                return True
        try:
            return self._has_threads()
        except Exception:  # it inspects the variables of other projects, which must not fail a job
            return False

    def _has_threads(self) -> bool:
        """The threads of anyio belong to no executor, but their function run() has entered the job's context."""
        for innermost in sys._current_frames().values():
            for frame, _ in traceback.walk_stack(innermost):
                if frame.f_code.co_name == "run" and any(map(self._is_in_use, list(frame.f_locals.values()))):
                    return True
        return False

    def _is_in_use(self, variable: object) -> bool:
        if variable is self:
            return True
        return type(variable) is contextvars.Context and variable.get(current_attempt) is self and is_entered(variable)


current_attempt: contextvars.ContextVar[Attempt | None] = contextvars.ContextVar("current_attempt", default=None)


def is_entered(context: contextvars.Context) -> bool:
    try:
        context.run(lambda: None)
    except RuntimeError:
        return True
    return False


def track_work(loop: Any) -> None:
    """Makes the loop note the work of each Attempt, by wrapping four of its public methods."""
    create_task = loop.create_task
    run_in_executor = loop.run_in_executor

    def create_tracked_task(*arguments: Any, **options: Any) -> Any:
        task = create_task(*arguments, **options)
        attempt = current_attempt.get()
        if attempt is not None:
            attempt.tasks.add(task)
        return task

    def run_tracked_call(executor: Any, func: Any, *arguments: Any) -> Any:
        attempt = current_attempt.get()
        if attempt is None:
            return run_in_executor(executor, func, *arguments)
        if executor is None or type(executor) is ThreadPoolExecutor:
            return run_in_executor(executor, attempt.run, func, *arguments)
        call = run_in_executor(executor, func, *arguments)
        attempt.processes.append(lambda: call.cancelled() or not call.done())
        return call

    async def start_tracked_process(start: Any, *arguments: Any, **options: Any) -> Any:
        transport, protocol = await start(*arguments, **options)
        attempt = current_attempt.get()
        if attempt is not None:
            attempt.processes.append(lambda: transport.get_returncode() is None)
        return transport, protocol

    try:
        loop.create_task = create_tracked_task
        loop.run_in_executor = run_tracked_call
        loop.subprocess_exec = functools.partial(start_tracked_process, loop.subprocess_exec)
        loop.subprocess_shell = functools.partial(start_tracked_process, loop.subprocess_shell)
    except AttributeError:
        log.warning(
            "cannot wrap the methods of %s, so a job does not wait for the work that it has started", type(loop)
        )

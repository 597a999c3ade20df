"""The process at the other end of a Slot.

Its main thread runs the event loop, except while it runs a function. A function therefore finds what it would in a
script: the main thread, and no running loop.
"""

import asyncio
import contextlib
import contextvars
import functools
import gc
import io
import os
import signal
import socket
import struct
import sys
import threading
import time
import traceback
import warnings
import weakref
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import _channel, _watchdog
from ._job import Outcome, RunningJob, log
from ._queue import Queue
from ._task import event_loop

CANCEL_REQUEST_CODE = 80877102  # https://www.postgresql.org/docs/current/protocol-message-formats.html


class Attempt:
    """A job whose task is a coroutine function, and the work that it has started. Cancelling it does not stop that."""

    task: asyncio.Task[None]

    def __init__(self) -> None:
        self.interruption: Outcome | None = None
        self.tasks: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        self.processes: list[Callable[[], bool]] = []  # each tells whether one is still running

    def run(self, function: Callable[..., Any], *arguments: Any) -> Any:
        return function(*arguments)  # has_threads() finds this frame

    def has_threads(self) -> bool:
        """The threads of anyio belong to no executor, but they have entered the job's context."""
        frames = [frame for top in sys._current_frames().values() for frame, _ in traceback.walk_stack(top)]
        values = [value for frame in frames if frame.f_code.co_name == "run" for value in list(frame.f_locals.values())]
        try:
            for value in values:
                if type(value) is contextvars.Context and value.get(current_attempt) is self:
                    value.run(int)
        except RuntimeError:  # it is entered
            return True
        return any(value is self for value in values)

    def has_work(self) -> bool:
        others = [not task.done() for task in self.tasks] + [is_running() for is_running in self.processes]
        return (self.interruption is not None and any(others)) or self.has_threads()


current_attempt: contextvars.ContextVar[Attempt] = contextvars.ContextVar("current_attempt")


def track_work(loop: Any) -> None:
    """Makes the loop note the work of each Attempt."""
    create_task, run_in_executor = loop.create_task, loop.run_in_executor

    def tracked_task(*arguments: Any, **options: Any) -> Any:
        current_attempt.get(Attempt()).tasks.add(task := create_task(*arguments, **options))
        return task

    def tracked_call(executor: Any, func: Any, *arguments: Any) -> Any:
        attempt = current_attempt.get(Attempt())
        if executor is None or type(executor) is ThreadPoolExecutor:
            return run_in_executor(executor, attempt.run, func, *arguments)
        call = run_in_executor(executor, func, *arguments)
        attempt.processes.append(lambda: call.cancelled() or not call.done())
        return call

    async def tracked_process(start: Any, *arguments: Any, **options: Any) -> Any:
        transport, protocol = await start(*arguments, **options)
        current_attempt.get(Attempt()).processes.append(lambda: transport.get_returncode() is None)
        return transport, protocol

    loop.create_task, loop.run_in_executor = tracked_task, tracked_call
    for name in "subprocess_exec", "subprocess_shell":
        setattr(loop, name, functools.partial(tracked_process, getattr(loop, name)))


class Runner:
    def __init__(self, queues: list[Queue], worker: socket.socket) -> None:
        self.queues = {queue.name: queue for queue in queues}
        self.worker, self.receiver, self.send_lock = (worker, _channel.Receiver(worker), threading.Lock())
        self.loop = event_loop()
        self.functions: asyncio.Queue[RunningJob | None] = asyncio.Queue()  # None ends the process
        self.attempts: dict[str, Attempt] = {}  # by receipt
        self.is_closed, self.pid = asyncio.Event(), os.getpid()

    def run(self) -> None:
        """Runs jobs until the worker closes the channel."""
        track_work(self.loop)
        self.loop.add_reader(self.worker, self.receive)
        lifespan = self.loop.create_task(self.live())
        lifespan.add_done_callback(lambda _: self.functions.put_nowait(None))
        while True:
            asyncio.set_event_loop(self.loop)  # a function may have called asyncio.run()
            job = self.loop.run_until_complete(self.functions.get())
            if job is None:
                return lifespan.result()
            try:
                self.queues[job.topic].run(job)
            except BaseException as error:
                self.finish(job, self.outcome_of(job, error))
            else:
                self.finish(job, Outcome.of(job, None))

    async def live(self) -> None:
        async with contextlib.AsyncExitStack() as stack:
            for lifespan in dict.fromkeys(queue.lifespan for queue in self.queues.values()):
                if isinstance(context := lifespan(), contextlib.AbstractAsyncContextManager):
                    await stack.enter_async_context(context)
                else:
                    stack.enter_context(context)
            self.send("ready", None, None)
            await self.is_closed.wait()

    def send(self, *message: object) -> None:
        with self.send_lock, contextlib.suppress(ConnectionError):  # without a worker, the lifeline ends the process
            self.worker.sendall(_channel.encode(*message))

    def receive(self) -> None:
        for kind, subject, value in self.receiver.receive():
            if kind == "run":
                self.start(subject, is_coroutine=value)
            elif attempt := self.attempts.get(subject):
                attempt.interruption = value
                self.loop.call_soon(attempt.task.cancel)  # after its first step, or it would not report
        if self.receiver.is_closed:
            self.loop.remove_reader(self.worker)
            self.is_closed.set()

    def start(self, job: RunningJob, is_coroutine: bool) -> None:
        job._report = functools.partial(self.send, "acknowledged", job.receipt)
        if is_coroutine:
            attempt = self.attempts[job.receipt] = Attempt()
            attempt.task = self.loop.create_task(self.run_coroutine(job, attempt), name=str(job))
        else:
            self.functions.put_nowait(job)

    async def run_coroutine(self, job: RunningJob, attempt: Attempt) -> None:
        current_attempt.set(attempt)
        try:
            await self.queues[job.topic].run_async(job)
            outcome = Outcome.of(job, None)
        except BaseException as error:
            outcome = attempt.interruption or self.outcome_of(job, error)
        # The next attempt must not overlap this one. The worker kills the process if this takes too long.
        while (outcome.error or attempt.interruption) and attempt.has_work():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(0.1)
        del self.attempts[job.receipt]
        self.finish(job, attempt.interruption or outcome)

    def outcome_of(self, job: RunningJob, error: BaseException) -> Outcome:
        if os.getpid() != self.pid:  # the exit of a process that the task has forked
            raise error
        if (outcome := Outcome.of(job, error)).error:
            log.error("%s failed", job, exc_info=error)
        return outcome

    def finish(self, job: RunningJob, outcome: Outcome) -> None:
        if os.getpid() != self.pid:
            os._exit(0)
        for stream in sys.stdout, sys.stderr:
            with contextlib.suppress(OSError, ValueError, AttributeError):
                stream.flush()
        self.send("done", job.receipt, outcome)


def cancel_on_asyncpg(connection: Any) -> None:
    """asyncpg cancels only through its event loop, which is gone."""
    key = connection.get_server_pid(), connection._protocol.backend_secret
    used = connection._transport.get_extra_info("socket")
    with socket.socket(used.family) as server:
        server.connect(used.getpeername())
        server.sendall(struct.pack("!iiii", 16, CANCEL_REQUEST_CODE, *key))
        server.recv(1)


def cancel_statements() -> None:
    """Sends a cancel request for each connection of this process, wherever the application keeps it."""
    names = (("psycopg", "BaseConnection"), ("psycopg2.extensions", "connection"), ("asyncpg", "Connection"))
    classes = {getattr(sys.modules.get(module), name, None) for module, name in names}
    gc.unfreeze()
    for value in gc.get_objects():
        with contextlib.suppress(Exception):
            if classes.intersection(type(value).__mro__):  # isinstance() would evaluate lazy objects
                cancel_on_asyncpg(value) if hasattr(value, "fetchrow") else value.cancel()


def die_with(lifeline: socket.socket) -> None:
    """Kills the session when the worker closes the lifeline or is killed.

    PostgreSQL continues the statement of a killed client, with its locks. A copy of the process cancels it afterwards,
    when the task can no longer react to the error. The copy keeps the connections open, which a pooler needs for that.
    """
    with contextlib.suppress(OSError):
        lifeline.recv(1)
    warnings.simplefilter("ignore", DeprecationWarning)  # about fork() with threads
    leader = os.getpid()
    if os.fork():
        return
    try:
        os.setsid()
        _watchdog.kill_session(leader)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        signal.alarm(10)
        cancel_statements()
        time.sleep(0.1)  # a pooler forwards the request after it has accepted it
    finally:
        os._exit(0)


def serve(queues: list[Queue], descriptors: str) -> None:
    """The main function of the process. `descriptors` is the value of SLOT_VARIABLE."""
    worker, lifeline = (socket.socket(fileno=int(number)) for number in descriptors.split(","))
    for end in worker, lifeline:
        end.set_inheritable(False)
        end.setblocking(True)  # whatever the application has passed to socket.setdefaulttimeout()
    for number in (signal.SIGTERM, signal.SIGINT):  # systemd signals all processes, but the worker decides
        signal.signal(number, lambda *_: None)
    # A task must still be able to terminate the processes that it forks.
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # a kill would discard the buffer
    if "gevent.monkey" not in sys.modules:  # the copy of a greenlet's process would continue the task
        threading.Thread(target=die_with, args=[lifeline], name="pgcursus-lifeline", daemon=True).start()
    Runner(queues, worker).run()

"""The process at the other end of a Slot.

Its main thread runs the event loop, except while it runs a function. A function therefore finds what it would in a
script: the main thread, and no running loop.
"""

import asyncio
import contextlib
import contextvars
import gc
import io
import logging
import os
import signal
import socket
import struct
import sys
import threading
import time
import warnings
from collections.abc import Callable
from typing import Any

from . import channel
from .job import Outcome, Postpone, RunningJob
from .queue import Queue, event_loop

CANCEL_REQUEST_CODE = 80877102  # https://www.postgresql.org/docs/current/protocol-message-formats.html

log = logging.getLogger("pgcursus")


class Attempt:
    """A job whose task is a coroutine function."""

    task: asyncio.Task[None]

    def __init__(self) -> None:
        self.interruption: Outcome | None = None
        self.executor_calls: set[asyncio.Future[Any]] = set()


current_attempt: contextvars.ContextVar[Attempt] = contextvars.ContextVar("current_attempt")


def track_executor_calls(loop: Any) -> None:
    """Cancelling a coroutine does not stop its call in a thread, as of to_thread(). The job lasts until that returns."""
    run_in_executor = loop.run_in_executor

    def tracked(*arguments: Any, **options: Any) -> Any:
        call, attempt = run_in_executor(*arguments, **options), current_attempt.get(None)
        if attempt is None:
            return call
        attempt.executor_calls.add(call := asyncio.ensure_future(call))
        call.add_done_callback(attempt.executor_calls.discard)
        result = asyncio.shield(call)
        result.add_done_callback(lambda _: attempt.interruption or call.cancel())
        return result

    loop.run_in_executor = tracked


class Runner:
    def __init__(self, queues: list[Queue], worker: socket.socket) -> None:
        self.queues = {queue.name: queue for queue in queues}
        self.worker, self.receiver, self.send_lock = worker, channel.Receiver(worker), threading.Lock()
        self.loop = event_loop()
        self.functions: asyncio.Queue[RunningJob | None] = asyncio.Queue()  # None ends the process
        self.attempts: dict[str, Attempt] = {}  # by receipt
        self.is_closed = asyncio.Event()
        self.pid = os.getpid()

    def run(self) -> None:
        """Runs jobs until the worker closes the channel."""
        track_executor_calls(self.loop)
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
            self.worker.sendall(channel.encode(*message))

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
        job._report = lambda job: self.send("acknowledged", job.receipt, job.is_acknowledged)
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
        while attempt.interruption and attempt.executor_calls:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait(attempt.executor_calls)
        del self.attempts[job.receipt]
        self.finish(job, attempt.interruption or outcome)

    def outcome_of(self, job: RunningJob, error: BaseException) -> Outcome:
        if os.getpid() != self.pid:  # the exit of a process that the task has forked
            raise error
        if not isinstance(error, Postpone):
            log.error("%s failed", job, exc_info=error)
        return Outcome.of(job, error)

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
    """Sends a cancel request for each busy connection of this process, wherever the application keeps it."""
    is_active = 1  # libpq's PQTRANS_ACTIVE
    drivers: list[tuple[str, str, Callable[[Any], object]]] = [
        ("psycopg", "BaseConnection", lambda db: db.pgconn.transaction_status == is_active and db.cancel()),
        ("psycopg2.extensions", "connection", lambda db: db.get_transaction_status() == is_active and db.cancel()),
        ("asyncpg", "Connection", cancel_on_asyncpg),
    ]
    gc.unfreeze()
    objects = gc.get_objects()
    for module, name, cancel in drivers:
        if base := getattr(sys.modules.get(module), name, None):
            for connection in objects:
                if base in type(connection).__mro__:  # isinstance() would evaluate lazy objects
                    with contextlib.suppress(Exception):
                        cancel(connection)


def die_with(lifeline: socket.socket) -> None:
    """Kills the process group when the worker closes the lifeline or is killed.

    PostgreSQL continues the statement of a killed client, with its locks. A copy of the process cancels it afterwards,
    when the task can no longer react to the error. The copy keeps the connections open, which a pooler needs for that.
    """
    with contextlib.suppress(OSError):
        lifeline.recv(1)
    group = os.getpgrp()
    warnings.simplefilter("ignore", DeprecationWarning)  # about fork() with threads
    try:
        copy = os.fork()
        os.setpgid(copy, copy)  # in both processes, so that neither kills the copy
    finally:
        os.killpg(group, signal.SIGKILL)
    try:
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
    threading.Thread(target=die_with, args=[lifeline], name="pgcursus-lifeline", daemon=True).start()
    Runner(queues, worker).run()

"""The process at the other end of a Slot.

Its main thread runs the event loop, except while it runs a function. A function therefore finds what it would in a
script: the main thread, and no running loop.
"""

import asyncio
import contextlib
import io
import os
import signal
import socket
import sys
import threading

from . import _channel
from ._attempt import Attempt, current_attempt, track_work
from ._job import RunningJob, log
from ._lifeline import die_with
from ._outcome import Outcome
from ._queue import Queue
from ._task import event_loop

WORK_CHECK_SECONDS = 0.1  # between checks whether the work of a failed attempt has ended


class Runner:
    def __init__(self, queues: list[Queue], worker: socket.socket) -> None:
        self._queues = {queue.name: queue for queue in queues}
        self._worker = worker
        self._receiver = _channel.Receiver(worker)
        self._send_lock = threading.Lock()
        self._loop = event_loop()
        self._functions: asyncio.Queue[RunningJob | None] = asyncio.Queue()  # None ends the process
        self._attempts: dict[str, Attempt] = {}  # by receipt
        self._is_closed = asyncio.Event()
        self._pid = os.getpid()

    def run(self) -> None:
        """Runs jobs until the worker closes the channel."""
        track_work(self._loop)
        self._loop.add_reader(self._worker, self._receive)
        lifespan = self._loop.create_task(self._live())
        lifespan.add_done_callback(lambda _: self._functions.put_nowait(None))
        while True:
            asyncio.set_event_loop(self._loop)  # a function may have called asyncio.run()
            job = self._loop.run_until_complete(self._functions.get())
            if job is None:
                break
            self._run_function(job)
        lifespan.result()  # raises its error

    async def _live(self) -> None:
        async with contextlib.AsyncExitStack() as stack:
            for lifespan in dict.fromkeys(queue.lifespan for queue in self._queues.values()):
                context = lifespan()
                if isinstance(context, contextlib.AbstractAsyncContextManager):
                    await stack.enter_async_context(context)
                else:
                    stack.enter_context(context)
            self._send(_channel.Ready())
            await self._is_closed.wait()

    # ---- messages

    def _send(self, message: _channel.Message) -> None:
        with self._send_lock, contextlib.suppress(ConnectionError):  # without a worker, the lifeline ends the process
            self._worker.sendall(_channel.encode(message))

    def _receive(self) -> None:
        for message in self._receiver.receive():
            match message:
                case _channel.Run(job, is_coroutine):
                    self._start(job, is_coroutine)
                case _channel.Cancel(receipt, outcome):
                    self._cancel(receipt, outcome)
        if self._receiver.is_closed:
            self._loop.remove_reader(self._worker)
            self._is_closed.set()

    def _start(self, job: RunningJob, is_coroutine: bool) -> None:
        def report(is_acknowledged: bool) -> None:
            self._send(_channel.Acknowledged(job.receipt, is_acknowledged))

        job._on_acknowledgement = report
        if is_coroutine:
            attempt = Attempt()
            attempt.task = self._loop.create_task(self._run_coroutine(job, attempt), name=str(job))
            self._attempts[job.receipt] = attempt
        else:
            self._functions.put_nowait(job)

    def _cancel(self, receipt: str, outcome: Outcome) -> None:
        attempt = self._attempts.get(receipt)
        if attempt is not None:
            attempt.interruption = outcome
            self._loop.call_soon(attempt.task.cancel)  # after its first step, or it would not report

    # ---- jobs

    def _run_function(self, job: RunningJob) -> None:
        try:
            self._queues[job.topic]._run(job)
            outcome = Outcome.of_success(job)
        except BaseException as error:
            outcome = self._outcome_of_error(job, error)
        self._finish(job, outcome)

    async def _run_coroutine(self, job: RunningJob, attempt: Attempt) -> None:
        current_attempt.set(attempt)
        try:
            await self._queues[job.topic]._run_async(job)
            outcome = Outcome.of_success(job)
        except BaseException as error:
            outcome = attempt.interruption or self._outcome_of_error(job, error)
        # The next attempt must not overlap this one. The worker kills the process if this takes too long.
        while (outcome.error is not None or attempt.interruption is not None) and attempt.has_work():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(WORK_CHECK_SECONDS)
        del self._attempts[job.receipt]
        self._finish(job, attempt.interruption or outcome)

    def _outcome_of_error(self, job: RunningJob, error: BaseException) -> Outcome:
        if os.getpid() != self._pid:  # the exit of a process that the task has forked
            raise error
        outcome = Outcome.of_error(error)
        if outcome.error is not None:
            log.error("%s failed", job, exc_info=error)
        return outcome

    def _finish(self, job: RunningJob, outcome: Outcome) -> None:
        if os.getpid() != self._pid:  # a process that the task has forked
            os._exit(0)
        for stream in sys.stdout, sys.stderr:
            with contextlib.suppress(OSError, ValueError, AttributeError):
                stream.flush()
        self._send(_channel.Done(job.receipt, outcome))


def inherited_socket(descriptor: str) -> socket.socket:
    end = socket.socket(fileno=int(descriptor))
    end.set_inheritable(False)
    end.setblocking(True)  # whatever the application has passed to socket.setdefaulttimeout()
    return end


def serve(queues: list[Queue], descriptors: str) -> None:
    """The main function of the process. `descriptors` is the value of SLOT_VARIABLE."""
    worker, lifeline = [inherited_socket(descriptor) for descriptor in descriptors.split(",")]
    for number in signal.SIGTERM, signal.SIGINT:  # systemd signals all processes, but the worker decides
        signal.signal(number, lambda *_: None)
    # A task must still be able to terminate the processes that it forks.
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # a kill would discard the buffer
    if "gevent.monkey" not in sys.modules:  # the copy of a greenlet's process would continue the task
        threading.Thread(target=die_with, args=[lifeline], name="pgcursus-lifeline", daemon=True).start()
    Runner(queues, worker).run()

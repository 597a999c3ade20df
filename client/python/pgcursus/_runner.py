"""The process at the other end of a Slot.

Its main thread runs the event loop, except while it runs a function. A function therefore finds what it would in a
script: the main thread, and no running loop.
"""

import asyncio
import contextlib
import faulthandler
import io
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Iterator
from typing import NoReturn

from . import _channel
from ._attempt import Attempt, current_attempt, track_work
from ._job import RunningJob, log
from ._lifeline import die_with
from ._outcome import Outcome
from ._queue import Queue
from ._slot import EXIT_SECONDS
from ._stack_dump import enable_dumps
from ._task import event_loop
from ._traceback import awaiting_frames, frames_of

WORK_CHECK_SECONDS = 0.1  # between checks whether the work of a failed attempt has ended
LAG_CHECK_SECONDS = 0.1  # between checks whether the event loop was blocked
HEARTBEAT_SECONDS = 1


class Runner:
    def __init__(self, queues: list[Queue], worker: socket.socket) -> None:
        self._queues = {queue.name: queue for queue in queues}
        self._worker = worker
        self._send_lock = threading.Lock()
        self._loop = event_loop()
        self._functions: asyncio.Queue[RunningJob | None] = asyncio.Queue()  # None ends the process
        self._attempts: dict[str, Attempt] = {}  # by receipt
        self._is_closed = asyncio.Event()
        self._is_draining = False
        self._lag_check: asyncio.TimerHandle | None = None  # None while there are no coroutines
        self._heartbeat_at = time.monotonic()
        self._pid = os.getpid()

    def run(self) -> None:
        """Runs jobs until the worker closes the channel."""
        track_work(self._loop)
        self._loop.add_reader(self._worker, self._receive)
        lifespan = self._loop.create_task(self._live())
        lifespan.add_done_callback(lambda _: self._functions.put_nowait(None))
        try:
            self._run_functions()
        finally:
            self._prepare_exit()
        lifespan.result()  # raises its error

    def _run_functions(self) -> None:
        while True:
            asyncio.set_event_loop(self._loop)  # a function may have called asyncio.run()
            job = self._loop.run_until_complete(self._functions.get())
            if job is None:
                return
            self._run_function(job)

    def _prepare_exit(self) -> None:
        """Without its event loop the process can run no job, but a thread could keep it alive."""
        if os.getpid() == self._pid:
            self._drain()
            faulthandler.dump_traceback_later(EXIT_SECONDS, file=2, exit=True)

    def _drain(self) -> None:
        self._is_draining = True
        self._send(_channel.Draining())

    async def _live(self) -> None:
        async with contextlib.AsyncExitStack() as stack:
            for lifespan in dict.fromkeys(queue.lifespan for queue in self._queues.values()):
                context = lifespan()
                if isinstance(context, contextlib.AbstractAsyncContextManager):
                    await stack.enter_async_context(context)
                else:
                    stack.enter_context(context)
            stack.callback(self._drain)  # before the resources are closed
            self._send(_channel.Ready())
            await self._is_closed.wait()

    # ---- messages

    def _send(self, message: _channel.Report) -> None:
        with self._send_lock, contextlib.suppress(ConnectionError):  # without a worker, the lifeline ends the process
            self._worker.sendall(_channel.encode(message))

    def _receive(self) -> None:
        """Handles one message. The job that it starts therefore takes its first step before the next one begins."""
        try:
            match _channel.read_request(self._worker):
                case _channel.Offer() as offer:
                    self._receive_job(offer)
                case _channel.Cancel(receipt):
                    self._cancel(receipt)
                case None:
                    self._loop.remove_reader(self._worker)
                    self._is_closed.set()
        except Exception as error:  # the rest of the channel is unreadable
            exit_now("could not receive a job", error)

    def _receive_job(self, offer: _channel.Offer) -> None:
        if not self._is_draining:
            self._send(_channel.Begun(offer.receipt))
        # The clock is read after the message is sent, so the worker sees that message or this process declines.
        is_accepted = not self._is_draining and time.monotonic() < offer.begin_by
        run = _channel.read_request(self._worker)
        if is_accepted and isinstance(run, _channel.Run):
            self._start(run.job, run.is_coroutine)
        else:
            self._send(_channel.Declined(offer.receipt))

    def _start(self, job: RunningJob, is_coroutine: bool) -> None:
        def report(is_acknowledged: bool) -> None:
            self._send(_channel.Acknowledged(job.receipt, is_acknowledged))

        job._on_acknowledgement = report
        if not is_coroutine:
            self._functions.put_nowait(job)
            return
        attempt = Attempt()
        attempt.task = self._loop.create_task(self._run_coroutine(job, attempt), name=str(job))
        attempt.task.add_done_callback(exit_after_error)
        self._attempts[job.receipt] = attempt
        if self._lag_check is None:
            self._plan_lag_check()

    def _cancel(self, receipt: str) -> None:
        attempt = self._attempts.get(receipt)
        if attempt is not None:
            frames = attempt.error_frames or awaiting_frames(attempt.task.get_coro())
            self._send(_channel.Cancelling(receipt, frames))
            attempt.is_cancelled = True
            self._loop.call_soon(attempt.task.cancel)  # after its first step, or it would not report

    # ---- a blocked event loop

    def _plan_lag_check(self) -> None:
        due_at = time.monotonic() + LAG_CHECK_SECONDS
        self._lag_check = self._loop.call_later(LAG_CHECK_SECONDS, self._check_lag, due_at)

    def _check_lag(self, due_at: float) -> None:
        now = time.monotonic()
        if now - due_at > LAG_CHECK_SECONDS / 2:
            for attempt in self._attempts.values():
                attempt.blocked_seconds += now - max(due_at, attempt.began_at)
        if not self._attempts:
            self._lag_check = None
            return
        if now - self._heartbeat_at >= HEARTBEAT_SECONDS:
            self._heartbeat_at = now
            self._send(_channel.Heartbeat())
        self._plan_lag_check()

    # ---- jobs

    def _run_function(self, job: RunningJob) -> None:
        try:
            with own_alarm():
                result = self._queues[job.topic]._run(job)
            outcome = Outcome.of_success(job, result)
        except BaseException as error:
            outcome = self._outcome_of_error(job, error)
        self._finish(_channel.Done(job.receipt, outcome))

    async def _run_coroutine(self, job: RunningJob, attempt: Attempt) -> None:
        current_attempt.set(attempt)
        outcome = None  # remains so if the cancellation has ended the task
        try:
            result = await self._queues[job.topic]._run_async(job)
            outcome = Outcome.of_success(job, result)
        except BaseException as error:
            if not attempt.is_cancelled:
                outcome = self._outcome_of_error(job, error)
                attempt.error_frames = frames_of(error)
        was_blocked = attempt.was_blocked()
        if attempt.is_cancelled or outcome is None or not outcome.is_success:
            await wait_for_work(job, attempt)
        del self._attempts[job.receipt]
        if attempt.is_cancelled or outcome is None:
            self._finish(_channel.Cancelled(job.receipt, was_blocked))
        else:
            self._finish(_channel.Done(job.receipt, outcome))

    def _outcome_of_error(self, job: RunningJob, error: BaseException) -> Outcome:
        if os.getpid() != self._pid:  # the exit of a process that the task has forked
            raise error
        outcome = Outcome.of_error(error)
        if outcome.is_out_of_memory:
            self._drain()  # the memory may remain in use, and fail the next job
        if outcome.error is not None:
            log.error("%s failed", job, exc_info=error)
        return outcome

    def _finish(self, report: _channel.Done | _channel.Cancelled) -> None:
        if os.getpid() != self._pid:  # a process that the task has forked
            os._exit(0)
        for stream in sys.stdout, sys.stderr:
            with contextlib.suppress(OSError, ValueError, AttributeError):
                stream.flush()
        self._send(report)


@contextlib.contextmanager
def own_alarm() -> Iterator[None]:
    """Cancels an alarm that the block leaves behind, which would fail a later job. An earlier timer keeps running."""
    earlier_seconds, _ = signal.getitimer(signal.ITIMER_REAL)
    try:
        yield
    finally:
        if earlier_seconds == 0:
            signal.alarm(0)


async def wait_for_work(job: RunningJob, attempt: Attempt) -> None:
    """The next attempt must not overlap this one. The worker ends the wait at the job's timeout."""
    if attempt.has_work() and not attempt.is_cancelled:
        log.warning("%s is waiting for its calls in threads to return", job)
    while attempt.has_work():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(WORK_CHECK_SECONDS)


def exit_after_error(task: asyncio.Task[None]) -> None:
    """The worker would otherwise wait for the outcome of that job until its timeout."""
    error = None if task.cancelled() else task.exception()
    if isinstance(error, Exception):
        exit_now(f"could not report the outcome of {task.get_name()}", error)


def exit_now(message: str, error: Exception) -> NoReturn:
    """For an error of the runner itself, which is usually a MemoryError."""
    try:
        log.error("%s", message, exc_info=error)
    finally:
        os._exit(1)


def inherited_socket(descriptor: str) -> socket.socket:
    end = socket.socket(fileno=int(descriptor))
    end.set_inheritable(False)
    end.setblocking(True)  # whatever the application has passed to socket.setdefaulttimeout()
    return end


def serve(queues: list[Queue], descriptors: str) -> None:
    """The main function of the process. `descriptors` is the value of SLOT_VARIABLE."""
    worker_descriptor, lifeline_descriptor, stack_descriptor = descriptors.split(",")
    worker = inherited_socket(worker_descriptor)
    lifeline = inherited_socket(lifeline_descriptor)
    enable_dumps(int(stack_descriptor))
    for number in signal.SIGTERM, signal.SIGINT:  # systemd signals all processes, but the worker decides
        signal.signal(number, lambda *_: None)
    # A task must still be able to terminate the processes that it forks.
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # a kill would discard the buffer
    if "gevent.monkey" not in sys.modules:  # the copy of a greenlet's process would continue the task
        threading.Thread(target=die_with, args=[lifeline], name="pgcursus-lifeline", daemon=True).start()
    Runner(queues, worker).run()

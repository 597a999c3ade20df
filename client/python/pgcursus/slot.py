"""A child process of the worker, which runs one job at a time.

Unlike a thread, a process can be stopped at a timeout, and cannot crash the worker or keep it from extending leases.
"""

import contextlib
import logging
import math
import multiprocessing
import os
import signal
import threading
from collections.abc import Callable
from multiprocessing.connection import Connection

from .job import Outcome, RunningJob
from .queue import Queue

# Imports the application and returns its queues. Each child process calls it, so it must be picklable.
Loader = Callable[[], list[Queue]]

log = logging.getLogger("pgcursus")


class Slot:
    """The worker's end. The child sends None when it is ready, and then an Outcome for each RunningJob."""

    def __init__(self, load: Loader) -> None:
        context = multiprocessing.get_context("spawn")  # a fork would share the application's connections
        self.pipe, child_pipe = context.Pipe()
        self.process = context.Process(target=serve, args=(load, child_pipe))
        self.process.start()
        child_pipe.close()
        self.is_ready = False
        self.job: RunningJob | None = None
        self.timeout = math.inf
        self.started_at = self.extend_at = 0.0  # on the monotonic clock

    def receive(self) -> Outcome | None:
        """Returns the job's outcome if it has arrived. Raises EOFError or OSError if the process has ended."""
        is_alive = self.process.is_alive()
        if not self.pipe.poll():
            if not is_alive:  # a process that the task has forked keeps the pipe open
                raise EOFError
            return None
        outcome: Outcome | None = self.pipe.recv()
        self.is_ready = True
        return outcome

    def kill(self) -> None:
        """Ends the process, and those that its tasks have started."""
        assert self.process.pid
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.kill()  # it has no process group while it starts
        self.process.join()
        self.pipe.close()


def configure_logging() -> None:
    """Logs to stderr, unless the application has configured the root logger."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")


def serve(load: Loader, pipe: Connection) -> None:
    """The main function of the child process."""
    os.setpgrp()
    for number in signal.SIGTERM, signal.SIGINT:  # systemd signals all processes, but the worker decides
        signal.signal(number, lambda *_: None)
    # A task must still be able to terminate the processes that it forks.
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    threading.Thread(target=exit_with_worker, daemon=True).start()
    queues = {queue.name: queue for queue in load()}
    configure_logging()
    with contextlib.suppress(EOFError, ConnectionError):  # the worker closes the pipe when it stops
        pipe.send(None)
        while True:
            job = pipe.recv()
            try:
                queues[job.topic].run(job)
                outcome = Outcome.of_success(job)
            except BaseException as error:
                log.exception("%s failed", job)
                outcome = Outcome.of_failure(error)
            pipe.send(outcome)


def exit_with_worker() -> None:
    """Stops the job if the worker is killed, because its lease is no longer extended."""
    worker = multiprocessing.parent_process()
    assert worker
    worker.join()
    os.killpg(0, signal.SIGKILL)

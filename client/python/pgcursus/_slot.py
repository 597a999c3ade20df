"""The worker's end of a process that runs jobs: one function at a time, or any number of coroutines.

Unlike a thread, a process can be stopped at a timeout, and cannot crash the worker or keep it from extending leases. It
starts with the worker's own command line, so the application sets itself up in the same way, and shares no connection.
run_worker() then finds SLOT_VARIABLE, and continues in _runner.py.
"""

import asyncio
import contextlib
import math
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from . import _channel, _watchdog

SLOT_VARIABLE = "PGCURSUS_SLOT"  # the descriptors of the channel and of the lifeline
EXIT_SECONDS = 5  # for a process without jobs to leave its lifespan and exit


def initial_state() -> tuple[str, dict[str, str]]:
    """The directory and the environment at the start. A script such as manage.py may change them before this import."""
    script = getattr(sys.modules["__main__"], "__file__", "")  # the argument, joined to that directory
    is_relative = sys.argv[0] in sys.orig_argv and script.endswith(os.sep + sys.argv[0])
    variables = {}
    with contextlib.suppress(OSError), open("/proc/self/environ", "rb") as file:  # setproctitle() may have erased it
        variables = dict(entry.partition("=")[::2] for entry in os.fsdecode(file.read()).split("\0") if "=" in entry)
    return script.removesuffix(sys.argv[0]) if is_relative else os.getcwd(), variables or dict(os.environ)


COMMAND, (DIRECTORY, ENVIRONMENT) = [sys.executable, *sys.orig_argv[1:]], initial_state()


class Slot:
    def __init__(self, guard: subprocess.Popen[bytes], on_readable: Callable[[], None], start_timeout: float) -> None:
        self.loop, self.guard = asyncio.get_running_loop(), guard
        self.socket, their_socket = socket.socketpair()
        (self.lifeline, their_lifeline) = socket.socketpair()  # the process kills itself when this is closed
        with their_socket, their_lifeline:
            descriptors = their_socket.fileno(), their_lifeline.fileno()
            options: dict[str, Any] = {"stdin": subprocess.DEVNULL, "pass_fds": descriptors, "start_new_session": True}
            environment = ENVIRONMENT | {SLOT_VARIABLE: "%d,%d" % descriptors}
            self.process = subprocess.Popen(COMMAND, cwd=DIRECTORY, env=environment, **options)
        self.deadline: float | None = None
        self.set_deadline(math.inf)
        self.socket.setblocking(False)
        self.receiver, self.unsent = _channel.Receiver(self.socket), bytearray()
        self.loop.add_reader(self.socket, on_readable)
        self.is_ready = self.is_killed = self.is_closed = self.has_run_coroutines = self.has_send_failed = False
        self.job_count = 0
        self.kill_at = time.monotonic() + start_timeout  # if the process has not started, or not ended by itself

    def send(self, *message: object) -> None:
        self.unsent += _channel.encode(*message)
        self.flush()

    def flush(self) -> None:
        """Never waits, because a task may be blocking the loop of the process."""
        try:
            del self.unsent[: self.socket.send(self.unsent)]
        except OSError as error:
            if not isinstance(error, BlockingIOError):  # the process is ending, which has_ended() notices
                self.unsent.clear()
                self.has_send_failed = True
        if self.unsent:
            self.loop.add_writer(self.socket, self.flush)
        else:
            self.loop.remove_writer(self.socket)

    def receive(self) -> list[tuple[Any, ...]]:
        messages = self.receiver.receive()
        if self.receiver.is_closed:
            self.loop.remove_reader(self.socket)
        return messages

    def set_deadline(self, deadline: float | None) -> None:
        """The watchdog kills the session at `deadline`, or when the worker ends. None: it has ended."""
        if deadline != self.deadline and self.guard.stdin:
            self.deadline = deadline
            with contextlib.suppress(BrokenPipeError):  # Worker.check_progress() reports that
                self.guard.stdin.write(f"{self.process.pid} {deadline}\n".encode())

    def close(self) -> None:
        """Lets a process without jobs exit."""
        if not self.is_closed:
            self.is_closed, self.kill_at = True, time.monotonic() + (EXIT_SECONDS if self.is_ready else 0)
            self.socket.shutdown(socket.SHUT_WR)

    def kill(self) -> None:
        """Ends the process, those that its tasks have started, and their statements."""
        if not self.is_killed:
            self.is_killed = self.is_closed = True
            self.kill_at = time.monotonic() + _watchdog.GRACE_SECONDS
            self.lifeline.close()

    def has_ended(self) -> bool:
        if time.monotonic() >= self.kill_at:
            _watchdog.kill_session(self.process.pid)
        return self.process.poll() is not None  # not the socket's end: a process that a task has forked may hold it

    def remove(self) -> None:
        _watchdog.kill_session(self.process.pid)
        self.set_deadline(None)
        self.loop.remove_reader(self.socket)
        self.loop.remove_writer(self.socket)
        self.socket.close()
        self.lifeline.close()

"""The worker's end of a process that runs jobs: one function at a time, or any number of coroutines.

Unlike a thread, a process can be stopped at a timeout, and cannot crash the worker or keep it from extending leases. It
starts with the worker's own command line, so the application sets itself up in the same way, and shares no connection.
run_worker() then finds SLOT_VARIABLE, and continues in _runner.py.
"""

import asyncio
import contextlib
import enum
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable

from . import _channel
from ._delivery import Delivery
from ._process_list import masked_arguments
from ._stack_dump import StackReader
from ._watchdog import GRACE_SECONDS, Watchdog, kill_session

SLOT_VARIABLE = "PGCURSUS_SLOT"  # the descriptors of the channel, the lifeline and the pipe for stacks
EXIT_SECONDS = 5  # for a process without jobs to leave its lifespan and exit


def initial_directory() -> str:
    """A script such as manage.py may change the directory before it imports this module."""
    script: str = getattr(sys.modules["__main__"], "__file__", "")  # the argument, joined to the initial directory
    if sys.argv[0] in sys.orig_argv and script.endswith(os.sep + sys.argv[0]):
        return script.removesuffix(sys.argv[0])
    return os.getcwd()


def initial_environment() -> dict[str, str]:
    """A script may also change the environment."""
    variables = {}
    with contextlib.suppress(OSError), open("/proc/self/environ", "rb") as file:
        for entry in os.fsdecode(file.read()).split("\0"):
            name, separator, value = entry.partition("=")
            if separator:
                variables[name] = value
    return variables or dict(os.environ)  # setproctitle() may have erased the original


COMMAND = [sys.executable, *masked_arguments()[1:]]  # only the main process connects with --database
DIRECTORY = initial_directory()
ENVIRONMENT = initial_environment()


class SlotState(enum.Enum):
    STARTING = enum.auto()  # it is loading the application
    READY = enum.auto()  # it accepts jobs
    DRAINING = enum.auto()  # it finishes its jobs, and gets no others
    EXITING = enum.auto()  # it has no jobs, and is leaving its lifespan
    KILLED = enum.auto()


class Slot:
    def __init__(self, watchdog: Watchdog, on_readable: Callable[[], None], start_timeout: float) -> None:
        self.state = SlotState.STARTING
        self.deliveries: dict[str, Delivery] = {}  # by receipt
        self.job_count = 0
        self.was_ready = False
        self.has_run_coroutines = False
        self.is_blocked = False  # its event loop has stopped sending heartbeats
        self.is_overdue = False  # it was killed because it did not start or exit in time
        self.heard_at = time.monotonic()  # its last message
        self._watchdog = watchdog
        self._loop = asyncio.get_running_loop()
        self._kill_at: float | None = time.monotonic() + start_timeout  # the end of STARTING, EXITING or KILLED
        self._unsent = bytearray()

        self._socket, their_socket = socket.socketpair()
        (self._lifeline, their_lifeline) = socket.socketpair()  # the process kills itself when this is closed
        with their_socket, their_lifeline:
            self.stack = StackReader()
            try:
                self.process = start_process([their_socket.fileno(), their_lifeline.fileno(), self.stack.their_end])
            except OSError:
                self.stack.close()
                raise
            finally:
                os.close(self.stack.their_end)
        watchdog.watch(self.process.pid, deadline=None)
        self._socket.setblocking(False)
        self._receiver = _channel.Receiver(self._socket)
        self._loop.add_reader(self._socket, on_readable)

    @property
    def is_open(self) -> bool:
        """Whether the process accepts jobs, or will once it has started."""
        return self.state in (SlotState.STARTING, SlotState.READY)

    # ---- messages

    def send(self, *messages: _channel.Request) -> None:
        for message in messages:
            self._unsent += _channel.encode(message)
        self._flush()

    def _flush(self) -> None:
        """Never waits, because a task may be blocking the loop of the process."""
        try:
            sent = self._socket.send(self._unsent)
            del self._unsent[:sent]
        except BlockingIOError:
            pass
        except OSError:  # the process is ending, which has_ended() notices
            self._unsent.clear()
            self.drain()
        if self._unsent:
            self._loop.add_writer(self._socket, self._flush)
        else:
            self._loop.remove_writer(self._socket)

    def receive(self) -> list[_channel.Report]:
        messages = self._receiver.receive()
        if messages:
            self.heard_at = time.monotonic()
            self.is_blocked = False
        if self._receiver.is_closed:
            self.drain()
            self._loop.remove_reader(self._socket)
        return messages

    # ---- changes of the state

    def set_ready(self) -> None:
        self.was_ready = True
        if self.state is SlotState.STARTING:
            self.state = SlotState.READY
            self._kill_at = None

    def drain(self) -> None:
        if self.state is SlotState.READY:
            self.state = SlotState.DRAINING

    def close(self) -> None:
        """Lets a process without jobs exit."""
        if self.state in (SlotState.EXITING, SlotState.KILLED):
            return
        if self.state is SlotState.STARTING:
            self.state = SlotState.KILLED
            self._kill_at = time.monotonic()
            return
        self.state = SlotState.EXITING
        self._kill_at = time.monotonic() + EXIT_SECONDS
        with contextlib.suppress(OSError):  # the process has ended
            self._socket.shutdown(socket.SHUT_WR)

    def kill(self) -> None:
        """Ends the process, those that its tasks have started, and their statements."""
        if self.state is SlotState.KILLED:
            return
        self.state = SlotState.KILLED
        self._kill_at = time.monotonic() + GRACE_SECONDS
        self._lifeline.close()

    def has_ended(self) -> bool:
        if self.process.poll() is not None:  # not the socket's end: a process that a task has forked may hold it
            return True
        if self._kill_at is not None and time.monotonic() >= self._kill_at:
            self.is_overdue = self.state is not SlotState.KILLED
            kill_session(self.process.pid)
        return False

    def remove(self) -> None:
        kill_session(self.process.pid)
        self._watchdog.forget(self.process.pid)
        self._loop.remove_reader(self._socket)
        self._loop.remove_writer(self._socket)
        self.stack.close()
        self._socket.close()
        self._lifeline.close()


def start_process(descriptors: list[int]) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        COMMAND,
        cwd=DIRECTORY,
        env=ENVIRONMENT | {SLOT_VARIABLE: ",".join(map(str, descriptors))},
        stdin=subprocess.DEVNULL,
        pass_fds=descriptors,
        start_new_session=True,
    )

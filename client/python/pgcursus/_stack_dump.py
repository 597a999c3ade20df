"""Finds out where the main thread of a process is, also while a task holds the interpreter lock, or after a crash.

The module faulthandler writes the stack to a pipe from a signal handler in C. A stack that does not arrive in time, or
has an unknown format, is only missing from an error message.
"""

import contextlib
import faulthandler
import os
import re
import select
import signal
import time
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import Any

from ._traceback import Frame, awaiting_frames

SIGNAL = signal.SIGURG  # applications rarely use it, and a process without a handler ignores it
HEADING = "(most recent call first):\n"
FRAME = re.compile(r'^  File "(.*)", line (\d+) in (.*)\n', re.MULTILINE)
RUNNER_FILE = os.path.join("pgcursus", "_runner.py")  # its frames are below those of any task
PIPE_BYTES = 65536

_pipe: int | None = None  # in the process that runs jobs


def enable_dumps(descriptor: int) -> None:
    """For the process that runs jobs."""
    global _pipe
    _pipe = descriptor
    os.set_inheritable(descriptor, False)
    faulthandler.register(SIGNAL, descriptor, all_threads=False)
    if not faulthandler.is_enabled():
        faulthandler.enable(descriptor, all_threads=False)


@contextlib.contextmanager
def dumping(coroutine: Any) -> Iterator[None]:
    """While the main thread's loop waits for a coroutine, that is not on its stack. A dump shows the coroutine instead."""
    pipe = _pipe
    if pipe is None:
        yield
        return

    def dump(_number: int, interrupted: FrameType | None) -> None:
        if coroutine.cr_running:  # it blocks the loop
            frames = [Frame.of(frame, line) for frame, line in traceback.walk_stack(interrupted)]
        else:
            frames = [*reversed(awaiting_frames(coroutine)), Frame(RUNNER_FILE, 0, "")]
        lines = [f'  File "{frame.file}", line {frame.line} in {frame.function}\n' for frame in frames]
        with contextlib.suppress(OSError):
            os.write(pipe, (HEADING + "".join(lines)).encode("ascii", errors="backslashreplace"))

    faulthandler.unregister(SIGNAL)
    signal.signal(SIGNAL, dump)
    try:
        yield
    finally:
        signal.signal(SIGNAL, signal.SIG_DFL)
        faulthandler.register(SIGNAL, pipe, all_threads=False)


class StackReader:
    """The worker's end of the pipe. The worker passes `their_end` to the process, and then closes it."""

    def __init__(self) -> None:
        self._our_end, self.their_end = os.pipe()
        os.set_blocking(self._our_end, False)
        os.set_blocking(self.their_end, False)

    def request(self, pid: int, timeout: float) -> list[Frame]:
        """Returns the frames, the outermost first. It usually waits for a millisecond, and at most `timeout` seconds."""
        self._read()  # the rest of an earlier dump
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, SIGNAL)
        poller = select.poll()
        poller.register(self._our_end, select.POLLIN)
        deadline = time.monotonic() + timeout
        text = ""
        while RUNNER_FILE not in text.partition(HEADING)[2]:
            remaining = deadline - time.monotonic()
            if remaining <= 0 or not poller.poll(remaining * 1000):
                break
            more = self._read()
            if not more:  # the process has ended
                break
            text += more
        return parse(text)

    def after_crash(self) -> list[Frame]:
        """The frames of a process that a signal such as SIGSEGV has ended."""
        return parse(self._read())

    def close(self) -> None:
        os.close(self._our_end)

    def _read(self) -> str:
        try:
            return os.read(self._our_end, PIPE_BYTES).decode(errors="replace")
        except BlockingIOError:
            return ""


def parse(dump: str) -> list[Frame]:
    frames: list[Frame] = []
    for file, line, function in FRAME.findall(dump.partition(HEADING)[2]):
        if file.endswith(RUNNER_FILE):
            break
        frames.insert(0, Frame(unescape(file), int(line), unescape(function)))
    return frames


def unescape(name: str) -> str:
    """faulthandler writes characters outside ASCII as escape sequences."""
    return name.encode().decode("unicode_escape", errors="replace")

"""A small process that kills the worker's processes if the worker cannot, because it was killed or is frozen.

The processes cannot do that reliably themselves: a task may hold the interpreter lock. This file runs as a script, and
reads these lines, in which PID is a session leader:

    watch PID           kill the session when the worker ends
    watch PID DEADLINE  also kill it at that time on the monotonic clock
    forget PID          it has ended
"""

import contextlib
import os
import select
import signal
import subprocess
import sys
import time

GRACE_SECONDS = 0.5  # for a process to cancel its statements and end by itself
MAX_WAIT_SECONDS = 1


def kill_session(leader: int) -> None:
    """Also reaches the subprocesses that have a process group of their own, where /proc lists them."""
    names = os.listdir("/proc") if os.path.isdir("/proc") else []
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(leader, signal.SIGKILL)
    for pid in map(int, filter(str.isdigit, names)):
        with contextlib.suppress(ProcessLookupError, PermissionError):
            if os.getsid(pid) == leader:
                os.killpg(os.getpgid(pid), signal.SIGKILL)


class Watchdog:
    """The worker's end of the process."""

    def __init__(self) -> None:
        command = [sys.executable, "-I", "-S", __file__]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0, start_new_session=True)
        self._last_lines: dict[int, str] = {}

    def watch(self, leader: int, deadline: float | None) -> None:
        line = f"watch {leader}" if deadline is None else f"watch {leader} {deadline}"
        if line != self._last_lines.get(leader):
            self._last_lines[leader] = line
            self._send(line)

    def forget(self, leader: int) -> None:
        del self._last_lines[leader]
        self._send(f"forget {leader}")

    def _send(self, line: str) -> None:
        assert self.process.stdin is not None
        with contextlib.suppress(BrokenPipeError):  # the worker reports that the watchdog has ended
            self.process.stdin.write(f"{line}\n".encode())


class Sessions:
    """The state of the watchdog's process."""

    def __init__(self) -> None:
        self.leaders: set[int] = set()
        self.deadlines: dict[int, float] = {}

    def apply(self, line: bytes) -> None:
        match line.split():
            case [b"watch", leader]:
                self.leaders.add(int(leader))
                self.deadlines.pop(int(leader), None)
            case [b"watch", leader, deadline]:
                self.leaders.add(int(leader))
                self.deadlines[int(leader)] = float(deadline)
            case [b"forget", leader]:
                self.leaders.discard(int(leader))
                self.deadlines.pop(int(leader), None)

    def seconds_until_deadline(self, limit: float) -> float:
        now = time.monotonic()
        deadline = min([now + limit, *self.deadlines.values()])
        return max(0, deadline - now)

    def kill_overdue(self) -> None:
        for leader, deadline in list(self.deadlines.items()):
            if deadline <= time.monotonic():
                kill_session(leader)
                del self.deadlines[leader]


def main() -> None:
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, signal.SIG_IGN)
    sessions = Sessions()
    unfinished_line = b""
    while True:
        readable, _, _ = select.select([sys.stdin], [], [], sessions.seconds_until_deadline(MAX_WAIT_SECONDS))
        if not readable:
            sessions.kill_overdue()
            continue
        data = os.read(sys.stdin.fileno(), 65536)
        if not data:  # the worker has ended
            break
        lines = (unfinished_line + data).split(b"\n")
        unfinished_line = lines.pop()
        for line in lines:
            sessions.apply(line)
    if sessions.leaders:
        time.sleep(sessions.seconds_until_deadline(GRACE_SECONDS))
    for leader in sessions.leaders:
        kill_session(leader)


if __name__ == "__main__":
    main()

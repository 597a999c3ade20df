"""A small process that kills the worker's processes if the worker cannot, because it was killed or is frozen.

The processes cannot do that reliably themselves: a task may hold the interpreter lock. The watchdog reads lines with a
session leader and its deadline on the monotonic clock, or `None` for one that has ended. It runs as a script.
"""

import contextlib
import math
import os
import select
import signal
import sys
import time

GRACE_SECONDS = 0.5  # for a process to cancel its statements and end by itself


def kill_session(leader: int) -> None:
    """Also reaches the subprocesses that have a process group of their own, where /proc lists them."""
    names = os.listdir("/proc") if os.path.isdir("/proc") else []
    for pid in [leader, *map(int, filter(str.isdigit, names))]:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            if pid == leader or os.getsid(pid) == leader:
                os.killpg(leader if pid == leader else os.getpgid(pid), signal.SIGKILL)


def main() -> None:
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, signal.SIG_IGN)
    deadlines: dict[int, float] = {}
    rest = b""
    while True:
        wait = min([*deadlines.values(), time.monotonic() + 1]) - time.monotonic()
        if not select.select([sys.stdin], [], [], max(0, wait))[0]:
            for leader in [leader for leader, deadline in deadlines.items() if deadline <= time.monotonic()]:
                kill_session(leader)
                deadlines[leader] = math.inf
        elif data := os.read(sys.stdin.fileno(), 65536):
            *lines, rest = (rest + data).split(b"\n")
            for name, value in map(bytes.split, lines):
                deadlines.pop(int(name), None)
                if value != b"None":
                    deadlines[int(name)] = float(value)
        else:
            break
    time.sleep(max(0, min(GRACE_SECONDS, min(deadlines.values(), default=0) - time.monotonic())))
    for leader in deadlines:
        kill_session(leader)


if __name__ == "__main__":
    main()

"""A small process that kills the worker's processes if the worker cannot, because it was killed or is frozen.

The processes cannot do that reliably themselves: a task may hold the interpreter lock. The watchdog reads lines with a
process group and its deadline on the monotonic clock, or `None` for a group that has ended. It runs as a script, and
imports little.
"""

import math
import os
import select
import signal
import sys
import time

GRACE_SECONDS = 0.5  # for a process to cancel its statements and end by itself


def kill_group(group: int) -> None:
    try:
        os.killpg(group, signal.SIGKILL)
    except (ProcessLookupError, PermissionError):
        pass


def main() -> None:
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, signal.SIG_IGN)
    deadlines: dict[int, float] = {}
    rest = b""
    while True:
        wait = min([*deadlines.values(), time.monotonic() + 1]) - time.monotonic()
        if not select.select([sys.stdin], [], [], max(0, wait))[0]:
            for group in [group for group, deadline in deadlines.items() if deadline <= time.monotonic()]:
                kill_group(group)
                deadlines[group] = math.inf
        elif data := os.read(sys.stdin.fileno(), 65536):
            *lines, rest = (rest + data).split(b"\n")
            for name, value in map(bytes.split, lines):
                deadlines.pop(int(name), None)
                if value != b"None":
                    deadlines[int(name)] = float(value)
        else:
            break
    if deadlines:
        time.sleep(max(0, min(GRACE_SECONDS, min(deadlines.values()) - time.monotonic())))
    for group in deadlines:
        kill_group(group)


if __name__ == "__main__":
    main()

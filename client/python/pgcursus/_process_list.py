"""Keeps connection strings out of the process list, which every local user can read."""

import contextlib
import os
import sys

OPTIONS = "--database", "--listen-database"


def is_database_option(word: str) -> bool:
    """argparse also accepts the start of an option's name."""
    return len(word) > len("--") and any(option.startswith(word) for option in OPTIONS)


def masked_arguments() -> list[str]:
    """The interpreter's arguments, with asterisks for each byte of a connection string."""
    masked = []
    previous = ""
    for word in sys.orig_argv:
        name, sign, value = word.partition("=")
        if sign and is_database_option(name):
            masked.append(f"{name}={'*' * len(os.fsencode(value))}")
        elif is_database_option(previous) and not word.startswith("-"):
            masked.append("*" * len(os.fsencode(word)))
        else:
            masked.append(word)
        previous = word
    return masked


def hide_connection_strings() -> None:
    """Overwrites the arguments that Linux shows; sys.argv is a copy. See arg_start in proc_pid_stat(5)."""
    shown, hidden = (os.fsencode("\0".join(words)) for words in (sys.orig_argv, masked_arguments()))
    if shown == hidden:
        return
    with contextlib.suppress(OSError), open("/proc/self/stat", "rb") as stat, open(
        "/proc/self/mem", "r+b", 0
    ) as memory:
        start = int(stat.read().rpartition(b")")[2].split()[45])
        if os.pread(memory.fileno(), len(shown), start) == shown:  # setproctitle() may have replaced them
            os.pwrite(memory.fileno(), hidden, start)

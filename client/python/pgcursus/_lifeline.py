"""Ends a process that runs jobs, and cancels its statements.

The cancellation reads private fields of asyncpg. It runs in a copy of the process after the original was killed, and
ignores every error, so a change in a driver can only leave a statement running.
"""

import contextlib
import gc
import os
import signal
import socket
import struct
import sys
import time
import warnings
from typing import Any

from ._watchdog import kill_session

CANCEL_REQUEST_CODE = 80877102  # https://www.postgresql.org/docs/current/protocol-message-formats.html
CANCEL_TIMEOUT_SECONDS = 10
CONNECTION_CLASSES = [("psycopg", "BaseConnection"), ("psycopg2.extensions", "connection"), ("asyncpg", "Connection")]


def cancel_on_asyncpg(connection: Any) -> None:
    """asyncpg cancels only through its event loop, which is gone."""
    request = struct.pack(
        "!iiii", 16, CANCEL_REQUEST_CODE, connection.get_server_pid(), connection._protocol.backend_secret
    )
    used = connection._transport.get_extra_info("socket")
    with socket.socket(used.family) as server:
        server.connect(used.getpeername())
        server.sendall(request)
        server.recv(1)


def cancel_statements() -> None:
    """Sends a cancel request for each connection of this process, wherever the application keeps it."""
    classes = {getattr(sys.modules.get(module), name, None) for module, name in CONNECTION_CLASSES}
    gc.unfreeze()
    for value in gc.get_objects():
        with contextlib.suppress(Exception):
            if classes.isdisjoint(type(value).__mro__):  # isinstance() would evaluate lazy objects
                continue
            if hasattr(value, "fetchrow"):
                cancel_on_asyncpg(value)
            else:
                value.cancel()


def die_with(lifeline: socket.socket) -> None:
    """Kills the session when the worker closes the lifeline or is killed.

    PostgreSQL continues the statement of a killed client, with its locks. A copy of the process cancels it afterwards,
    when the task can no longer react to the error. The copy keeps the connections open, which a pooler needs for that.
    """
    with contextlib.suppress(OSError):
        lifeline.recv(1)
    warnings.simplefilter("ignore", DeprecationWarning)  # about fork() with threads
    leader = os.getpid()
    if os.fork() != 0:
        return
    try:
        os.setsid()
        kill_session(leader)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        signal.alarm(CANCEL_TIMEOUT_SECONDS)
        cancel_statements()
        time.sleep(0.1)  # a pooler forwards the request after it has accepted it
    finally:
        os._exit(0)

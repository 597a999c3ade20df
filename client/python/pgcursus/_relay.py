"""The worker's second connection. It listens for new jobs, and does the work of a broker while none is running.

That work is all in pgcursus.maintain(), which also chooses one of the workers for it.
"""

import contextlib
import math
import selectors
import socket
import threading
import time
import uuid
from collections.abc import Callable

import psycopg
from psycopg import sql
from psycopg.errors import InsufficientPrivilege, InvalidSchemaName, LockNotAvailable, UndefinedFunction

from ._connection import Connection, Connector, Unavailable
from ._job import log
from ._queue import SCHEDULES, Queue

RECONNECT_SECONDS = 1
CHECK_SECONDS = 5  # between attempts to listen, and between checks for a relay by a worker that may not be one
MAINTAIN = "SELECT relay, extract(epoch FROM wait)::float8, channel, relayed, warning FROM pgcursus.maintain(%s)"
PRIVILEGE = """SELECT has_function_privilege('pgcursus.maintain(text, boolean)', 'EXECUTE'), pgcursus.relay_status(),
                      quote_ident(current_user)"""
SETUP_HINT = 'run "python -m pgcursus setup", or Django\'s "migrate"'
RELAYS = {"self": "no broker is running: this worker", "other": "another worker", "broker": "a broker"}


class Relay(threading.Thread):
    """Calls `wake` from its thread when a queue may have new jobs. Behind a pooler, it polls every `interval`."""

    def __init__(
        self, connect: Connector, may_be_pooled: bool, queues: list[Queue], interval: float, wake: Callable[[], None]
    ) -> None:
        super().__init__(name="pgcursus-relay", daemon=True)
        self.connection, self.may_be_pooled = Connection(connect), may_be_pooled
        self.queues, self.interval, self.wake = queues, interval, wake
        self.stop_sender, self.stop_receiver = socket.socketpair()
        self.is_stopping = self.may_maintain = False
        self.id, self.relay = (str(uuid.uuid4()), "broker")  # the argument of maintain(), and its last result
        self.channel: str | None = None  # on which publishers notify the relay
        self.maintain_at = 0.0
        self.problem: str | None = None  # why new jobs do not reach the queues

    def stop(self) -> None:
        self.is_stopping = True
        self.stop_sender.close()
        self.join(1)

    def run(self) -> None:
        while not self.is_stopping:
            try:
                self.serve()
            except Exception as error:
                self.report(f"cannot listen for jobs or relay them: {error}")
                self.connection.close()
                time.sleep(RECONNECT_SECONDS)
        with contextlib.suppress(Unavailable, psycopg.Error):
            if self.relay == "self" and self.connection.db:
                self.connection.query("SELECT FROM pgcursus.maintain(%s, stop => true)", self.id)
        self.connection.close()

    def report(self, problem: str | None) -> None:
        if problem and problem != self.problem:
            log.warning("%s", problem)
        self.problem = problem

    def serve(self) -> None:
        db = self.connection.open()
        db.add_notify_handler(lambda notification: self.notice(notification.channel))
        # A pooler reports a process ID of its own. In transaction mode, LISTEN would stay behind in its pool.
        is_pooled = self.may_be_pooled and self.connection.query("SELECT pg_backend_pid()") != [(db.info.backend_pid,)]
        if is_pooled:
            log.info("connected through a pooler: polling for jobs, because --listen-database is not set")
        unheard = [] if is_pooled else self.queues
        self.channel, self.maintain_at, listen_at = None, 0, 0.0
        with selectors.DefaultSelector() as selector:
            selector.register(db.fileno(), selectors.EVENT_READ)
            selector.register(self.stop_receiver, selectors.EVENT_READ)
            while not self.is_stopping:
                if unheard and time.monotonic() >= listen_at:
                    unheard = [queue for queue in unheard if not self.listen(queue)]
                    listen_at = time.monotonic() + CHECK_SECONDS
                if time.monotonic() >= self.maintain_at:
                    self.maintain(is_pooled)
                if selector.select(max(0, min(self.maintain_at - time.monotonic(), CHECK_SECONDS))):
                    db.pgconn.consume_input()
                    for notification in iter(db.pgconn.notifies, None):
                        self.notice(notification.relname.decode())

    def notice(self, channel: str) -> None:
        if channel == self.channel:
            self.maintain_at = 0
        else:
            self.wake()

    def listen(self, queue: Queue) -> bool:
        """Only saves time: without it, polling finds every job, and reports what is wrong with the queue."""
        try:
            self.connection.query("SELECT pgcursus.listen(%s)", queue.name)
            stored = self.connection.query(SCHEDULES, queue.schedule_prefix) if queue.schedules else []
        except psycopg.Error:
            return False
        for name in queue.schedules.keys() - {name for name, in stored}:
            log.warning('schedule "%s" is declared, but not stored: %s', name, SETUP_HINT)
        self.wake()
        return True

    def maintain(self, is_pooled: bool) -> None:
        self.maintain_at = math.inf  # unless a notification arrives meanwhile
        wait: float = CHECK_SECONDS
        try:
            if self.may_maintain or self.check_privilege():
                wait = self.step(is_pooled)
        except LockNotAvailable:
            wait = 0.1
        except (InvalidSchemaName, UndefinedFunction):
            self.report(f"the schema pgcursus is missing or older than this package: {SETUP_HINT}")
        except psycopg.Error as error:
            self.may_maintain, wait = (not isinstance(error, InsufficientPrivilege), RECONNECT_SECONDS)
            self.report(f"jobs are waiting, because no broker is running and relaying them failed: {error}")
        self.maintain_at = min(self.maintain_at, time.monotonic() + wait)

    def check_privilege(self) -> bool:
        [(self.may_maintain, relay, role)] = self.connection.query(PRIVILEGE)
        problem = (
            f"new jobs are waiting, because no broker is running and role {role} may not relay them: start a broker, "
            f'or run "GRANT EXECUTE ON FUNCTION pgcursus.maintain TO {role}" as the owner of the schema'
        )
        self.report(problem if relay == "none" and not self.may_maintain else None)
        return bool(self.may_maintain)

    def step(self, is_pooled: bool) -> float:
        """Returns the seconds until the next step."""
        [(relay, wait, channel, relayed, warning)] = self.connection.query(MAINTAIN, self.id)
        self.report(None)
        if relayed:
            self.wake()
        if warning:
            log.warning("%s", warning)
        if relay != self.relay:
            self.relay = relay
            log.info("%s relays jobs and does the housekeeping", RELAYS[relay])
        if is_pooled:
            return float(min(wait, self.interval, 1) if relay == "self" else wait)
        if channel != self.channel:
            for command, name in ("UNLISTEN", self.channel), ("LISTEN", channel):
                if name:
                    self.connection.query(f"{command} {sql.Identifier(name).as_string(self.connection.open())}")
            self.channel, wait = channel, 0
        return float(wait)

"""The worker's own connections, and the ways to specify them. No message here contains a password."""

import asyncio
import functools
import math
import pkgutil
import re
import threading
import time
import urllib.parse
from collections.abc import Callable
from concurrent.futures import Future
from queue import Queue
from typing import Any, TypeAlias

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.errors import ReadOnlySqlTransaction
from psycopg.rows import tuple_row

from ._database import Row
from ._job import log

Connector: TypeAlias = Callable[[], psycopg.Connection[Any]]  # connects with the credentials that are valid now

# Without these, a server that has disappeared would block a connection for many minutes.
DEFAULTS: dict[str, Any] = {"connect_timeout": 5, "keepalives_idle": 10, "tcp_user_timeout": 15000}
DEFAULTS |= {"fallback_application_name": "pgcursus worker", "client_encoding": "utf8"}
# The parameters of a URL for asyncpg, and those of libpq that replace them.
ASYNCPG_PARAMETERS = {"ssl": "sslmode", "database": "dbname", "timeout": "connect_timeout"}
ASYNCPG_PARAMETERS |= dict.fromkeys(["command_timeout", "statement_cache_size", "prepared_statement_cache_size"], "")
INVALID_DSN = "invalid connection string (not shown, because it may contain a password)"


def parse_dsn(dsn: str) -> dict[str, Any]:
    """Accepts a connection string or URI of libpq, or a URL of SQLAlchemy. Raises ValueError."""
    credentials: dict[str, str] = {}
    # libpq would take a part of a password with an unquoted @ or / for the host, and show that in its errors.
    if url := re.fullmatch(r"(?s)postgres(?:ql)?(?:\+\w+)?://(?:([^:/?\[]*)(?::((?:(?!\?\w+=).)*))?@)?(.*)", dsn):
        user, password, rest = url.groups()
        address, _, options = rest.partition("?")
        pairs = [pair.partition("=")[::2] for pair in options.split("&") if pair]
        options = "&".join(f"{new}={value}" for name, value in pairs if (new := ASYNCPG_PARAMETERS.get(name, name)))
        dsn = f"postgresql://{address}?{options}"
        credentials = {k: urllib.parse.unquote(v) for k, v in {"user": user, "password": password}.items() if v}
    try:
        parameters = DEFAULTS | credentials | conninfo_to_dict(dsn)
    except (psycopg.ProgrammingError, UnicodeError):
        raise ValueError(INVALID_DSN) from None
    if not re.fullmatch(r"[\d,]*", str(parameters.get("port", ""))):
        raise ValueError(INVALID_DSN)
    return parameters


def connector(source: str) -> Connector:
    """`source` is a connection string, or MODULE:FUNCTION for a function that returns one or a psycopg connection."""
    if not re.fullmatch(r"[^\W\d][\w.]*:[^\W\d][\w.]*", source):
        return functools.partial(psycopg.connect, prepare_threshold=None, **parse_dsn(source))
    function = pkgutil.resolve_name(source)

    def connect() -> psycopg.Connection[Any]:
        result = function()
        if isinstance(result, str):
            return psycopg.connect(prepare_threshold=None, **parse_dsn(result))
        if not isinstance(result, psycopg.Connection):
            raise TypeError(f"{source} returned {type(result).__name__}: expected a str or a psycopg.Connection")
        return result

    return connect


def redacted(error: BaseException) -> str:
    """The message of an error from a Connector, which may have run the application's code."""
    if isinstance(error, psycopg.ProgrammingError) and error.sqlstate is None:  # libpq quotes what it cannot parse
        return INVALID_DSN
    return re.sub(r"(?<=://)\S*(?=@)|(?<=password=)\S+", "***", str(error).strip() or type(error).__name__)


class Unavailable(Exception):
    """A statement has failed or has an unknown outcome, but may succeed on a new connection."""


class Connection:
    """Every statement commits by itself and leaves no session state, so it may go through a transaction pooler."""

    def __init__(self, connect: Connector) -> None:
        self.connect = connect
        self.db: psycopg.Connection[Any] | None = None
        self.sent_at, self.is_waiting = (0.0, False)  # for the last statement, on the monotonic clock

    def open(self) -> psycopg.Connection[Any]:
        if self.db is None:
            try:
                self.db = self.connect()
                self.db.commit()  # the application may have prepared the session
                self.db.autocommit = True
                self.db.add_notice_handler(lambda notice: log.warning("PostgreSQL: %s", notice.message_primary))
            except Exception as error:
                self.close()
                raise Unavailable(redacted(error)) from None
        return self.db

    def query(self, statement: Any, *parameters: object, lock_timeout_ms: int = 500) -> list[Row]:
        """Raises Unavailable, or psycopg.Error if the call was rejected."""
        db = self.open()
        settings = f"""SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = 10000;
                       SET LOCAL lock_timeout = {lock_timeout_ms};"""
        self.sent_at, self.is_waiting = time.monotonic(), True
        try:
            with psycopg.ClientCursor(db, row_factory=tuple_row) as cursor:
                cursor.execute(settings + statement, parameters or None)
                while cursor.nextset():
                    pass
                return cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            if db.closed or isinstance(error, ReadOnlySqlTransaction):  # the latter after a failover
                self.close()
                raise Unavailable(str(error).strip()) from None
            raise
        finally:
            self.is_waiting = False

    def close(self) -> None:
        db, self.db = self.db, None
        if db is not None:
            db.close()


class ThreadedConnection:
    """A Connection for a coroutine. Its thread does not keep the process alive, so nothing waits for the database."""

    def __init__(self, connect: Connector) -> None:
        self.connection = Connection(connect)
        self.requests: Queue[tuple[Callable[[], Any], Future[Any]]] = Queue()
        self.unanswered_since = math.inf  # on the monotonic clock
        threading.Thread(target=self.serve, name="pgcursus-queues", daemon=True).start()

    def serve(self) -> None:
        for function, future in iter(self.requests.get, None):
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(function())
                except Exception as error:
                    future.set_exception(error)

    async def query(self, *call: Any, **options: Any) -> list[Row]:
        self.unanswered_since = min(self.unanswered_since, time.monotonic())
        future: Future[list[Row]] = Future()
        self.requests.put((functools.partial(self.connection.query, *call, **options), future))
        try:
            return await asyncio.wrap_future(future)
        finally:
            if future.done() and self.connection.db:
                self.unanswered_since = math.inf

"""The worker's own connections, and the ways to specify them. No message here contains a password."""

import asyncio
import dataclasses
import functools
import pkgutil
import queue
import re
import threading
import time
import urllib.parse
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, TypeAlias

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.errors import ReadOnlySqlTransaction
from psycopg.rows import tuple_row

from ._database import Call, Row, transaction_settings
from ._job import log

Connector: TypeAlias = Callable[[], psycopg.Connection[Any]]  # connects with the credentials that are valid now

# Without these, a server that has disappeared would block a connection for many minutes.
DEFAULTS: dict[str, Any] = {
    "connect_timeout": 5,
    "keepalives_idle": 10,
    "tcp_user_timeout": 15000,
    "fallback_application_name": "pgcursus worker",
    "client_encoding": "utf8",
}
# The parameters of a URL for asyncpg, and those of libpq that replace them.
RENAMED_PARAMETERS = {"ssl": "sslmode", "database": "dbname", "timeout": "connect_timeout"}
IGNORED_PARAMETERS = {"command_timeout", "statement_cache_size", "prepared_statement_cache_size"}
INVALID_DSN = "invalid connection string (not shown, because it may contain a password)"
LOCK_TIMEOUT_MS = 500

URL = re.compile(
    r"""postgres(?:ql)?(?P<driver>\+\w+)?://          # SQLAlchemy names its driver
        (?:(?P<user>[^:/?\[]*)
           (?::(?P<password>(?:(?!\?\w+=).)*))?@)?   # up to the last @ before the parameters
        (?P<rest>.*)""",
    re.VERBOSE | re.DOTALL,
)
HOST_AND_PORT = re.compile(r"[A-Za-z0-9.-]*:\d*")


def parse_dsn(dsn: str) -> dict[str, Any]:
    """Accepts a connection string or URI of libpq, or a URL of SQLAlchemy. Raises ValueError."""
    credentials = {}
    url = URL.fullmatch(dsn)
    if url is not None:
        # libpq would take a part of a password with an unquoted @ or / for the host, and show that in its errors.
        for name in "user", "password":
            if url[name]:
                credentials[name] = urllib.parse.unquote(url[name])
        address, _, options = url["rest"].partition("?")
        dsn = f"postgresql://{address}?{options_for_libpq(options, names_driver=bool(url['driver']))}"
    try:
        parameters = DEFAULTS | credentials | conninfo_to_dict(dsn)
    except (psycopg.ProgrammingError, UnicodeError):
        raise ValueError(INVALID_DSN) from None
    has_stray_parameter = re.match(r"[^/]*=", str(parameters.get("host", "")))  # as in host=db;password=...
    if has_stray_parameter or not re.fullmatch(r"[\d,]*", str(parameters.get("port", ""))):
        raise ValueError(INVALID_DSN)
    return parameters


def options_for_libpq(options: str, names_driver: bool) -> str:
    """Translates the query string of a URL. Only SQLAlchemy reads + as a space, and omits empty values."""
    if names_driver:
        pairs = urllib.parse.parse_qsl(options)
    else:
        pairs = urllib.parse.parse_qsl(options.replace("+", "%2B"), keep_blank_values=True)
    parameters = {RENAMED_PARAMETERS.get(name, name): value for name, value in pairs if name not in IGNORED_PARAMETERS}
    parameters |= host_lists(
        hosts=[value for name, value in pairs if name == "host"],
        ports=[value for name, value in pairs if name == "port"],
    )
    return urllib.parse.urlencode(parameters, quote_via=urllib.parse.quote)


def host_lists(hosts: list[str], ports: list[str]) -> dict[str, str]:
    """Translates host=a:1&host=b:2 and host=a,b&port=1&port=2 to libpq's lists.

    See "Specifying multiple fallback hosts" in SQLAlchemy's manual. A URL of SQLAlchemy need not name its driver, and
    libpq would keep only the last of the repeated parameters.
    """
    if len(hosts) > 1 or (hosts and not ports and HOST_AND_PORT.fullmatch(hosts[0])):
        if ports or any(host.count(":") > 1 for host in hosts):
            raise ValueError(INVALID_DSN)
        ports = [host.partition(":")[2] for host in hosts]
        hosts = [host.partition(":")[0] for host in hosts]
    lists = {"host": ",".join(hosts), "port": ",".join(ports)}
    return {name: value for name, value in lists.items() if value}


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


def without_passwords(text: str) -> str:
    return re.sub(r"(?<=://)\S*(?=@)|(?<=password=)\S+", "***", text)


def redacted(error: BaseException) -> str:
    """The message of an error from a Connector, which may have run the application's code."""
    if isinstance(error, psycopg.ProgrammingError) and error.sqlstate is None:  # libpq quotes what it cannot parse
        return INVALID_DSN
    return without_passwords(str(error).strip() or type(error).__name__)


class Unavailable(Exception):
    """A statement has failed or has an unknown outcome, but may succeed on a new connection."""


class Connection:
    """Every statement commits by itself and leaves no session state, so it may go through a transaction pooler."""

    def __init__(self, connect: Connector) -> None:
        self.sent_at = time.monotonic()  # of the last statement
        self._connect = connect
        self._db: psycopg.Connection[Any] | None = None
        self._is_waiting = False

    @property
    def is_open(self) -> bool:
        return self._db is not None

    @property
    def unanswered_since(self) -> float | None:
        return self.sent_at if self._is_waiting else None

    def open(self) -> psycopg.Connection[Any]:
        if self._db is None:
            try:
                self._db = self._connect()
                self._db.commit()  # the application may have prepared the session
                self._db.autocommit = True
                self._db.add_notice_handler(lambda notice: log.warning("PostgreSQL: %s", notice.message_primary))
            except Exception as error:
                self.close()
                raise Unavailable(redacted(error)) from None
        return self._db

    def query(self, call: Call, lock_timeout_ms: int = LOCK_TIMEOUT_MS) -> list[Row]:
        """Returns the rows of the last statement. Raises Unavailable, or psycopg.Error if the call was rejected."""
        db = self.open()
        settings = transaction_settings(statement_timeout=10000, lock_timeout=lock_timeout_ms)
        self.sent_at = time.monotonic()
        self._is_waiting = True
        try:
            with psycopg.ClientCursor(db, row_factory=tuple_row) as cursor:
                cursor.execute(f"{settings}; {call.statement}", call.parameters or None)
                while cursor.nextset():
                    pass
                return cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            if db.closed or isinstance(error, ReadOnlySqlTransaction):  # the latter after a failover
                self.close()
                raise Unavailable(str(error).strip()) from None
            raise
        finally:
            self._is_waiting = False

    def close(self) -> None:
        db = self._db
        self._db = None
        if db is not None:
            db.close()


@dataclasses.dataclass(frozen=True)
class Request:
    call: Call
    lock_timeout_ms: int
    result: Future[list[Row]]


class ThreadedConnection:
    """A Connection for a coroutine. Its thread does not keep the process alive, so nothing waits for the database."""

    def __init__(self, connect: Connector) -> None:
        self.unanswered_since: float | None = None  # on the monotonic clock, also across failed attempts to connect
        self._connection = Connection(connect)
        self._requests: queue.SimpleQueue[Request] = queue.SimpleQueue()  # looked up late, for gevent
        threading.Thread(target=self._serve, name="pgcursus-queues", daemon=True).start()

    @property
    def sent_at(self) -> float:
        """When the last statement was sent."""
        return self._connection.sent_at

    async def query(self, call: Call, lock_timeout_ms: int = LOCK_TIMEOUT_MS) -> list[Row]:
        if self.unanswered_since is None:
            self.unanswered_since = time.monotonic()
        request = Request(call, lock_timeout_ms, Future())
        self._requests.put(request)
        try:
            return await asyncio.wrap_future(request.result)
        finally:
            if request.result.done() and self._connection.is_open:
                self.unanswered_since = None

    def close(self) -> None:
        """Leaves the connection open if the thread may still be using it."""
        if self.unanswered_since is None:
            self._connection.close()

    def _serve(self) -> None:
        while True:
            request = self._requests.get()
            if request.result.set_running_or_notify_cancel():
                try:
                    request.result.set_result(self._connection.query(request.call, request.lock_timeout_ms))
                except Exception as error:
                    request.result.set_exception(error)

"""Runs SQL in the application's transaction, whichever library manages its connection.

Statements have `%s` placeholders, which are translated for the driver. Parameters and results have only types that all
drivers convert alike, so JSON travels as text.
"""

import contextlib
import dataclasses
import importlib
import inspect
from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Any, TypeAlias

import psycopg
from psycopg.pq import ExecStatus, PipelineStatus, TransactionStatus
from psycopg.rows import tuple_row

# A psycopg Connection, an SQLAlchemy Session or Connection, or django.db.connection.
Database: TypeAlias = Any
# Their asynchronous counterparts, an asyncpg Connection, or django.db.connection.
AsyncDatabase: TypeAlias = Any
Duration: TypeAlias = float | timedelta  # a number is in seconds
Row: TypeAlias = tuple[Any, ...]


@dataclasses.dataclass(frozen=True)
class Call:
    statement: str
    parameters: Sequence[object] = ()

    def then(self, other: "Call") -> "Call":
        """Both statements in one transaction. Only the worker's own connections can run the result."""
        return Call(f"{self.statement}; {other.statement}", [*self.parameters, *other.parameters])


def transaction_settings(**settings: int | str) -> str:
    """The first statements of every transaction that the package begins, whatever the defaults of the session are.

    A default of read-only stays in effect, because it is how a former primary or a full server rejects writes.
    """
    statements = [f"SET LOCAL {name} = '{value}'" for name, value in settings.items()]
    return "; ".join(["SET TRANSACTION ISOLATION LEVEL READ COMMITTED", *statements])


@contextlib.contextmanager
def own_transaction(db: Database, **settings: int | str) -> Iterator[None]:
    """For a connection of psycopg or Django. Inside a transaction of the application, it is only a savepoint."""
    if isinstance(db, psycopg.Connection):
        is_outermost = db.info.transaction_status == TransactionStatus.IDLE
        transaction = db.transaction()
    else:
        is_outermost = db.get_autocommit()
        transaction = importlib.import_module("django.db.transaction").atomic(using=db.alias)
    with transaction:
        if is_outermost:
            query(db, transaction_settings(**settings))
        yield


def interval(duration: Duration | None) -> timedelta | None:
    if duration is None or isinstance(duration, timedelta):
        return duration
    return timedelta(seconds=duration)


def seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def numbered(statement: str, placeholder: str) -> str:
    """Replaces each `%s` with `placeholder`, formatted with the parameter's number."""
    return statement % tuple(placeholder.format(number + 1) for number in range(statement.count("%s")))


def for_cursor(cursor: object, statement: str) -> Any:
    is_raw = any(base.__name__ in ("RawCursor", "AsyncRawCursor") for base in type(cursor).__mro__)
    return numbered(statement, "${}") if is_raw else statement


def is_async(db: object) -> bool:
    return hasattr(db, "fetchrow") or inspect.iscoroutinefunction(getattr(db, "commit", None))


def is_in_pipeline(connection: object) -> bool:
    """For a connection of any driver. Only psycopg has a pipeline mode."""
    return isinstance(connection, psycopg.BaseConnection) and connection.pgconn.pipeline_status != PipelineStatus.OFF


def query(db: Database, statement: str, *parameters: object) -> list[Row]:
    """Executes a statement and returns its rows. It neither commits nor rolls back."""
    if is_async(db):
        raise TypeError(f'{type(db).__name__} is asynchronous: await the method whose name ends in "_async"')
    if hasattr(db, "get_bind"):  # an SQLAlchemy Session
        db = db.connection()
    if hasattr(db, "exec_driver_sql"):  # an SQLAlchemy Connection
        return query_sqlalchemy(db, statement, parameters)
    if not hasattr(db, "cursor"):  # the message omits the value, which may be a URL with a password
        raise TypeError(f"expected a connection or a session as the first argument, not {type(db).__name__}")
    vendor = getattr(db, "vendor", "postgresql")  # of Django's connection
    if vendor != "postgresql":
        raise TypeError(f'jobs need PostgreSQL, but database "{db.alias}" uses {vendor}')
    return query_cursor(db, statement, parameters)


def query_sqlalchemy(connection: Any, statement: str, parameters: Sequence[object]) -> list[Row]:
    if is_in_pipeline(connection.connection.driver_connection):
        raise TypeError("SQLAlchemy cannot read results in a pipeline: pass the connection of psycopg instead")
    if parameters:
        text = importlib.import_module("sqlalchemy").text(numbered(statement, "(:p{})"))
        result = connection.execute(text, {f"p{number}": value for number, value in enumerate(parameters, 1)})
    else:
        result = connection.exec_driver_sql(statement, execution_options={"no_parameters": True})
    return [tuple(row) for row in result] if result.returns_rows else []


def query_cursor(connection: Any, statement: str, parameters: Sequence[object]) -> list[Row]:
    """For the DB-API (PEP 249): psycopg, psycopg2 and Django."""
    is_psycopg = isinstance(connection, psycopg.Connection)
    options = {"row_factory": tuple_row} if is_psycopg else {}
    with connection.cursor(**options) as cursor:
        if parameters:
            cursor.execute(for_cursor(cursor, statement), parameters)
        else:
            cursor.execute(statement, None)
        rows = fetch_rows(cursor)
    return [tuple(row.values()) if isinstance(row, dict) else tuple(row) for row in rows]


def fetch_rows(cursor: Any) -> Any:
    """In a pipeline, only a fetch tells whether a statement returns rows. A sync would end an implicit transaction."""
    if not is_in_pipeline(cursor.connection):
        return cursor.fetchall() if cursor.description else []
    try:
        return cursor.fetchall()
    except Exception:  # Django has its own classes for the errors of psycopg
        if cursor.pgresult is None or cursor.pgresult.status != ExecStatus.COMMAND_OK:
            raise
        return []


async def query_async(db: AsyncDatabase, statement: str, *parameters: object) -> list[Row]:
    """As query(), on an asynchronous connection."""
    rows: list[Row]
    if hasattr(db, "vendor"):  # Django's connection
        rows = await importlib.import_module("asgiref.sync").sync_to_async(query)(db, statement, *parameters)
    elif not is_async(db):
        raise TypeError(f"expected an asynchronous connection as the first argument, not {type(db).__name__}")
    elif hasattr(db, "fetchrow"):  # asyncpg
        rows = [tuple(row) for row in await db.fetch(numbered(statement, "${}"), *parameters)]
    elif hasattr(db, "cursor"):  # psycopg
        async with db.cursor(row_factory=tuple_row) as cursor:
            await cursor.execute(for_cursor(cursor, statement), parameters)
            rows = await cursor.fetchall()
    else:  # SQLAlchemy
        connection = await db.connection() if hasattr(db, "get_bind") else db
        rows = await connection.run_sync(query, statement, *parameters)
    return rows

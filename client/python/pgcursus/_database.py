"""Runs SQL in the application's transaction, whichever library manages its connection.

Statements have `%s` placeholders, which are translated for the driver. Parameters and results have only types that all
drivers convert alike, so JSON travels as text.
"""

import importlib.resources
import inspect
import re
from datetime import timedelta
from typing import Any, TypeAlias

import psycopg
from psycopg.rows import tuple_row

# A psycopg Connection, an SQLAlchemy Session or Connection, or django.db.connection.
Database: TypeAlias = Any
# Their asynchronous counterparts, an asyncpg Connection, or django.db.connection.
AsyncDatabase: TypeAlias = Any
Duration: TypeAlias = float | timedelta  # a number is in seconds
Row: TypeAlias = tuple[Any, ...]
Call: TypeAlias = tuple[Any, ...]  # a statement, followed by its parameters


def interval(duration: Duration | None) -> timedelta | None:
    return duration if duration is None or isinstance(duration, timedelta) else timedelta(seconds=duration)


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


def query(db: Database, statement: str, *parameters: object) -> list[Row]:
    """Executes a statement and returns its rows. It neither commits nor rolls back."""
    if is_async(db):
        raise TypeError(f'{type(db).__name__} is asynchronous: await the method whose name ends in "_async"')
    if hasattr(db, "get_bind"):  # an SQLAlchemy Session
        db = db.connection()
    if hasattr(db, "exec_driver_sql"):  # an SQLAlchemy Connection
        if parameters:
            text = importlib.import_module("sqlalchemy").text(numbered(statement, "(:p{})"))
            result = db.execute(text, {f"p{number}": value for number, value in enumerate(parameters, 1)})
        else:
            result = db.exec_driver_sql(statement, execution_options={"no_parameters": True})
        return [tuple(row) for row in result] if result.returns_rows else []
    if not hasattr(db, "cursor"):  # the message omits the value, which may be a URL with a password
        raise TypeError(f"expected a connection or a session as the first argument, not {type(db).__name__}")
    with db.cursor(row_factory=tuple_row) if isinstance(db, psycopg.Connection) else db.cursor() as cursor:
        cursor.execute(for_cursor(cursor, statement) if parameters else statement, parameters or None)
        rows = cursor.fetchall() if cursor.description else []
        return [tuple(row.values() if isinstance(row, dict) else row) for row in rows]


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


def has_schema(db: Database) -> bool:
    return bool(query(db, "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = 'pgcursus_internal'"))


def install_schema(db: Database) -> None:
    """Installs the SQL schema, or upgrades an older one. Either needs its owner, or the owner of the database.

    A newer schema stays as it is, because it keeps the functions that this package calls. An upgrade fails while
    brokers of the older version are running.
    """
    file = importlib.resources.files("pgcursus").joinpath("schema.sql")
    if not file.is_file() and has_schema(db):  # in a source tree, the file appears when the package is built
        return
    script = file.read_text("utf-8")
    installed = query(  # every role can read the definition of this view
        db,
        """SELECT pg_catalog.pg_get_viewdef(c.oid), pg_catalog.pg_has_role(c.relowner, 'USAGE')
             FROM pg_catalog.pg_class c
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
            WHERE n.nspname = 'pgcursus_internal' AND c.relname = 'applied_migrations'""",
    )
    history, is_owner = installed[0] if installed else ("", False)
    ours, theirs = (max(map(int, re.findall(r"migrations/(\d+)_", text)), default=0) for text in (script, history))
    if ours > theirs or (ours == theirs and is_owner):  # the script also repairs a restored or copied database
        query(db, script)

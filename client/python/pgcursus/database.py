"""Runs SQL in the application's transaction, whichever library manages its connection."""

import importlib.resources
import inspect
from datetime import timedelta
from typing import Any, TypeAlias

import psycopg
from psycopg.rows import tuple_row

# A psycopg Connection, an SQLAlchemy Session or Connection, or django.db.connection.
Database: TypeAlias = Any
# A number is in seconds.
Duration: TypeAlias = float | timedelta


def interval(duration: Duration | None) -> timedelta | None:
    return duration if duration is None or isinstance(duration, timedelta) else timedelta(seconds=duration)


def query(db: Database, statement: str, *parameters: object) -> list[tuple[Any, ...]]:
    """Executes a statement and returns its rows. It neither commits nor rolls back."""
    if inspect.iscoroutinefunction(getattr(db, "commit", None)):
        raise TypeError(f"asynchronous connections are not supported: {db!r}")
    if hasattr(db, "get_bind"):  # an SQLAlchemy Session
        db = db.connection()
    if hasattr(db, "exec_driver_sql"):  # an SQLAlchemy Connection
        result = db.exec_driver_sql(statement, parameters, execution_options={"no_parameters": not parameters})
        return [tuple(row) for row in result] if result.returns_rows else []
    if not hasattr(db, "cursor"):
        raise TypeError(f"expected a connection of psycopg, SQLAlchemy or Django as the first argument, got {db!r}")
    with db.cursor(row_factory=tuple_row) if isinstance(db, psycopg.Connection) else db.cursor() as cursor:
        cursor.execute(statement, parameters or None)
        return list(cursor.fetchall()) if cursor.description else []


def has_schema(db: Database) -> bool:
    return bool(query(db, "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = 'pgcursus_internal'"))


def install_schema(db: Database) -> None:
    """Installs the SQL schema, as the owner of the database. An existing schema is left for the brokers to upgrade."""
    if not has_schema(db):
        query(db, importlib.resources.files("pgcursus").joinpath("schema.sql").read_text("utf-8"))

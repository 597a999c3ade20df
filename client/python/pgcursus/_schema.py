"""Installs and upgrades the SQL schema from the script that the package contains."""

import importlib.resources
import re

from ._database import Database, query

# Every role can read the definition of this view, which lists the migrations.
INSTALLED = """
    SELECT pg_catalog.pg_get_viewdef(c.oid), pg_catalog.pg_has_role(c.relowner, 'USAGE')
      FROM pg_catalog.pg_class c
      JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
     WHERE n.nspname = 'pgcursus_internal' AND c.relname = 'applied_migrations'"""


def has_schema(db: Database) -> bool:
    return bool(query(db, "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = 'pgcursus_internal'"))


def last_migration(text: str) -> int:
    """The highest number among the migrations that `text` names, or 0."""
    return max((int(number) for number in re.findall(r"migrations/(\d+)_", text)), default=0)


def install_schema(db: Database) -> None:
    """Installs the SQL schema, or upgrades an older one. Either needs its owner, or the owner of the database.

    A newer schema stays as it is, because it keeps the functions that this package calls. An upgrade fails while
    brokers of the older version are running.
    """
    file = importlib.resources.files("pgcursus").joinpath("schema.sql")
    if not file.is_file() and has_schema(db):  # in a source tree, the file appears when the package is built
        return
    script = file.read_text("utf-8")
    rows = query(db, INSTALLED)
    history, is_owner = rows[0] if rows else ("", False)
    is_older = last_migration(history) < last_migration(script)
    is_current = last_migration(history) == last_migration(script)
    if is_older or (is_current and is_owner):  # the script also repairs a restored or copied database
        query(db, script)

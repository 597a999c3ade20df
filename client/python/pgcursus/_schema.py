"""Installs and upgrades the SQL schema from the script that the package contains."""

import dataclasses
import functools
import importlib.resources
import json
import re
from contextlib import AbstractContextManager

from ._database import Database, Row, own_transaction, query

SETUP_HINT = 'run "python -m pgcursus setup", or Django\'s "migrate"'

# Every role can read the definition of this view, which lists the migrations.
INSTALLED = """
    SELECT pg_catalog.pg_get_viewdef(c.oid), pg_catalog.pg_has_role(c.relowner, 'USAGE')
      FROM pg_catalog.pg_class c
      JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
     WHERE n.nspname = 'pgcursus_internal' AND c.relname = 'applied_migrations'"""
# Waits for other deployments. It comes first, because reading that view would block their upgrade; see docs/internals/locking.md.
AWAIT_OTHERS = """
    DO $$
    BEGIN
      IF NOT pg_catalog.pg_try_advisory_xact_lock(1885823843, 1) THEN
        RAISE WARNING 'waiting for another session to finish migrating this database, or setting up its queues';
        PERFORM pg_catalog.pg_advisory_xact_lock(1885823843, 1);
      END IF;
    END
    $$"""
DAMAGE = "SELECT pg_catalog.current_setting('pgcursus.damage', true)"  # set by the script, until the transaction ends


def setup_transaction(db: Database) -> AbstractContextManager[None]:
    """Whatever the defaults of the role and the database are, setup must be able to wait for another one, and then see
    its changes. The owner of the database must not choose its operators."""
    return own_transaction(db, statement_timeout=0, lock_timeout="10min", search_path="pg_catalog")


def has_schema(db: Database) -> bool:
    return bool(query(db, "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = 'pgcursus_internal'"))


def last_migration(text: str) -> int:
    """The highest number among the migrations that `text` names, or 0."""
    return max((int(number) for number in re.findall(r"migrations/(\d+)_", text)), default=0)


@dataclasses.dataclass(frozen=True)
class Installation:
    migration: int  # the last one that was applied; 0 without a schema
    is_owner: bool

    @classmethod
    def of(cls, rows: list[Row]) -> "Installation":
        """Converts the result of INSTALLED."""
        if not rows:
            return cls(migration=0, is_owner=False)
        [(history, is_owner)] = rows
        return cls(last_migration(history), is_owner)


def packaged_script() -> str | None:
    """None in a source tree, where the file appears when the package is built."""
    file = importlib.resources.files("pgcursus").joinpath("schema.sql")
    return file.read_text("utf-8") if file.is_file() else None


@functools.cache
def packaged_migration() -> int:
    return last_migration(packaged_script() or "")


def check_owner(db: Database, script: str) -> None:
    """Warns an administrator who is going to use an installation that a role with fewer rights can change."""
    query(db, "SET LOCAL pgcursus.only_serves = on")
    query(db, script.split("\n--> check_owner.sql\n")[1].split("\n--> ")[0])


def owner_warning(db: Database) -> str | None:
    """The warning that install_schema() has caused in this transaction, for a connection that does not show warnings."""
    [(text,)] = query(db, "SELECT pg_catalog.current_setting('pgcursus.owner_warning', true)")
    return text or None


def repair(db: Database, script: str) -> list[str]:
    """Restores functions and views, and the roles and privileges of a restored or copied database."""
    query(db, script)
    [(text,)] = query(db, DAMAGE)
    damage = json.loads(text or "[]")
    if damage is None:
        return ["replaced all functions and views"]
    return [f"replaced {each['kind']} {each['name']}, which was {each['problem']}" for each in damage]


def install_schema(db: Database) -> list[str]:
    """Installs the SQL schema, or upgrades an older one. Either needs its owner, or the owner of the database.

    A newer schema stays as it is, because it keeps the functions that this package calls. An upgrade fails while
    brokers of the older version are running. The result has a sentence for each change or remaining difference.
    """
    script = packaged_script()
    if script is None and has_schema(db):
        return []
    if script is None:
        raise FileNotFoundError("the package pgcursus has no schema.sql: install it with pip")
    query(db, AWAIT_OTHERS)
    installed = Installation.of(query(db, INSTALLED))
    packaged = packaged_migration()
    if installed.migration == packaged and installed.is_owner:
        return repair(db, script)
    if installed.migration >= packaged:
        check_owner(db, script)  # the queues are stored next
        if installed.migration == packaged:
            return []
        return [f"kept the schema, whose migration {installed.migration} is newer than the package's {packaged}"]
    query(db, script)
    if installed.migration == 0:
        return ["installed the schemas pgcursus and pgcursus_internal"]
    return [f"upgraded the schema from migration {installed.migration} to {packaged}"]

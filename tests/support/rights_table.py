"""The broker's table of operations and rights, as printed by tools/list_operations.c, and ACL entries for its rights."""

import collections
import functools
import json
import subprocess

import harness

Entry = collections.namedtuple("Entry", "resource name pattern operation permission", defaults=["allow"])

ACL_OPERATIONS = "read write create delete alter describe describe_configs alter_configs idempotent_write".split()
# From "Operations and Resources on Protocols" in Kafka's documentation.
IMPLIED_BY = {"describe": {"read", "write", "delete", "alter"}, "describe_configs": {"alter_configs"}}


@functools.cache
def operations():
    """Maps each operation's name to its row, which has `rights` and `requests`."""
    lister = harness.BUILD / "list-operations"
    assert lister.exists(), f"{lister} is missing: run `make unit`"
    return {row["operation"]: row for row in json.loads(subprocess.check_output([lister, "--json"]))}


def other_acl_operations(operation):
    """The ACL operations that do not grant `operation`."""
    return [other for other in ACL_OPERATIONS if other != operation and other not in IMPLIED_BY.get(operation, ())]


def add_entries(connection, entries):
    """Stores (principal, Entry) pairs through a psycopg connection."""
    rows = {(e.resource, e.name, e.pattern, f"User:{who}", "*", e.operation, e.permission) for who, e in entries}
    if rows:
        connection.execute(
            f"SELECT pgcursus_internal.add_acl_entries({', '.join(['%s::text[]'] * 7)})",
            [list(column) for column in zip(*rows)],
        )


def read_state(connection):
    """Every row that a client's request could change, as a set of (table, text)."""
    tables = connection.execute(
        "SELECT relname FROM pg_class WHERE relnamespace = 'pgcursus_internal'::regnamespace"
        " AND relkind IN ('r', 'p') AND NOT relispartition AND relname <> ALL (%s)",
        [BACKGROUND_TABLES],
    )
    selects = [f"SELECT '{name}', r::text FROM pgcursus_internal.{name} r" for [name] in tables]
    return set(connection.execute(" UNION ALL ".join(selects)))


# Brokers write these without a request.
BACKGROUND_TABLES = """audit_events broker_registrations housekeeping_progress retention_schedule log_segments
    storage_tables cleaner_states compaction_queue kv_cleaner_states high_watermarks outbox_progress offset_trim_progress
    transaction_cleanup delivery_progress""".split()

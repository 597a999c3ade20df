"""Makes built-in functions fail in one database, as they do on some managed services. It needs a superuser."""

import contextlib

from harness import sql

# Amazon Aurora's error while wal_level is not logical; see https://github.com/jobinau/pg_gather/issues/9.
WAL_LEVEL = "wal_level must be set to 'logical'"

# A built-in function cannot be replaced in place, so it is renamed first.
REPLACE = r"""
SELECT format('ALTER FUNCTION %1$s RENAME TO real_%2$s', oid::regprocedure, proname),
       format('CREATE FUNCTION pg_catalog.%s(%s) RETURNS %s LANGUAGE plpgsql AS %L', proname,
              pg_get_function_arguments(oid), pg_get_function_result(oid),
              format('BEGIN RAISE object_not_in_prerequisite_state USING MESSAGE = %L; END', $${message}$$))
  FROM pg_proc WHERE proname = '{name}' AND pronamespace = 'pg_catalog'::regnamespace \gexec
"""


def make_fail(dsn, name, message):
    """Calls by name raise the error. The system views still call the real function."""
    sql(dsn, REPLACE.format(name=name, message=message))


@contextlib.contextmanager
def denied(dsn, target):
    """Revokes PUBLIC's privilege on `FUNCTION name(types)` or `TABLE name`."""
    privilege = "EXECUTE" if target.startswith("FUNCTION") else "SELECT"
    sql(dsn, f"REVOKE {privilege} ON {target} FROM PUBLIC")
    try:
        yield
    finally:
        sql(dsn, f"GRANT {privilege} ON {target} TO PUBLIC")

-- is_transient_error: tests whether an error can end without a change to the data or the code.
--
-- The classes are connection exceptions (08), serialization failures and deadlocks (40), insufficient resources (53),
-- timeouts and cancellations (57) and I/O errors (58). The codes are read_only_sql_transaction, object_in_use,
-- lock_not_available and snapshot_too_old. See "PostgreSQL Error Codes" in the PostgreSQL manual.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_transient_error(_sqlstate text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT left(_sqlstate, 2) IN ('08', '40', '53', '57', '58') OR _sqlstate IN ('25006', '55006', '55P03', '72000')
$$;

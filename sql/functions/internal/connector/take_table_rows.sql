-- take_table_rows: deletes the first rows of a source connector's table, by order.column and primary key, and converts them.
--
-- Arguments: _table; _key, _payload  column names; NULL: no key, and the whole row as JSON; _max_rows.
-- Returns:   the keys, followed by the payloads; NULL without rows. The row that reaches source_batch_bytes() is the last.
-- Errors:    as check_connector_step(), and any error of the table's triggers.
-- Tables:    _table (written).
--
-- The gateway calls it as the table's owner. It keeps no position, so a row whose transaction commits late is still found.
-- It has no search_path of its own, so that the table's triggers get the owner's.
CREATE OR REPLACE FUNCTION pgcursus_internal.take_table_rows(_table regclass, _key text, _payload text, _max_rows int)
RETURNS bytea[]
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  _rows pg_catalog.bytea[];
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  PERFORM pgcursus_internal.check_connector_step(_table::pg_catalog.oid);
  EXECUTE pgcursus_internal.table_rows_statement(_table, _key, _payload) INTO _rows USING _max_rows;
  RETURN _rows;
END
$$;

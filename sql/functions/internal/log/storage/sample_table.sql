-- sample_table: estimates the space that the visible rows of a table need, with their index entries and TOAST values.
--
-- Arguments: _table  without its children; _pages  how many heap pages to read. A smaller table is read completely.
-- Returns:   bytes.
-- Errors:    none.
-- Tables:    _table (read).
--
-- The seed is fixed, so that an unchanged table gives the same result.
CREATE OR REPLACE FUNCTION pgcursus_internal.sample_table(_table regclass, _pages int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _share CONSTANT float8 := least(1, _pages * current_setting('block_size')::float8 / greatest(pg_relation_size(_table), 1));
  _bytes bigint;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  EXECUTE format('SELECT (coalesce(sum(%s), 0) / $1)::bigint FROM ONLY %s t TABLESAMPLE SYSTEM (100 * $1) REPEATABLE (0)',
                 row_size_expression(_table), _table)
    INTO _bytes
    USING _share;
  RETURN _bytes;
END
$$;

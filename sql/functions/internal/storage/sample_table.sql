-- sample_table: estimates the space that the visible rows of a table need, with their index entries and TOAST values.
--
-- Arguments: _table  without its children; _pages  how many heap pages to read. A smaller table is read completely;
--            _filter  an SQL condition on the row t.
-- Returns:   all_bytes  for all rows; matching_bytes  for those that satisfy _filter.
-- Errors:    none.
-- Tables:    _table (read).
--
-- pg_column_size() does not fetch TOAST values. The seed is fixed, so that an unchanged table gives the same result.
CREATE OR REPLACE FUNCTION pgcursus_internal.sample_table(
  _table regclass, _pages int, _filter text DEFAULT 'true', OUT all_bytes bigint, OUT matching_bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _tuple_bytes CONSTANT int := 36;
  _index_bytes CONSTANT int := 48;
  _share       CONSTANT float8 :=
    least(1, _pages * current_setting('block_size')::float8 / greatest(pg_relation_size(_table), 1));
  _row_bytes   text;
BEGIN
  SELECT format('%s::bigint + %s', _tuple_bytes + _index_bytes * (SELECT count(*) FROM pg_index i WHERE i.indrelid = _table),
                string_agg(format('coalesce(pg_column_size(t.%I), 0)', a.attname), ' + '))
    INTO _row_bytes
    FROM pg_attribute a
   WHERE a.attrelid = _table AND a.attnum > 0 AND NOT a.attisdropped;
  EXECUTE format('SELECT (coalesce(sum(%1$s), 0) / $1)::bigint, (coalesce(sum(%1$s) FILTER (WHERE %2$s), 0) / $1)::bigint'
                 '  FROM ONLY %3$s t TABLESAMPLE SYSTEM (100 * $1) REPEATABLE (0)', _row_bytes, _filter, _table)
    INTO all_bytes, matching_bytes
    USING _share;
END
$$;

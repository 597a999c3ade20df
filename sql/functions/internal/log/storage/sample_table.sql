-- sample_table: estimates the space that the visible rows of a table need, with their index entries and TOAST values.
--
-- Arguments: _table  without its children; _pages  how many heap pages to read. A smaller table is read completely;
--            _has_batches  whether it has the columns of record_batches.
-- Returns:   all_bytes  for all rows; retained_bytes  likewise, but without batches of removed logs or below the log
--            start offset.
-- Errors:    none.
-- Tables:    _table, topic_definitions, partition_states (read).
--
-- pg_column_size() does not fetch TOAST values. The seed is fixed, so that an unchanged table gives the same result.
CREATE OR REPLACE FUNCTION pgcursus_internal.sample_table(
  _table regclass, _pages int, _has_batches boolean DEFAULT false, OUT all_bytes bigint, OUT retained_bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  -- The tuple header and line pointer, and an entry in each index.
  _overhead CONSTANT bigint := 36 + 48 * (SELECT count(*) FROM pg_index i WHERE i.indrelid = _table);
  _share    CONSTANT float8 := least(1, _pages * current_setting('block_size')::float8 / greatest(pg_relation_size(_table), 1));
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the column names are quoted
  EXECUTE (
    SELECT format($sql$
             SELECT (coalesce(sum(r.bytes), 0) / $1)::bigint,
                    (coalesce(sum(r.bytes) FILTER (WHERE r.is_retained), 0) / $1)::bigint
               FROM (SELECT $2 + %s AS bytes, %s AS is_retained
                       FROM ONLY %s t TABLESAMPLE SYSTEM (100 * $1) REPEATABLE (0)) r$sql$,
             string_agg(format('coalesce(pg_column_size(t.%I), 0)', a.attname), ' + '),
             CASE WHEN _has_batches THEN 'EXISTS (
               SELECT FROM topic_definitions d JOIN partition_states p USING (log_id)
                WHERE p.log_id = t.log_id AND p.partition = t.partition AND p.earliest_offset <= t.last_offset)'
             ELSE 'true' END,
             a.attrelid::regclass)
      FROM pg_attribute a
     WHERE a.attrelid = _table AND a.attnum > 0 AND NOT a.attisdropped
     GROUP BY a.attrelid)
    INTO all_bytes, retained_bytes
    USING _share, _overhead;
END
$$;

-- measure_storage_table: one step of adding up the space of a storage table's rows.
--
-- Arguments: _storage  its row of storage_tables, in step measure.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written), the storage table (read), and as partition_lifetime().
--
-- It reads the whole heap, but no TOAST values. A sample would miss a few large rows among many small ones. To bound the cost,
-- the next measurement waits for 16 ms per page, unless space is urgently needed.
--
-- Small rows count with their size after merge_batches(). Once rows have been moved, they count as they are, so a wrong
-- guess causes one move at most.
CREATE OR REPLACE FUNCTION pgcursus_internal.measure_storage_table(_storage pgcursus_internal.storage_tables)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _table      CONSTANT regclass := storage_table(_storage.table_number);
  _pages      bigint;
  _end        bigint;
  _file_bytes bigint;
BEGIN
  _storage := resume_page_scan(_storage);
  _pages := pg_relation_size(_table) / current_setting('block_size')::bigint;
  _end := least(_pages, _storage.page + 256);
  IF _storage.page = 0 THEN
    _storage.row_bytes := 0;
    _storage.needed_bytes := 0;
    _storage.permanent_bytes := 0;
  END IF;
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  EXECUTE format($sql$
    WITH rows AS MATERIALIZED (
      SELECT t.log_id, t.partition, t.last_offset, %s AS bytes,
             CASE WHEN NOT $3 AND t.byte_count <= 4096 AND t.transaction_id IS NULL AND t.packed IS NULL
                  THEN t.byte_count + 24::bigint * t.record_count END AS merged_bytes
        FROM ONLY %s t
       WHERE t.ctid >= $1 AND t.ctid < $2
    ), partitions AS (
      SELECT r.log_id, r.partition, array_agg(r.last_offset) AS last_offsets, array_agg(r.bytes) AS bytes,
             array_agg(r.merged_bytes) AS merged_bytes
        FROM rows r
       GROUP BY r.log_id, r.partition
    )
    SELECT $4 + coalesce(sum(s.row_bytes), 0)::bigint, $5 + coalesce(sum(s.needed_bytes), 0)::bigint,
           $6 + coalesce(sum(s.needed_bytes) FILTER (WHERE l.is_permanent), 0)::bigint
      FROM partitions p
      LEFT JOIN LATERAL partition_lifetime(p.log_id, p.partition) l ON true
     CROSS JOIN LATERAL (
           SELECT sum(r.bytes) AS row_bytes,
                  sum(least(r.bytes, CASE WHEN l.is_worth_merging THEN r.merged_bytes END))
                    FILTER (WHERE r.last_offset >= l.earliest_offset) AS needed_bytes
             FROM unnest(p.last_offsets, p.bytes, p.merged_bytes) AS r (last_offset, bytes, merged_bytes)) s
    $sql$, row_size_expression(_table), _table)
    INTO _storage.row_bytes, _storage.needed_bytes, _storage.permanent_bytes
    USING format('(%s,0)', _storage.page)::tid, format('(%s,0)', _end)::tid, _storage.has_moved_rows,
          _storage.row_bytes, _storage.needed_bytes, _storage.permanent_bytes;
  _storage.page := _end;
  IF _end < _pages THEN
    PERFORM update_storage_table(_storage);
    RETURN;
  END IF;

  -- Partly filled pages can take a quarter of a file, and a move would not gain that space. More than that was left by
  -- deletions that deleted_bytes does not count, such as those of compaction. Indexes are left out of this test, because
  -- their fill cannot be predicted, and a table that fails it without deletions would move for ever.
  _file_bytes := storage_table_size(_storage.table_number);
  _storage.byte_count := greatest(_storage.row_bytes, least(_storage.row_bytes + _storage.deleted_bytes, _file_bytes));
  IF _storage.byte_count < (pg_table_size(_table) - 131072) * 2 / 3 THEN  -- a table with one row has files of that size
    _storage.byte_count := _file_bytes;
  END IF;
  _storage.is_measured := true;
  IF _storage.state = 'newest' THEN
    _storage.measure_at := 'infinity';
  ELSE
    _storage.measure_at := clock_timestamp() + least(_pages * interval '16 ms', interval '12 hours');
    _storage.lifetime := CASE WHEN _storage.permanent_bytes > _storage.byte_count * 2 / 3 THEN 'permanent'
                              WHEN _storage.has_moved_rows AND _storage.needed_bytes > _storage.byte_count * 2 / 3 THEN 'expiring' END;
  END IF;
  _storage.step := NULL;
  _storage.page := 0;
  _storage.due_at := clock_timestamp();
  PERFORM update_storage_table(_storage);
END
$$;

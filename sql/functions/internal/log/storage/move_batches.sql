-- move_batches: one step of moving the retained rows of a storage table to record_batches.
--
-- Arguments: _storage  its row of storage_tables, in state moving.
-- Returns:   the number of rows moved.
-- Errors:    none.
-- Tables:    storage_tables, topic_definitions, partition_states (locked), the storage table, record_batches (written),
--            and as storage_table_partitions() and merge_batches().
--
-- Every snapshot sees a record in exactly one of the two tables. Compaction and publishers above READ COMMITTED lock
-- the partition's row in partition_states; such a partition is skipped until the next assess_storage_table(). The
-- topic's row is locked too, or a concurrent log removal could miss the moved rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_batches(_storage pgcursus_internal.storage_tables)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _deadline  timestamptz := clock_timestamp() + interval '20 ms';
  _target    record;
  _earliest  bigint;
  _batches   record_batches[];
  _moved     bigint;
  _all_moved bigint := 0::bigint;
BEGIN
  _storage.state := 'closed';
  FOR _target IN SELECT p.* FROM storage_table_partitions(_storage.table_number, _storage.log_id, _storage.partition) p LOOP
    _storage.state := 'moving';
    IF _target.needed_bytes > 0 THEN
      SELECT p.earliest_offset INTO _earliest
        FROM partition_states p
        JOIN topic_definitions t USING (log_id)
       WHERE p.log_id = _target.log_id AND p.partition = _target.partition
         FOR NO KEY UPDATE OF p SKIP LOCKED
         FOR KEY SHARE OF t SKIP LOCKED;
      _moved := CASE WHEN FOUND THEN 1 ELSE 0 END::bigint;
      WHILE _moved > 0 LOOP
        EXECUTE format($sql$
          WITH moved AS (
            DELETE FROM %1$I d
             WHERE d.log_id = $1 AND d.partition = $2 AND d.base_offset >= $3
               AND d.base_offset <= (
                     SELECT max(c.base_offset)
                       FROM (SELECT b.base_offset, s.byte_count,
                                    sum(s.byte_count) OVER (ORDER BY b.base_offset) AS bytes
                               FROM %1$I b
                              CROSS JOIN LATERAL (
                                    SELECT greatest(b.byte_count, pg_column_size(b.headers), pg_column_size(b.metadata),
                                                    pg_column_size(b.event_types)) AS byte_count) s
                              WHERE b.log_id = $1 AND b.partition = $2 AND b.base_offset >= $3
                              ORDER BY b.base_offset
                              LIMIT 500) c
                      WHERE c.bytes - c.byte_count < 2097152)
            RETURNING d.base_offset, d::record_batches AS batch)
          SELECT array_agg(m.batch ORDER BY m.base_offset) FROM moved m$sql$, format('record_batches_%s', _storage.table_number))
          INTO _batches
          USING _target.log_id, _target.partition, _earliest;
        INSERT INTO record_batches SELECT m.* FROM merge_batches(_batches) m;
        _moved := coalesce(cardinality(_batches), 0)::bigint;
        _all_moved := _all_moved + _moved;
        IF clock_timestamp() > _deadline THEN
          -- The next step resumes this partition.
          PERFORM update_storage_table(_storage);
          RETURN _all_moved;
        END IF;
      END LOOP;
    END IF;
    _storage.log_id := _target.log_id;
    _storage.partition := _target.partition;
  END LOOP;
  IF _storage.state = 'closed' THEN
    _storage.log_id := 0;
    _storage.partition := -1;
    UPDATE storage_tables s SET (move_xid, move_checked_at, move_until) = (NULL, NULL, NULL)
     WHERE s.table_number = _storage.table_number;
  END IF;
  PERFORM update_storage_table(_storage);
  RETURN _all_moved;
END
$$;

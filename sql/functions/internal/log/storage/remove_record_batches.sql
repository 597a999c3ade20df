-- remove_record_batches: deletes the next chunk of batches of a removed log's partition.
--
-- Arguments: _log_id, _partition; _from_offset  where the previous chunk ended.
-- Returns:   removed  batches deleted, limited to 500 and 2 MiB but at least one if any is left;
--            next_offset  where to continue.
-- Errors:    none.
-- Tables:    record_batches, newest_batches, removable_transactions (written).
--
-- Rows in closed storage tables are left for truncation. Rows in the newest are deleted now, so that deleting a topic
-- frees space on a full disk.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_record_batches(
  _log_id bigint, _partition int, _from_offset bigint, OUT removed bigint, OUT next_offset bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  SELECT max(c.base_offset) + 1 INTO next_offset
    FROM (SELECT b.base_offset, b.byte_count,
                 sum(b.byte_count) OVER (ORDER BY b.base_offset) AS bytes
            FROM (SELECT o.log_id, o.partition, o.base_offset, o.byte_count FROM ONLY record_batches o
                  UNION ALL
                  SELECT n.log_id, n.partition, n.base_offset, n.byte_count FROM newest_batches n) b
           WHERE b.log_id = _log_id AND b.partition = _partition
             AND b.base_offset >= _from_offset
           ORDER BY b.base_offset
           LIMIT 500) c
   WHERE c.bytes - c.byte_count < 2097152;
  WITH old AS (
    DELETE FROM ONLY record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset >= _from_offset AND b.base_offset < next_offset
    RETURNING b.kind, b.transaction_id
  ), new AS (
    DELETE FROM newest_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset >= _from_offset AND b.base_offset < next_offset
    RETURNING b.kind, b.transaction_id
  ), gone AS (
    SELECT * FROM old UNION ALL SELECT * FROM new
  ), removable AS (
    INSERT INTO removable_transactions (transaction_id)
    SELECT DISTINCT g.transaction_id FROM gone g WHERE g.kind <> batch_kind('data') AND g.transaction_id IS NOT NULL
        ON CONFLICT DO NOTHING
  )
  SELECT count(*) INTO removed FROM gone;
  next_offset := coalesce(next_offset, _from_offset);
END
$$;

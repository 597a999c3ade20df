-- release_storage_table: saves the producer and transaction state of an expired storage table, one step per call, and
-- finally releases the table.
--
-- Arguments: _storage  its row of storage_tables, in state expired.
-- Returns:   done  the number of rows scanned; records, bytes  the amounts that they hold.
-- Errors:    none.
-- Tables:    storage_tables, producer_states, removable_transactions (written), partition_states (locked), the storage
--            table.
--
-- Unlike save_producer_states() it also saves producers that have later rows elsewhere; the older state is harmless. It
-- reads every row once, so it scans in page order.
CREATE OR REPLACE FUNCTION pgcursus_internal.release_storage_table(
  _storage pgcursus_internal.storage_tables, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _table    text := format('record_batches_%s', _storage.table_number);
  _pages    bigint := pg_relation_size(_table::regclass) / current_setting('block_size')::bigint;
  _end      bigint := least(_pages, _storage.page + 256);
BEGIN
  EXECUTE format($sql$
    WITH rows AS MATERIALIZED (
      SELECT b.log_id, b.partition, b.producer_id, b.producer_epoch, b.last_sequence, b.last_offset, b.idempotent,
             b.kind, b.transaction_id, b.record_count, b.byte_count
        FROM %I b
       WHERE b.ctid >= $1 AND b.ctid < $2
    ), partitions AS MATERIALIZED (
      -- Log removal deletes this row first, and then the rows written here.
      SELECT p.log_id, p.partition
        FROM partition_states p
       WHERE (p.log_id, p.partition) IN (SELECT r.log_id, r.partition FROM rows r WHERE r.idempotent)
         FOR KEY SHARE
    ), producers AS (
      INSERT INTO producer_states AS s (log_id, partition, producer_id, producer_epoch, last_sequence, last_offset)
      SELECT DISTINCT ON (r.log_id, r.partition, r.producer_id)
             r.log_id, r.partition, r.producer_id, r.producer_epoch, r.last_sequence, r.last_offset
        FROM rows r
        JOIN partitions p USING (log_id, partition)
       WHERE r.idempotent
       ORDER BY r.log_id, r.partition, r.producer_id, r.producer_epoch DESC, r.last_sequence DESC
          ON CONFLICT (log_id, partition, producer_id) DO UPDATE
         SET (producer_epoch, last_sequence, last_offset, kept_at) =
             (excluded.producer_epoch, excluded.last_sequence, excluded.last_offset, now())
       WHERE (excluded.producer_epoch, excluded.last_sequence) > (s.producer_epoch, s.last_sequence)
    ), transactions AS (
      INSERT INTO removable_transactions (transaction_id)
      SELECT DISTINCT r.transaction_id FROM rows r WHERE r.kind <> 0 AND r.transaction_id IS NOT NULL
          ON CONFLICT DO NOTHING
    )
    SELECT count(*), coalesce(sum(r.record_count), 0), coalesce(sum(r.byte_count), 0) FROM rows r$sql$, _table)
    INTO done, records, bytes
    USING format('(%s,0)', _storage.page)::tid, format('(%s,0)', _end)::tid;
  _storage.page := _end;
  IF _end = _pages THEN
    _storage.state := 'released';
  END IF;
  PERFORM update_storage_table(_storage);
END
$$;

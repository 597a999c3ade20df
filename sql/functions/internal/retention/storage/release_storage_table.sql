-- release_storage_table: saves the producer and transaction state of an expired storage table, one step per call, and
-- finally releases the table.
--
-- Arguments: _storage  its row of storage_tables, in state expired.
-- Returns:   done  the number of rows scanned; records, bytes  the amounts that they hold.
-- Errors:    a warning if a row is still retained. The table is then closed again.
-- Tables:    storage_tables, producer_states, removable_transactions (written), partition_states (locked), the storage
--            table, and as unindex_events().
--
-- It also removes the index entries of events that remove_retired_batches() has not reached yet. It reads every row,
-- so it scans in page order.
CREATE OR REPLACE FUNCTION pgcursus_internal.release_storage_table(
  _storage pgcursus_internal.storage_tables, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _table       regclass := storage_table(_storage.table_number);
  _pages       bigint;
  _end         bigint;
  _batches     producer_batch[];
  _is_retained boolean;
BEGIN
  _storage := resume_page_scan(_storage);
  _pages := pg_relation_size(_table) / current_setting('block_size')::bigint;
  _end := least(_pages, _storage.page + 256);
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  EXECUTE format($sql$
    SELECT EXISTS (SELECT
                     FROM (SELECT b.log_id, b.partition, max(b.last_offset) AS last_offset
                             FROM ONLY %s b
                            WHERE b.ctid >= $1 AND b.ctid < $2
                            GROUP BY b.log_id, b.partition) p,
                          partition_lifetime(p.log_id, p.partition) l
                    WHERE p.last_offset >= l.earliest_offset)$sql$, _table)
    INTO _is_retained
    USING format('(%s,0)', _storage.page)::tid, format('(%s,0)', _end)::tid;
  IF _is_retained THEN
    RAISE WARNING 'not releasing table "%": it has retained records between pages % and %', _table, _storage.page, _end;
    PERFORM begin_storage_step(_storage.table_number, 'closed');
    done := 0;
    records := 0;
    bytes := 0;
    RETURN;
  END IF;

  EXECUTE format($sql$
    WITH rows AS MATERIALIZED (
      SELECT b.log_id, b.partition, b.producer_id, b.producer_epoch, b.first_sequence, b.last_sequence, b.base_offset,
             b.last_offset, b.idempotent, b.kind, b.transaction_id, b.record_count, b.byte_count,
             b.aggregate_versions IS NOT NULL AS has_events
        FROM ONLY %s b
       WHERE b.ctid >= $1 AND b.ctid < $2
    ), partitions AS MATERIALIZED (
      -- Log removal deletes this row first, and then the rows written here.
      SELECT p.log_id, p.partition
        FROM partition_states p
       WHERE (p.log_id, p.partition) IN (SELECT r.log_id, r.partition FROM rows r WHERE r.idempotent)
         FOR KEY SHARE
    ), transactions AS (
      INSERT INTO removable_transactions (transaction_id)
      SELECT DISTINCT r.transaction_id FROM rows r WHERE r.kind <> batch_kind('data') AND r.transaction_id IS NOT NULL
          ON CONFLICT DO NOTHING
    )
    SELECT count(*), coalesce(sum(r.record_count), 0), coalesce(sum(r.byte_count), 0),
           array_agg(ROW(r.log_id, r.partition, r.producer_id, r.producer_epoch, r.first_sequence, r.last_sequence,
                         r.last_offset)::producer_batch) FILTER (WHERE r.idempotent AND p.log_id IS NOT NULL),
           (SELECT count(unindex_events(e.log_id, e.partition, e.first_offset, e.last_offset + 1)::text)
              FROM (SELECT v.log_id, v.partition, min(v.base_offset) AS first_offset, max(v.last_offset) AS last_offset
                      FROM rows v
                     WHERE v.has_events
                     GROUP BY v.log_id, v.partition) e)
      FROM rows r
      LEFT JOIN partitions p USING (log_id, partition)$sql$, _table)
    INTO done, records, bytes, _batches
    USING format('(%s,0)', _storage.page)::tid, format('(%s,0)', _end)::tid;
  PERFORM store_producer_states(_batches);
  _storage.page := _end;
  IF _end = _pages THEN
    _storage.state := 'released';
  END IF;
  PERFORM update_storage_table(_storage);
END
$$;

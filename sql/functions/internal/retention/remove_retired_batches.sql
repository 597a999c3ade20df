-- remove_retired_batches: deletes the next chunk of rows below a partition's log start offset.
--
-- Arguments: _cleaner  from lock_cleaner_state(); _earliest  the log start offset.
-- Returns:   cleaner  the new state; done  the number of rows deleted; records, bytes  the amounts that they held;
--            more  whether rows may remain.
-- Errors:    none.
-- Tables:    record_batches, removable_transactions (written), storage_tables (read), and as save_producer_states(),
--            unindex_latest() and unindex_events().
--
-- While storage tables rotate, their rows are left to maintain_storage_tables(), except in compacted and event-sourced
-- partitions, whose index must be updated for each removed record. A database whose records fit into the newest table, and
-- that has not rotated for a day, deletes row by row, and VACUUM reclaims the space.
--
-- The partition's last row is kept, without records, until another follows. Otherwise every lookup of the log end
-- offset would scan the dead index entries that an old snapshot keeps.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_retired_batches(
  _cleaner pgcursus_internal.cleaner_states, _earliest bigint, OUT cleaner pgcursus_internal.cleaner_states, OUT done bigint,
  OUT records bigint, OUT bytes bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _to              bigint;
  _last            record;
  _bases           bigint[];
  _transaction_ids bigint[];
BEGIN
  cleaner := _cleaner;
  done := 0;
  records := 0;
  bytes := 0;
  IF _cleaner.indexed_offset IS NULL
     AND NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _cleaner.log_id AND t.event_sourcing)
     AND EXISTS (SELECT FROM storage_tables s
                  WHERE s.closed_at IS NOT NULL OR s.opened_at > clock_timestamp() - interval '1 day') THEN
    _to := NULL;
  ELSE
    _to := chunk_end(_cleaner.log_id, _cleaner.partition, _cleaner.removed_offset, _earliest, 100000);
  END IF;
  more := _to IS NOT NULL;
  IF NOT more THEN
    cleaner.removed_offset := greatest(_earliest, cleaner.removed_offset);
    RETURN;
  END IF;
  SELECT b.base_offset, b.record_count, b.byte_count INTO _last
    FROM record_batches b
   WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
   ORDER BY b.base_offset DESC
   LIMIT 1;
  cleaner := unindex_latest(cleaner, cleaner.removed_offset, _to);
  PERFORM unindex_events(cleaner.log_id, cleaner.partition, cleaner.removed_offset, _to);
  SELECT array_agg(b.base_offset), count(*), sum(b.record_count), sum(b.byte_count),
         array_agg(DISTINCT b.transaction_id) FILTER (WHERE b.kind <> batch_kind('data') AND b.transaction_id IS NOT NULL)
    INTO _bases, done, records, bytes, _transaction_ids
    FROM record_batches b
   WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
     AND b.base_offset >= cleaner.removed_offset AND b.base_offset < _to;
  PERFORM save_producer_states(cleaner.log_id, cleaner.partition, _bases);
  INSERT INTO removable_transactions (transaction_id) SELECT unnest(_transaction_ids) ON CONFLICT DO NOTHING;
  DELETE FROM record_batches b
   WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
     AND b.base_offset >= cleaner.removed_offset AND b.base_offset < _to
     AND b.base_offset <> _last.base_offset;
  cleaner.removed_offset := _to;
  IF _last.base_offset < _to THEN
    UPDATE record_batches b
       SET (record_count, byte_count, payloads, keys, timestamps, offset_deltas, sequences,
            producer_ids, producer_epochs, event_types, schema_versions, aggregate_versions,
            event_ids, payload_digests, metadata, headers, append_delays, packed, packed_timestamp,
            packed_skip, timestamp_starts, appended_at) =
           (0, 0, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
            NULL, NULL, NULL, NULL, append_time(b.appended_at, b.append_delays[b.record_count]))
     WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
       AND b.base_offset = _last.base_offset AND b.record_count > 0;
    cleaner.removed_offset := _last.base_offset;
    more := false;
  END IF;
END
$$;

-- skip_to_offset: raises a partition's log end offset without appending records.
--
-- Arguments: _log_id, _partition; _offset  the new log end offset. Nothing happens unless it is greater;
--            _is_log_start  the skipped offsets were deleted at the source, so an empty partition starts at _offset.
-- Returns:   nothing.
-- Errors:    as prepare_append_at().
-- Tables:    newest_batches, partition_states, cleaner_states (written), and as prepare_append_at().
--
-- Kafka's consumers advance only by the batches that they receive, and would never reach the end of a log that ends in
-- a gap. The last skipped offset therefore gets a commit marker that belongs to no transaction.
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_to_offset(
  _log_id bigint, _partition int, _offset bigint, _is_log_start boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _tail    record;
  _cleaner cleaner_states;
  _row     record;
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  SELECT t.earliest_offset, t.end_offset INTO _tail FROM partition_tail(_log_id, _partition) t;
  IF _offset <= _tail.end_offset THEN
    RETURN;
  END IF;
  _row := prepare_append_at(_log_id, _partition, _offset - 1, NULL);
  IF _is_log_start AND _tail.earliest_offset = _tail.end_offset THEN
    PERFORM FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition FOR NO KEY UPDATE;
    _cleaner := (lock_cleaner_state(_log_id, _partition)).cleaner;
    _cleaner.active_base := _offset;
    _cleaner.measured_offset := _offset;
    PERFORM store_cleaner_state(advance_log_start(_cleaner, _offset));
    RETURN;
  END IF;
  INSERT INTO newest_batches (
    log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count, kind, idempotent, payloads,
    max_timestamp, peak_timestamp)
  VALUES (
    _log_id, _partition, _offset - 1, _offset - 1, _row.appended_at, 1, 0, 1, false, ARRAY[''::bytea],
    -1, greatest(_row.peak_timestamp, -1));
END
$$;

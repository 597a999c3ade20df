-- skip_to_offset: raises a partition's log end offset without appending records.
--
-- Arguments: _log_id, _partition; _offset  the new log end offset. Nothing happens unless it is greater;
--            _is_log_start  the skipped offsets were deleted at the source, so an empty partition starts at _offset.
-- Returns:   nothing.
-- Errors:    as append_at().
-- Tables:    partition_states, cleaner_states (written), and as append_at().
--
-- Kafka's consumers advance only by the batches that they receive, and would never reach the end of a log that ends in
-- a gap. The last skipped offset therefore gets a commit marker that belongs to no transaction.
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_to_offset(
  _log_id bigint, _partition int, _offset bigint, _is_log_start boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _tail    record;
  _cleaner cleaner_states;
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  SELECT t.log_start_offset, t.earliest_offset, t.end_offset, t.appended_at INTO _tail FROM partition_tail(_log_id, _partition) t;
  IF _offset <= _tail.end_offset THEN
    RETURN;
  ELSIF _is_log_start AND _tail.log_start_offset = _tail.end_offset THEN
    PERFORM prepare_append(_log_id, _partition, _tail.end_offset, _tail.earliest_offset, _tail.appended_at);
    PERFORM FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition FOR NO KEY UPDATE;
    _cleaner := (lock_cleaner_state(_log_id, _partition)).cleaner;
    _cleaner.active_base := _offset;
    _cleaner.measured_offset := _offset;
    PERFORM store_cleaner_state(advance_log_start(_cleaner, _offset));
  ELSE
    PERFORM append_at(_log_id, _partition, _offset - 1, _offset_deltas => NULL, _byte_count => 0, _max_timestamp => -1,
                      _payloads => ARRAY[''::bytea], _is_marker => true);
  END IF;
END
$$;

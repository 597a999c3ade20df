-- finish_offload: removes a segment from PostgreSQL after a broker has read all its blocks from the store. No other
-- function raises the local log start offset above the log start offset.
--
-- Arguments: _address  of the broker's store; _log_id, _partition, _began_at  from begin_transfer();
--            _token  the contents of the object "owner", which the broker has read first;
--            _read_end  the objects that end at or below it are intact; _is_damaged  the next one is missing or corrupt.
-- Returns:   whether the segment was offloaded. It is not if its lease has ended, if the database no longer owns that
--            store, if the store is an outdated copy, or if it is no longer due.
--            NULL: the partition is locked; try again.
-- Errors:    none.
-- Tables:    partition_states (locked), cleaner_states (written), topic_definitions (read), and as the functions it calls.
--
-- Like retention, it commits asynchronously and leaves the rows for a later step.
CREATE OR REPLACE FUNCTION pgcursus_internal.finish_offload(
  _address text, _log_id bigint, _partition int, _began_at timestamptz, _token text, _read_end bigint, _is_damaged boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _cleaner      pgcursus_internal.cleaner_states;
  _topic        pgcursus_internal.topic_definitions;
  _next         pg_catalog.record;
  _is_locked    boolean;
  _is_valid     boolean;
  _is_offloaded boolean;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition FOR NO KEY UPDATE SKIP LOCKED;
  _is_locked := NOT FOUND;
  SELECT u.* INTO _cleaner
    FROM cleaner_states u
   WHERE u.log_id = _log_id AND u.partition = _partition AND u.transfer_began_at = _began_at;
  IF NOT FOUND THEN
    RETURN false;
  ELSIF _is_locked THEN
    RETURN NULL;
  END IF;
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _log_id;
  _next := next_offload(_topic, _cleaner);
  _is_valid := clock_timestamp() <= _cleaner.transfer_until AND owns_remote_store(_address) AND is_current_token(_token, _began_at);
  _is_offloaded := (_is_valid AND _read_end >= (_next.segment).end_offset AND _next.due_at <= clock_timestamp()) IS TRUE;
  IF _is_offloaded THEN
    _cleaner := (remove_segments(_cleaner, (_next.segment).base_offset, (_next.segment).end_offset, _offloads => true)).cleaner;
    PERFORM schedule_retention(_log_id, _partition);
  ELSIF _is_valid AND (_is_damaged OR (_cleaner.transfer_failures >= 8 AND _read_end < (_next.segment).end_offset)) THEN
    -- The store has served the token, so an object that it has refused for a minute may be archived, or have lost its key.
    PERFORM upload_again(_log_id, _partition, _read_end);
  END IF;
  PERFORM store_cleaner_state(end_transfer(_cleaner, _has_failed => NOT _is_offloaded));
  RETURN _is_offloaded;
END
$$;

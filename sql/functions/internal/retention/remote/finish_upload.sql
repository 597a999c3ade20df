-- finish_upload: makes an uploaded object part of its log, or retires it. It is idempotent.
--
-- Arguments: _address  of the broker's store; _key, _began_at  from begin_transfer(); _size  of the object;
--            _blocks  NULL if the upload has failed; _footer_sha256  of the bytes after them.
-- Returns:   whether the object is stored. It is not if the range is no longer the next one, if a failover may have
--            replaced the records that the broker read, or if the database no longer uses that store.
--            NULL: the partition is locked; try again.
-- Errors:    internal_error if the blocks do not cover a prefix of the range.
-- Tables:    remote_objects, partition_states, cleaner_states (written), topic_definitions (read), and as the functions
--            it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.finish_upload(
  _address text, _key text, _began_at timestamptz, _size bigint, _blocks pgcursus_internal.remote_block[],
  _footer_sha256 bytea)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _end       CONSTANT bigint := (_blocks[cardinality(_blocks)]).end_offset;
  _state     pgcursus_internal.partition_states;
  _cleaner   pgcursus_internal.cleaner_states;
  _topic     pgcursus_internal.topic_definitions;
  _object    pgcursus_internal.remote_objects;
  _previous  pg_catalog.record;
  _segment   pgcursus_internal.log_segments;
  _is_stored boolean;
BEGIN
  SELECT p.* INTO _state
    FROM remote_objects o
    JOIN partition_states p USING (log_id, partition)
   WHERE o.key = _key
     FOR NO KEY UPDATE OF p SKIP LOCKED;
  IF NOT FOUND AND EXISTS (SELECT FROM remote_objects o JOIN partition_states p USING (log_id, partition) WHERE o.key = _key) THEN
    RETURN NULL;
  END IF;
  SELECT o.* INTO _object FROM remote_objects o WHERE o.key = _key FOR UPDATE;
  IF _object.state = 'stored' THEN
    RETURN true;
  END IF;
  SELECT u.* INTO _cleaner FROM cleaner_states u WHERE u.log_id = _state.log_id AND u.partition = _state.partition;
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _state.log_id;
  _is_stored := (_object.state = 'uploading' AND _blocks IS NOT NULL AND _object.log_epoch = log_epoch() AND _topic.is_tiered
                 AND _object.base_offset = greatest(_state.remote_end_offset, _state.earliest_offset)
                 AND owns_remote_store(_address)) IS TRUE;
  IF NOT _is_stored THEN
    -- A deletion that has begun may have come before the object, so it must be repeated.
    INSERT INTO remote_objects AS o (key, state, retired_at) VALUES (_key, 'retired', clock_timestamp())
        ON CONFLICT (key) DO UPDATE
       SET (state, retired_at, deleting_until) = ('retired', greatest(o.retired_at, excluded.retired_at), NULL);
  ELSIF _end > _object.end_offset
        OR (SELECT bool_and(b.base_offset < b.end_offset
                            AND b.base_offset = coalesce((_blocks[b.ordinality - 1]).end_offset, _object.base_offset))
              FROM unnest(_blocks) WITH ORDINALITY b) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'internal_error', MESSAGE = format(
      'the blocks of object "%s" do not fit the offsets %s to %s', _key, _object.base_offset, _object.end_offset - 1);
  ELSE
    _segment := merge_segments(_object.log_id, _object.partition, _object.base_offset, _end);
    SELECT o.peak_timestamp, o.last_appended_at INTO _previous
      FROM remote_objects o
     WHERE o.log_id = _object.log_id AND o.partition = _object.partition AND o.state = 'stored'
       AND o.end_offset = _object.base_offset;
    UPDATE remote_objects o
       SET (state, retired_at, stored_at, end_offset, size) = ('stored', NULL, clock_timestamp(), _end, _size),
           (blocks, footer_sha256) = (_blocks, _footer_sha256),
           byte_count = _segment.byte_count::numeric * (_end - o.base_offset) / (_segment.end_offset - _segment.base_offset),
           segment_time = least(_segment.last_appended_at, clock_timestamp()) + bounded_interval(_segment.timestamp_lead_ms),
           (max_timestamp, peak_timestamp, last_appended_at) = (
             SELECT max(b.max_timestamp), greatest(max(b.max_timestamp), _previous.peak_timestamp),
                    greatest(max(b.last_appended_at), _previous.last_appended_at)
               FROM unnest(_blocks) b)
     WHERE o.key = _key
    RETURNING greatest(0, _cleaner.upload_debt + 1024 - o.byte_count) INTO _cleaner.upload_debt;  -- see next_upload()
    UPDATE partition_states p SET (remote_end_offset, remote_bytes) = (_end, p.remote_bytes + _size)
     WHERE p.log_id = _object.log_id AND p.partition = _object.partition;
    PERFORM schedule_retention(_object.log_id, _object.partition);
  END IF;
  IF _cleaner.transfer_began_at = _began_at THEN
    -- Failures are remembered until the object has been read back, because the store may damage each one.
    _cleaner := end_transfer(_cleaner, _has_failed => CASE WHEN NOT _is_stored THEN true
                                                           WHEN (next_offload(_topic, _cleaner)).due_at <= clock_timestamp() THEN NULL
                                                           ELSE false END);
  END IF;
  PERFORM store_cleaner_state(_cleaner);
  RETURN _is_stored;
END
$$;

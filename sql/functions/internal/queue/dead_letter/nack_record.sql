-- nack_record: counts a processing failure of a record, and dead-letters it after _max_count retries.
--
-- Arguments: _suffix, _headers  as in copy_dead_letters();
--            _may_write   whether the broker has authorized the client to write to the dead-letter topic;
--            _principal   the client's user; empty if it is anonymous. Each has its own count, so that a reader cannot use
--              up the retries of others.
-- Returns:   is_routed    whether the record has been dead-lettered, now or earlier;
--            retry_count  the number of failures so far; 0 once routed;
--            needs_topic  the dead-letter topic, if the record is due but _may_write is false. Nothing has changed.
-- Errors:    PC001 offset_out_of_range {offset} if the record does not exist; topic_rejected {topic, reason} if it is only
--            in remote storage, or is due but is itself a dead letter; as check_queue_topics() and copy_dead_letters().
-- Tables:    nack_retries (written), partition_states, topic_definitions (read), and as copy_dead_letters().
--
-- The counts reset after five minutes without a failure. A routed record is remembered for as long as it exists, so
-- it is copied only once.
CREATE OR REPLACE FUNCTION pgcursus_internal.nack_record(
  _log_id bigint, _partition int, _offset bigint, _max_count int, _suffix text, _headers bytea, _may_write boolean,
  _principal text DEFAULT '', OUT is_routed boolean, OUT retry_count int, OUT needs_topic text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _now    CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _topic  CONSTANT pg_catalog.text := (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id);
  _target CONSTANT pg_catalog.text := dead_letter_topic_name(_topic, _suffix);
BEGIN
  PERFORM check_queue_topics(ARRAY[_topic]);
  PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', format(
            'cannot retry or dead-letter offset %s of topic "%s": it is only in remote storage', _offset, _topic)))
     FROM partition_states p
    WHERE p.log_id = _log_id AND p.partition = _partition AND _offset >= p.log_start_offset AND _offset < p.earliest_offset;
  PERFORM
     FROM partition_states p
    WHERE p.log_id = _log_id AND p.partition = _partition
      AND _offset >= p.earliest_offset AND _offset < partition_end(_log_id, _partition);
  IF NOT FOUND OR _topic IS NULL OR isempty((visible_offsets(_log_id, _partition, _offset, _offset + 1, 1, 1)).offsets) THEN
    PERFORM raise_error('offset_out_of_range', jsonb_build_object('offset', _offset));
  END IF;

  INSERT INTO nack_retries AS n (log_id, partition, record_offset, expires_at)
  VALUES (_log_id, _partition, _offset, _now + interval '5 minutes')
      ON CONFLICT (log_id, partition, record_offset)
      DO UPDATE SET counts = CASE WHEN n.expires_at < _now THEN '{}' ELSE n.counts END,
                    expires_at = CASE WHEN n.expires_at < _now OR n.is_routed THEN excluded.expires_at ELSE n.expires_at END
  RETURNING n.is_routed, coalesce((n.counts ->> _principal)::int, 0) + 1 INTO is_routed, retry_count;
  PERFORM expire_nack_retries();
  IF is_routed THEN
    retry_count := 0;
    RETURN;
  ELSIF retry_count > _max_count THEN
    IF _target IS NULL THEN
      PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', format(
        'cannot dead-letter offset %s: "%s" is a dead-letter topic', _offset, _topic)));
    ELSIF NOT _may_write THEN
      needs_topic := _target;
      RETURN;
    END IF;
    IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = _target) THEN
      PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));  -- as save_topic(), for the limits
    END IF;
    PERFORM set_config('pgcursus.ends_soon', 'on', true);
    PERFORM copy_dead_letters(_log_id, _partition, int8multirange(int8range(_offset, _offset + 1)), _suffix, _headers);
    is_routed := true;
    retry_count := 0;
  END IF;
  UPDATE nack_retries n
     SET counts = n.counts || jsonb_build_object(_principal, retry_count), is_routed = nack_record.is_routed,
         expires_at = _now + interval '5 minutes'
   WHERE n.log_id = _log_id AND n.partition = _partition AND n.record_offset = _offset;
END
$$;

-- take_as: implements take() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.take_as(
  _ticket text, "group" text, topic text, max_records int, lease interval, max_bytes bigint)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
#variable_conflict use_column
DECLARE
  _caller     CONSTANT sql_caller := verified_caller(_ticket);
  _timeout_ms CONSTANT int := 500;
  _topic      topic_definitions := worker_topic(_caller, take_as."group", take_as.topic);
  _holder     text := replace(gen_random_uuid()::text, '-', '');
  _partition  int := floor(random() * _topic.partition_count)::int;
  _lease_ms   bigint := CASE WHEN take_as.lease IS NOT NULL THEN lease_ms(take_as.lease) END;
  _group_id   bigint;
  _job        queued_record;
  _taken      record;
  _loss       text;
BEGIN
  IF coalesce(take_as.max_records, 0) < 1 OR coalesce(take_as.max_bytes, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'max_records must be positive and max_bytes must not be negative';
  ELSIF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  END IF;
  _group_id := lock_queue(take_as."group", ARRAY[_topic.name], _caller);
  IF _group_id IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" is not a work queue', take_as."group"),
      HINT = 'It is a consumer group. Use consume(), or choose another group name.';
  END IF;
  _loss := lost_queue_position(take_as."group", ARRAY[_topic.log_id]);
  IF _loss IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _loss,
      HINT = 'Choose where it continues with reset_offset(), or call configure_queue() with the topic.';
  END IF;

  FOR _job IN
    SELECT *
      FROM take_from_batch(_group_id, take_as."group", _topic.name, _topic.log_id, _partition, _holder, take_as.max_records,
                           take_as.max_bytes, _lease_ms,
                           CASE _topic.partition_count WHEN 1 THEN _timeout_ms ELSE 0 END)  -- another may be free
  LOOP
    EXIT WHEN _job.receipt IS NULL;
    RETURN NEXT _job;
  END LOOP;
  IF FOUND THEN
    RETURN;
  END IF;

  FOR _taken IN
    SELECT t.*
      FROM queue_policy(take_as."group") p,
           take_records(_group_id,
                        array_fill(_topic.log_id, ARRAY[_topic.partition_count]),
                        ARRAY(SELECT generate_series(0, _topic.partition_count - 1)),
                        _holder, take_as.max_records, take_as.max_bytes, coalesce(_lease_ms, p.lease_ms),
                        false, _timeout_ms, p) t
     WHERE t.partition IS NOT NULL
  LOOP
    IF _taken.is_redriven THEN
      RETURN QUERY
      SELECT _topic.name, r.partition, r.record_offset, r.key, r.payload,
             coalesce(record_timestamp(r.unix_ms), now()), r.event_type, r.metadata,
             other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata), _taken.delivery_count,
             format_receipt(_group_id, _topic.log_id, r.partition, r.record_offset, _holder)
        FROM redriven_records r
       WHERE r.log_id = _taken.log_id AND r.partition = _taken.partition AND r.group_id = _group_id
         AND r.record_offset >= lower(_taken.offsets) AND r.record_offset < upper(_taken.offsets)
         AND _taken.offsets @> r.record_offset
       ORDER BY r.record_offset;
      CONTINUE;
    END IF;
    RETURN QUERY
    SELECT _topic.name, _taken.partition, r.record_offset, r.key, r.payload,
           coalesce(record_timestamp(r.unix_ms), r.appended_at), r.event_type, r.metadata,
           CASE WHEN r.headers IS NOT NULL
                THEN other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) END,
           _taken.delivery_count, format_receipt(_group_id, _topic.log_id, _taken.partition, r.record_offset, _holder)
      FROM records_at(_taken.log_id, _taken.partition, _taken.offsets) r;
  END LOOP;
END
$$;

-- take: leases records from a work queue to the caller.
--
-- Arguments: "group"      the queue's name; an unknown group becomes a queue that starts at the earliest offset;
--            topic;
--            max_records  the maximum number of records;
--            lease        the time after which unacknowledged records are delivered again; NULL: the queue's lease,
--              30 seconds unless configure_queue() has changed it;
--            max_bytes    the approximate maximum size of keys and payloads; the first record is always returned.
-- Returns:   committed records, each with its delivery count and a receipt for acknowledge(), retry(), release(),
--            reject() and extend(); no rows if all records are acknowledged, leased or waiting for a retry.
-- Example:   SELECT "offset", payload, receipt FROM pgcursus.take('mailers', 'mails', 10);
-- Errors:    as consume(); also invalid_parameter_value if the group is not a queue. After the queue or its
--            offsets were deleted, reset_offset() or configure_queue() with the topic starts it again.
-- Tables:    queue_positions, queue_deliveries (written), group_definitions (written when the group is new),
--            partition_states, record_batches, transaction_states, transaction_partitions (read).
--
-- Use it for work that takes longer than a transaction should: take, commit, process, acknowledge. Until the caller
-- commits, other workers wait briefly for the partition and then skip it. For work done inside the transaction,
-- consume() is simpler and exactly-once.
--
-- Records that keep failing are delivered in smaller batches and finally alone, so a short result does not mean that
-- the queue is empty. After the queue's max_attempts, a record goes to the dead-letter topic TOPIC.dlq.
CREATE OR REPLACE FUNCTION pgcursus.take(
  "group" text, topic text, max_records int DEFAULT 1, lease interval DEFAULT NULL,
  max_bytes bigint DEFAULT 16777216)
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
  _timeout_ms CONSTANT int := 500;
  _topic      topic_definitions := worker_topic(take.topic);
  _holder     text := replace(gen_random_uuid()::text, '-', '');
  _partition  int := floor(random() * _topic.partition_count)::int;
  _lease_ms   bigint := CASE WHEN take.lease IS NOT NULL THEN lease_ms(take.lease) END;
  _group_id   bigint;
  _job        queued_record;
  _taken      record;
  _loss       text;
BEGIN
  IF coalesce(take.max_records, 0) < 1 OR coalesce(take.max_bytes, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'max_records must be positive and max_bytes must not be negative';
  END IF;
  PERFORM check_group_name(take."group");
  _group_id := lock_queue(take."group", ARRAY[_topic.name]);
  IF _group_id IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" is not a work queue', take."group"),
      HINT = 'It is a consumer group. Use consume(), or choose another group name.';
  END IF;
  _loss := lost_queue_position(take."group", ARRAY[_topic.log_id]);
  IF _loss IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _loss,
      HINT = 'Choose where it continues with reset_offset(), or call configure_queue() with the topic.';
  END IF;

  FOR _job IN
    SELECT *
      FROM take_from_batch(_group_id, take."group", _topic.name, _topic.log_id, _partition, _holder, take.max_records,
                           take.max_bytes, _lease_ms,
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
      FROM queue_policy(take."group") p,
           take_records(_group_id,
                        array_fill(_topic.log_id, ARRAY[_topic.partition_count]),
                        ARRAY(SELECT generate_series(0, _topic.partition_count - 1)),
                        _holder, take.max_records, take.max_bytes, coalesce(_lease_ms, p.lease_ms),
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

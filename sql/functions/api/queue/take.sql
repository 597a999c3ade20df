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
-- Errors:    as consume(); also invalid_parameter_value if the group is not a queue.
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
  _group_id   bigint;
  _taken      record;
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
  FOR _taken IN
    SELECT t.*
      FROM queue_policy(take."group") p,
           take_records(_group_id,
                        array_fill(_topic.log_id, ARRAY[_topic.partition_count]),
                        ARRAY(SELECT generate_series(0, _topic.partition_count - 1)),
                        _holder, take.max_records, take.max_bytes,
                        CASE WHEN take.lease IS NULL THEN p.lease_ms ELSE lease_ms(take.lease) END,
                        false, _timeout_ms, p) t
     WHERE t.partition IS NOT NULL
  LOOP
    IF _taken.is_redriven THEN
      RETURN QUERY
      SELECT _topic.name, r.partition, r.record_offset, r.key, r.payload,
             CASE WHEN r.unix_ms BETWEEN -62135596800000 AND 253402300799999 AND r.unix_ms <> -1  -- as in record_rows
                  THEN timestamptz 'epoch' + r.unix_ms / 1000 * interval '1 second' + r.unix_ms % 1000 * interval '1 millisecond'
                  ELSE now() END,
             r.event_type, r.metadata,
             other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata), _taken.delivery_count,
             concat_ws('-', _group_id, _topic.log_id, r.partition, r.record_offset, _holder)
        FROM redriven_records r
       WHERE r.log_id = _taken.log_id AND r.partition = _taken.partition AND r.group_id = _group_id
         AND r.record_offset >= lower(_taken.offsets) AND r.record_offset < upper(_taken.offsets)
         AND _taken.offsets @> r.record_offset
       ORDER BY r.record_offset;
      CONTINUE;
    END IF;
    RETURN QUERY
    SELECT _topic.name, r.partition, r."offset", r.key, r.payload, r."timestamp", r.event_type, r.metadata, r.headers,
           _taken.delivery_count,
           concat_ws('-', _group_id, _topic.log_id, r.partition, r."offset", _holder)
      FROM record_rows r
     WHERE r.log_id = _taken.log_id AND r.partition = _taken.partition AND r.base_offset < upper(_taken.offsets)
       AND r.base_offset >= (SELECT b.base_offset
                               FROM record_batches b
                              WHERE b.log_id = _taken.log_id AND b.partition = _taken.partition
                                AND b.base_offset <= lower(_taken.offsets)
                              ORDER BY b.base_offset DESC
                              LIMIT 1)
       AND _taken.offsets @> r."offset"
     ORDER BY r.base_offset, r."offset";
  END LOOP;
END
$$;

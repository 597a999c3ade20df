-- take_as: implements take() for the role that _ticket proves; see verified_caller().
--
-- Workers call it for every job, and starting a statement costs more than running it. A call therefore needs only one
-- more statement after the lookup, if a window is open (see open_window()) or if the queue is empty.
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
  _caller    CONSTANT sql_caller := verified_caller(_ticket);
  _topic     CONSTANT topic_definitions := worker_topic(_caller, take_as."group", take_as.topic);
  _lease_ms  CONSTANT bigint := CASE WHEN take_as.lease IS NOT NULL THEN lease_ms(take_as.lease) END;
  _now       CONSTANT timestamptz := clock_timestamp();
  _holder    CONSTANT text := replace(gen_random_uuid()::text, '-', '');
  _queue     record;
  _count     int := 0;
BEGIN
  IF coalesce(take_as.max_records, 0) < 1 OR coalesce(take_as.max_bytes, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'max_records must be positive and max_bytes must not be negative';
  END IF;
  SELECT g.group_id, w.partition, w.prefetched_from, w.next_expiry, pg_advisory_xact_lock_shared(group_lock_key(g.name)),
         (SELECT _now + coalesce(_lease_ms, p.lease_ms) * interval '1 millisecond'
            FROM queue_policy(g.name) p
           WHERE w.partition IS NOT NULL AND uses_windows(p)) AS until
    INTO _queue
    FROM group_definitions g
    LEFT JOIN LATERAL (SELECT q.partition, q.prefetched_from, q.next_expiry
                         FROM queue_positions q
                        WHERE q.log_id = _topic.log_id AND q.group_id = g.group_id AND q.window_until > _now
                        ORDER BY q.window_until DESC
                        LIMIT 1) w ON true
   WHERE g.name = take_as."group" AND g.registered AND g.selector = 'queue' AND _topic.name = ANY (g.topics);

  IF _queue.next_expiry BETWEEN _now AND _queue.until AND (take_as.max_bytes >= 1048576 OR take_as.max_records = 1) THEN
    RETURN QUERY
    UPDATE queue_deliveries d
       SET is_prefetched = false, delivery_count = 1, leased_until = _queue.until, holder = _holder,
           batch_size = take_as.max_records
     WHERE d.ctid = ANY (ARRAY(
             SELECT c.ctid
               FROM queue_deliveries c
              WHERE c.log_id = _topic.log_id AND c.partition = _queue.partition AND c.group_id = _queue.group_id
                AND c.is_prefetched AND c.order_key IS NULL
                AND c.first_offset >= (SELECT greatest(_queue.prefetched_from, p.earliest_offset)
                                         FROM partition_states p
                                        WHERE p.log_id = _topic.log_id AND p.partition = _queue.partition)
                AND NOT EXISTS (SELECT
                                  FROM queue_deliveries r
                                 WHERE r.log_id = _topic.log_id AND r.partition = _queue.partition AND r.group_id = _queue.group_id
                                   AND r.leased_until IS NULL AND NOT r.is_prefetched AND r.available_at <= _now)
              ORDER BY c.first_offset
              LIMIT take_as.max_records
                FOR UPDATE SKIP LOCKED))
    RETURNING _topic.name, d.partition, d.first_offset, d.key, d.payload, d.created_at, d.event_type, d.metadata, d.headers, 1,
              format_receipt(d.group_id, d.log_id, d.partition, d.first_offset, _holder), d.job_id;
    GET DIAGNOSTICS _count = ROW_COUNT;
    IF _count = take_as.max_records THEN
      RETURN;
    END IF;
  ELSIF _queue.group_id IS NOT NULL THEN
    PERFORM
       FROM generate_series(0, _topic.partition_count - 1) AS p (n), queue_work(_queue.group_id, _topic.log_id, p.n, _now) w
      WHERE w.has_redeliveries OR w.has_expiries OR w.has_new_jobs
         OR EXISTS (SELECT FROM lost_offsets l WHERE l.group_name = take_as."group" AND l.log_id = _topic.log_id)
      LIMIT 1;
    IF NOT FOUND THEN
      RETURN;
    END IF;
  END IF;
  RETURN QUERY SELECT * FROM take_jobs(_caller, take_as."group", _topic, _holder, take_as.max_records, _lease_ms,
                                       take_as.max_bytes, _count);
END
$$;

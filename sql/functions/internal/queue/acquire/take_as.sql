-- take_as: implements take() for the role that _ticket proves; see verified_caller().
--
-- Workers call it for every job, and starting a statement costs more than running it. The first statement looks up the queue.
-- The second leases jobs from a window, if one is open (see open_window()), or else finds the partitions that have work.
-- Only those reach take_without_window().
CREATE OR REPLACE FUNCTION pgcursus_internal.take_as(
  _ticket text, "group" text, topic text, max_records int, lease interval, max_bytes bigint, concurrent boolean)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _role       CONSTANT pg_catalog.name := sql_role();
  _lease_ms   CONSTANT bigint := CASE WHEN take_as.lease IS NOT NULL THEN lease_ms(take_as.lease) END;
  _now        pg_catalog.timestamptz;
  _until      pg_catalog.timestamptz;
  _holder     pg_catalog.text;
  _queue      pg_catalog.record;
  _count      int := 0;
  _has_waited boolean := false;
  _partitions pgcursus_internal.partition_work[];
  _loss       pg_catalog.text;
BEGIN
  IF (take_as.max_records >= 1 AND take_as.max_bytes >= 0) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'max_records must be positive and max_bytes must not be negative';
  END IF;
  LOOP
    _now := clock_timestamp();
    SELECT g.group_id, t.log_id, t.partition_count, p AS policy, w.*,
           pg_try_advisory_xact_lock_shared(group_lock_key(g.name)) AS is_locked,
           EXISTS (SELECT FROM open_to_all(t.name, t.auth_policy, true) s WHERE ticket_for(_role, s.signing_secret) = _ticket) AS is_open
      INTO _queue
      FROM group_definitions g
      JOIN topic_definitions t ON t.name = take_as.topic AND NOT t.is_packed
     CROSS JOIN queue_policy(take_as."group") p
      LEFT JOIN LATERAL (SELECT q.partition, q.prefetched_offsets, q.next_expiry, q.changes_horizon,
                                least(q.window_until, q.next_expiry, lower(q.backoff_ends)) > _now
                                  AND isempty(q.returned_offsets) AND q.moved_at <= clock_timestamp() AS has_window
                           FROM queue_positions q
                          WHERE q.log_id = t.log_id AND q.group_id = g.group_id AND q.window_until > _now - interval '1 second'
                          ORDER BY q.window_until DESC
                          LIMIT 1) w ON true
     WHERE g.name = take_as."group" AND g.registered AND g.selector = 'queue' AND take_as.topic = ANY (g.topics);
    IF _queue.is_locked IS NOT TRUE THEN  -- the queue is new, or is being changed
      PERFORM lock_worker_queue(verified_caller(_ticket), take_as."group", take_as.topic);
      CONTINUE;
    ELSIF NOT (_queue.is_open AND may_read_records(_role) AND current_setting('transaction_isolation') = 'read committed') THEN
      PERFORM worker_topic(verified_caller(_ticket), take_as."group", take_as.topic);
    END IF;
    EXIT WHEN _queue.partition IS NULL OR NOT (_queue.policy).uses_windows OR (take_as.max_bytes < 1048576 AND take_as.max_records > 1);

    _until := _now + coalesce(_lease_ms, (_queue.policy).lease_ms) * interval '1 millisecond';
    IF _queue.has_window AND _queue.next_expiry <= _until THEN
      _holder := new_holder();
      RETURN QUERY
      WITH leased AS (
        UPDATE queue_deliveries d
           SET is_prefetched = false, delivery_count = 1, leased_until = _until, holder = _holder, batch_size = take_as.max_records
         WHERE d.ctid = ANY (ARRAY(
                 SELECT c.ctid
                   FROM queue_deliveries c
                  WHERE c.log_id + 0 = _queue.log_id AND c.partition + 0 = _queue.partition
                    AND c.group_id + 0 = _queue.group_id
                    AND c.leased_until IS NULL AND NOT c.is_blocked AND c.is_prefetched AND c.available_at = '-infinity'
                    AND c.order_key IS NULL AND (c.headers ? 'pgcursus-undecoded-headers') IS NOT TRUE
                    AND c.first_offset + 0 >= (SELECT greatest(lower(_queue.prefetched_offsets), p.earliest_offset)
                                             FROM partition_states p
                                            WHERE p.log_id = _queue.log_id AND p.partition = _queue.partition)
                    AND c.first_offset + 0 < upper(_queue.prefetched_offsets)  -- a later window may have a later next_expiry
                    AND NOT EXISTS (SELECT  -- a redelivery comes first
                                      FROM recent_changes(_queue.group_id, _queue.log_id, _queue.partition, _queue.changes_horizon) r
                                     WHERE r.available_at <= _now)
                  ORDER BY c.first_offset + 0
                  LIMIT take_as.max_records
                    FOR UPDATE SKIP LOCKED))
        RETURNING take_as.topic, d.partition, d.first_offset, d.key, d.payload, d.created_at, d.event_type, d.metadata, d.headers,
                  1, format_receipt(d.group_id, d.log_id, d.partition, d.first_offset, _holder), d.job_id,
                  (_queue.policy).max_attempts
      )
      SELECT l.* FROM leased l ORDER BY l.first_offset;
      GET DIAGNOSTICS _count = ROW_COUNT;
      IF _count = take_as.max_records THEN
        RETURN;
      END IF;
    END IF;
    -- One worker opens the next window. The others wait for it, rather than all taking the general path.
    EXIT WHEN _count > 0 OR _has_waited;
    EXIT WHEN pg_try_advisory_xact_lock(consumer_lock_key(_queue.group_id, _queue.log_id, _queue.partition));
    EXIT WHEN NOT await_queue_lock(_queue.group_id, _queue.log_id, _queue.partition, 50);
    _has_waited := true;
  END LOOP;

  SELECT ARRAY(SELECT w
                 FROM generate_series(0, _queue.partition_count - 1) AS p (n),
                      queue_work(_queue.group_id, _queue.log_id, p.n, _queue.policy, _now) w
                WHERE w.reason IS NOT NULL),
         (SELECT lost_queue_position(l.group_name, ARRAY[l.log_id])
            FROM lost_offsets l
           WHERE l.group_name = take_as."group" AND l.log_id = _queue.log_id
           LIMIT 1)
    INTO _partitions, _loss
    FROM batch_storage_guard;
  IF _loss IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _loss,
      HINT = 'Choose where it continues with reset_offset(), or call configure_queue() with the topic.';
  ELSIF cardinality(_partitions) > 0 THEN
    RETURN QUERY SELECT * FROM take_without_window(
      _queue.group_id, take_as.topic, _partitions, coalesce(_holder, new_holder()), take_as.max_records, take_as.max_bytes,
      coalesce(_lease_ms, (_queue.policy).lease_ms), _queue.policy, take_as.concurrent IS TRUE, _count);
  END IF;
END
$$;

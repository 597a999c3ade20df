-- take(), and the windows that make it cheap while a queue has a backlog.
--
-- Problem
--   The general way to lease jobs (queue/acquire.sql) locks a partition, reads a batch from the log, inserts a row and stores the
--   position. For 500 records that is cheap. A worker that takes one job at a time pays all of it for each job, and the
--   workers of one partition wait for each other's lock.
--
--   A table with a row for every job needs only one UPDATE ... SKIP LOCKED. But it copies the whole backlog for each queue, and
--   monitoring has to read all of those rows.
--
-- Design
--   A window gives a row to only the next few hundred jobs. When the general way leaves a backlog, open_window() copies those
--   records into prefetched rows. For a short time, take_as() then leases them with that one UPDATE, without the partition's
--   lock. When the time or the rows are used up, one call takes the general way, which also serves the other partitions and
--   the redeliveries, and opens the next window.
--
--   A lease from a window does not write the position, so it cannot widen a bound (queue/bounds.sql). open_window() therefore
--   adds all of its jobs to leased_offsets in advance. Nor can the lease lower next_expiry, so a lease that would expire earlier
--   takes the general way. Such a lease may also be uncommitted while tighten_bounds() looks for the next expiry, so that
--   function runs again within a second while the window has jobs.
--
-- Invariants
--   * Every prefetched row without an order key is in leased_offsets as well as in prefetched_offsets.
--   * A window caches no setting and no right. Each call reads the policy, the access rules and the start of the log.
--   * Only the configs that queue_policy() lists allow windows. A queue with any other config takes the general way.
--   * To everything else, a prefetched row is an ordinary unsettled job.

-- take_as: implements take() for the role that _ticket proves; see verified_caller().
--
-- Workers call it for every job, and starting a statement costs more than running it. The first statement looks up the queue.
-- If it has a window (see open_window()), two more lease jobs from that. Otherwise, the second finds the partitions that have
-- work, and only those reach take_without_window(). An empty poll does not read the queue's policy.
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
  _window_wait_ms CONSTANT int := 50;  -- for the worker that is opening the next window, which takes about 10 ms
  _now        pg_catalog.timestamptz;
  _recently   pg_catalog.timestamptz;
  _until      pg_catalog.timestamptz;
  _leased_at  pg_catalog.timestamptz;
  _holder     pg_catalog.text;
  _queue      pg_catalog.record;
  _window     pg_catalog.record;
  _policy     pgcursus_internal.queue_settings;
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
    _recently := _now - interval '1 second';  -- a window that has just ended is followed by another
    SELECT g.group_id, t.log_id, t.partition_count, pg_try_advisory_xact_lock_shared(group_lock_key(take_as."group")) AS is_locked,
           (SELECT s.signing_secret FROM open_to_all(t.name, t.auth_policy, true) s) AS secret,
           EXISTS (SELECT FROM queue_positions q
                    WHERE q.log_id = t.log_id AND q.group_id = g.group_id AND q.window_until > _recently) AS had_window
      INTO _queue
      FROM (SELECT g.group_id FROM group_definitions g
             WHERE g.name = take_as."group" AND g.registered AND g.selector = 'queue' AND take_as.topic = ANY (g.topics)
            OFFSET 0) g,  -- a join would describe all columns of its tables
           (SELECT t.log_id, t.name, t.partition_count, t.auth_policy FROM topic_definitions t
             WHERE t.name = take_as.topic AND NOT t.is_packed
            OFFSET 0) t;
    IF _queue.is_locked IS NOT TRUE THEN  -- the queue is new, or is being changed
      PERFORM lock_worker_queue(verified_caller(_ticket), take_as."group", take_as.topic);
      CONTINUE;
    ELSIF (ticket_for(_role, _queue.secret) = _ticket AND may_read_records(_role)
           AND current_setting('transaction_isolation') = 'read committed') IS NOT TRUE THEN
      PERFORM worker_topic(verified_caller(_ticket), take_as."group", take_as.topic);
    END IF;
    EXIT WHEN NOT _queue.had_window OR (take_as.max_bytes < window_bytes() AND take_as.max_records > 1);

    SELECT p AS policy, q.partition, q.prefetched_offsets, q.next_expiry, q.changes_horizon,
           least(q.window_until, q.next_expiry, lower(q.backoff_ends)) > _now
             AND isempty(q.returned_offsets) AND q.moved_at <= clock_timestamp() AS is_open
      INTO _window
      FROM queue_policy(take_as."group") p,
           (SELECT q.* FROM queue_positions q
             WHERE q.log_id = _queue.log_id AND q.group_id = _queue.group_id AND q.window_until > _recently
             ORDER BY q.window_until DESC
             LIMIT 1) q;
    _policy := _window.policy;
    EXIT WHEN _policy.uses_windows IS NOT TRUE;

    _until := _now + coalesce(_lease_ms, _policy.lease_ms) * interval '1 millisecond';
    IF _window.is_open AND _window.next_expiry <= _until THEN  -- a lease from a window cannot lower next_expiry
      _holder := new_holder();
      _leased_at := lease_start(_policy.history_ms);
      RETURN QUERY
      WITH leased AS (
        UPDATE queue_deliveries d
           SET is_prefetched = false, delivery_count = 1, leased_until = _until, holder = _holder, batch_size = take_as.max_records,
               leased_at = _leased_at
         WHERE d.ctid = ANY (ARRAY(
                 SELECT c.ctid
                   FROM queue_deliveries c
                  -- "+ 0" selects queue_deliveries_available. The primary key would pass all settled jobs.
                  WHERE c.log_id + 0 = _queue.log_id AND c.partition + 0 = _window.partition
                    AND c.group_id + 0 = _queue.group_id
                    AND c.leased_until IS NULL AND NOT c.is_blocked AND c.is_prefetched AND c.available_at = '-infinity'
                    AND c.order_key IS NULL AND (c.headers ? 'pgcursus-undecoded-headers') IS NOT TRUE
                    AND c.first_offset + 0 >= (SELECT greatest(lower(_window.prefetched_offsets), p.earliest_offset)
                                             FROM partition_states p
                                            WHERE p.log_id = _queue.log_id AND p.partition = _window.partition)
                    AND c.first_offset + 0 < upper(_window.prefetched_offsets)  -- a later window may have a later next_expiry
                    AND NOT EXISTS (SELECT  -- a redelivery comes first
                                      FROM recent_changes(_queue.group_id, _queue.log_id, _window.partition, _window.changes_horizon) r
                                     WHERE r.available_at <= _now)
                  ORDER BY c.first_offset + 0
                  LIMIT take_as.max_records
                    FOR UPDATE SKIP LOCKED))
        RETURNING take_as.topic, d.partition, d.first_offset, d.key, d.payload, d.created_at, d.event_type, d.metadata, d.headers,
                  1, format_receipt(d.group_id, d.log_id, d.partition, d.first_offset, _holder), d.job_id,
                  _policy.max_attempts
      )
      SELECT l.* FROM leased l ORDER BY l.first_offset;
      GET DIAGNOSTICS _count = ROW_COUNT;
      IF _count = take_as.max_records THEN
        RETURN;
      END IF;
    END IF;
    -- One worker opens the next window. The others wait for it, rather than all taking the general path.
    EXIT WHEN _count > 0 OR _has_waited;
    EXIT WHEN pg_try_advisory_xact_lock(consumer_lock_key(_queue.group_id, _queue.log_id, _window.partition));
    EXIT WHEN NOT await_queue_lock(_queue.group_id, _queue.log_id, _window.partition, _window_wait_ms);
    _has_waited := true;
  END LOOP;

  WITH guard AS (SELECT FROM batch_storage_guard)  -- only locks it; its check is for other isolation levels
  SELECT ARRAY(SELECT w
                 FROM queue_work(_queue.group_id, array_fill(_queue.log_id, ARRAY[_queue.partition_count]),
                                 partition_numbers(_queue.partition_count), _policy, _now) w
                WHERE w.reason IS NOT NULL),
         (SELECT lost_queue_position(l.group_name, ARRAY[l.log_id])
            FROM lost_offsets l
           WHERE l.group_name = take_as."group" AND l.log_id = _queue.log_id
           LIMIT 1)
    INTO _partitions, _loss;
  IF _loss IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _loss,
      HINT = 'To run the jobs published since then, call configure_queue() with the topic, or run setup for a Python queue. '
             'To run earlier jobs too, including completed ones, call reset_offset().';
  ELSIF cardinality(_partitions) > 0 THEN
    IF _policy.max_attempts IS NULL THEN
      SELECT p.* INTO _policy FROM queue_policy(take_as."group") p;
    END IF;
    RETURN QUERY SELECT * FROM take_without_window(
      _queue.group_id, take_as.topic, _partitions, coalesce(_holder, new_holder()), take_as.max_records, take_as.max_bytes,
      coalesce(_lease_ms, _policy.lease_ms), _policy, take_as.concurrent IS TRUE, _count);
  END IF;
END
$$;

-- open_window: lets take() lease a partition's prefetched jobs directly for a short time, prefetching them if necessary.
--
-- Arguments: _position  the queue's position, after a delivery; _end  as in partition_work; _batch_size  the jobs per call.
-- Returns:   the new position, which the caller must store.
-- Tables:    as claim_next_jobs() and prefetch_jobs().
--
-- While a window is open, workers look at no other partition, so its length is the longest delay that it adds to the
-- redeliveries there. It does not open while redeliveries are due, or for so few jobs that it would not pay.
CREATE OR REPLACE FUNCTION pgcursus_internal.open_window(_position pgcursus_internal.queue_positions, _end bigint, _batch_size int)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _length    CONSTANT interval := interval '200 ms';
  _min_count CONSTANT int := greatest(32, 2 * _batch_size);     -- copying fewer costs more than it saves
  _max_count CONSTANT int := least(256 * _batch_size, 1000);  -- about as many as one worker takes in that time
  _seen      record;
BEGIN
  IF isempty(_position.prefetched_offsets) AND _end - _position.next_offset < _min_count THEN
    RETURN _position;
  ELSIF NOT isempty(_position.returned_offsets) OR lower(_position.backoff_ends) <= clock_timestamp() THEN
    RETURN _position;
  ELSIF isempty(_position.prefetched_offsets) THEN
    _seen := claim_next_jobs(_position.group_id, _position.log_id, _position.partition, _position.next_offset, _end,
                             _max_count, window_bytes());
    IF count_offsets(_seen.offsets) < _min_count THEN
      RETURN _position;
    END IF;
    _position := prefetch_jobs(_position, _seen.offsets, _seen.next_offset);
    _position := with_leases(_position, _seen.offsets, _position.next_expiry);  -- no lease from the window ends earlier
  END IF;
  _position.window_until := clock_timestamp() + _length;
  RETURN _position;
END
$$;

-- without_record_copy: returns a row of queue_deliveries without the copy that prefetch_jobs() made of its record.
CREATE OR REPLACE FUNCTION pgcursus_internal.without_record_copy(_row pgcursus_internal.queue_deliveries)
RETURNS pgcursus_internal.queue_deliveries
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  _row.job_id := NULL;
  _row.key := NULL;
  _row.payload := NULL;
  _row.event_type := NULL;
  _row.metadata := NULL;
  _row.headers := NULL;
  RETURN _row;
END
$$;

-- is_worker_holder: whether a lease's holder is from new_holder() or broker/queue/queue_worker.c, and not the ID of a member.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_worker_holder(_holder text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN _holder COLLATE "C" ~ '^[0-9a-f]{32}$';

-- format_receipt: returns the receipt for one record of a delivery; receipt_batches() parses it.
CREATE OR REPLACE FUNCTION pgcursus_internal.format_receipt(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint, _holder text)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT concat_ws('-', _group_id, _log_id, _partition, _offset, _holder)
$$;

-- lease_ms: validates a lease duration and converts it to milliseconds.
--
-- Errors:    invalid_parameter_value unless it is between 1 millisecond and 365 days.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_ms(_lease interval)
RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _ms numeric := extract(epoch FROM _lease) * 1000;
BEGIN
  IF _ms BETWEEN 1 AND 31536000000 THEN
    RETURN _ms::bigint;
  END IF;
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = 'lease must be between 1 millisecond and 365 days';
END
$$;

-- prefetch_jobs (private): gives each of some new jobs a row of queue_deliveries with a copy of its record, without delivering it.
--
-- Arguments: _position  the queue's position, before the jobs; _offsets, _next_offset  from next_jobs().
-- Returns:   the new position, which the caller stores.
-- Tables:    queue_deliveries (written), and as logged_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.prefetch_jobs(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _next_offset bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO queue_deliveries (
    log_id, partition, group_id, first_offset, delivery_count, offsets, is_prefetched, byte_count, job_id, created_at,
    key, payload, event_type, metadata, headers)
  SELECT _position.log_id, _position.partition, _position.group_id, j.record_offset, 0,
         int8multirange(int8range(j.record_offset, j.record_offset + 1)), true, j.byte_count, j.id, j.created_at,
         j.key, j.payload, j.event_type, j.metadata, j.headers
    FROM logged_jobs(_position.log_id, _position.partition, _offsets) j;
  _position.prefetched_offsets := _position.prefetched_offsets + multirange(range_merge(_offsets));
  _position.next_offset := _next_offset;
  RETURN _position;
END
$$;

-- lock_worker_queue (private): lock_queue() for take(), with its errors.
--
-- Errors:    as worker_topic(), fail_packed_queue() and lock_queue(); invalid_parameter_value if the group is not a queue.
-- Tables:    as worker_topic() and lock_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_worker_queue(_caller pgcursus_internal.sql_caller, _group text, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _topic CONSTANT topic_definitions := worker_topic(_caller, _group, _name);
BEGIN
  IF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  ELSIF lock_queue(_group, ARRAY[_topic.name], _caller) IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" is not a work queue', _group),
      HINT = 'It is a consumer group. Use consume(), or choose another group name.';
  END IF;
END
$$;

-- window_bytes (private): the most that a window copies. A take() that may return less cannot lease several jobs from one.
CREATE OR REPLACE FUNCTION pgcursus_internal.window_bytes()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 1048576;

-- new_holder (private): returns the secret that identifies one delivery to an SQL worker, as part of its receipts.
CREATE OR REPLACE FUNCTION pgcursus_internal.new_holder()
RETURNS text
LANGUAGE sql VOLATILE
AS $$
  SELECT encode(uuid_send(gen_random_uuid()), 'hex')
$$;

-- take_without_window (private): the general case of take(), which also opens a window for the following calls if there is a backlog.
--
-- Arguments: _topic  its name; _is_concurrent  as in take(); _taken  the jobs that the call has from a window, which count
--            against _max_count; the others as in acquire_across_partitions().
-- Errors:    as acquire_across_partitions().
-- Tables:    as acquire_across_partitions() and queued_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.take_without_window(
  _group_id bigint, _topic text, _partitions pgcursus_internal.partition_work[], _holder text, _max_count int, _max_bytes bigint,
  _lease_ms bigint, _policy pgcursus_internal.queue_settings, _is_concurrent boolean, _taken int)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_window_batch CONSTANT int := 64;  -- larger deliveries are cheaper as one row
  _lock_wait_ms     CONSTANT int := 500;  -- for a partition that another worker has locked, if no other has jobs
  _run              record;
  _count            bigint;
BEGIN
  _policy.is_concurrent := _is_concurrent;
  _policy.has_row_per_job := _is_concurrent OR _max_count <= _max_window_batch;
  _policy.window_batch := CASE WHEN _policy.uses_windows AND _max_count <= _max_window_batch THEN _max_count END;
  FOR _run IN
    SELECT t.*
      FROM acquire_across_partitions(_group_id, _partitions, _holder, _max_count - _taken,
                                     _max_bytes - CASE WHEN _taken > 0 THEN window_bytes() ELSE 0 END, _lease_ms, false,
                                     CASE WHEN _taken > 0 THEN 0 ELSE _lock_wait_ms END, _policy, _taken) t
     WHERE t.partition IS NOT NULL
  LOOP
    RETURN QUERY
    SELECT _topic, _run.partition, j.record_offset, j.key, j.payload, j.created_at, j.event_type, j.metadata, j.headers,
           _run.delivery_count, format_receipt(_group_id, _run.log_id, _run.partition, j.record_offset, _holder), j.id,
           _policy.max_attempts
      FROM queued_jobs(_group_id, _run.log_id, _run.partition, _run.offsets, _run.has_copy) j
     WHERE (j.headers ? 'pgcursus-undecoded-headers') IS NOT TRUE;
    GET DIAGNOSTICS _count = ROW_COUNT;
    IF _count < count_offsets(_run.offsets) THEN
      PERFORM acknowledge_records(_group_id, _run.log_id, _run.partition, _holder, ARRAY[j.record_offset], ARRAY[j.record_offset],
                                  '{reject}', NULL, 'the job has too many headers to be decoded')
         FROM queued_jobs(_group_id, _run.log_id, _run.partition, _run.offsets, _run.has_copy) j
        WHERE j.headers ? 'pgcursus-undecoded-headers';
    END IF;
  END LOOP;
END
$$;

-- Leasing jobs: the general way, for SQL workers, REST clients and share consumers.
--
-- Problem
--   Many workers poll the same partitions. Each job must go to one of them at a time, jobs that have failed must come before new
--   ones, and most polls find nothing. Locking every partition to find that out would make idle workers block busy ones.
--
-- Design
--   queue_work() tells without a lock whether a partition may have work. acquire_across_partitions() orders the partitions that
--   do, and tries their locks. acquire_records() serves one partition. It reads the position once, passes it through these
--   steps, and stores it once:
--
--     refresh_position()       expired leases, notes of other transactions, deleted records, a change of the limit per key
--     widen_round()            in a keyed queue with many unread jobs
--     lease_returned_jobs()    released, expired and redriven jobs, and those whose backoff has ended
--     lease_prefetched_jobs()  jobs that have a row, but have never been delivered
--     claim_next_jobs()        new jobs from the log (queue/job_records.sql)
--     start_round()            instead, in a keyed queue; then the leases are tried again (queue/key_rounds.sql)
--     open_window()            the backlog that remains (queue/windows.sql)
--
--   A row of queue_deliveries has the jobs that one worker acquired together, so a share consumer's 500 records cost one row.
--   The jobs of a small or concurrent take() get a row each (delivery_rows()), because they are acknowledged in separate
--   transactions.
--
-- Invariants
--   * A job below the position's next_offset is unsettled exactly if it has a row in queue_deliveries, or is in `skipped`.
--   * next_offset advances in the transaction that inserts the rows of the jobs that it passes.
--   * queue_work() may report work where there is none, but never the opposite.
--   * A job is dead-lettered after an expired lease only if its last attempt contained no other job (redelivery_limit()).

-- queue_worker_acquire: leases records to a broker's client that is not a group member, as take() does for SQL.
--
-- Arguments: as in share_member_acquire(); _holder is random, and becomes part of the receipts;
--            _lease_ms  0: the queue's lease.
-- Returns:   as share_member_acquire(), with the group ID for the receipts.
-- Errors:    PC001 not_a_queue {group}, position_lost {reason}; and as lock_queue() and acquire_across_partitions().
-- Tables:    topic_definitions, group_configs (read), and as lock_queue() and acquire_across_partitions().
--
-- The commit is asynchronous. If a crash loses the lease, the records are redelivered and the acknowledgement fails.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_worker_acquire(
  _group text, _holder text, _log_ids bigint[], _partitions int[], _max_count int, _max_bytes bigint, _from_end boolean,
  _timeout_ms int, _lease_ms bigint)
RETURNS TABLE (
  log_id bigint, partition int, first_offset bigint, last_offset bigint, delivery_count int, has_copy boolean,
  wait_ms bigint, lease_ms bigint, group_id bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _topics   CONSTANT pg_catalog.text[] := ARRAY(SELECT t.name FROM topic_definitions t WHERE t.log_id = ANY (_log_ids));
  _group_id bigint;
  _loss     pg_catalog.text;
BEGIN
  IF _topics = '{}' THEN  -- deleted or truncated during the wait
    SELECT p.lease_ms INTO lease_ms FROM queue_policy(_group) p;
    RETURN NEXT;
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM check_standbys();
  _group_id := lock_queue(_group, _topics);
  IF _group_id IS NULL THEN
    PERFORM raise_error('not_a_queue', jsonb_build_object('group', _group));
  END IF;
  _loss := lost_queue_position(_group, _log_ids);
  IF _loss IS NOT NULL THEN
    PERFORM raise_error('position_lost', jsonb_build_object('reason', _loss));
  END IF;
  RETURN QUERY
  SELECT t.log_id, t.partition, lower(r.r), upper(r.r) - 1, t.delivery_count, t.has_copy, t.wait_ms, p.lease_ms,
         _group_id
    FROM queue_policy(_group) p
   CROSS JOIN LATERAL acquire_across_partitions(
           _group_id, work_in_partitions(_group_id, _log_ids, _partitions, p), _holder, _max_count, _max_bytes,
           coalesce(nullif(_lease_ms, 0), p.lease_ms), _from_end, _timeout_ms, p) t
    LEFT JOIN LATERAL unnest(t.offsets) AS r (r) ON true;
END
$$;

-- acquire_across_partitions: leases records from several partitions to a worker.
--
-- Arguments: _partitions  from queue_work(), in a statement after lock_queue();
--            _timeout_ms  how long to wait for a locked partition if no other has records;
--            _lease_ms    the duration of the lease; the remaining arguments are as in acquire_records().
-- Returns:   the rows of acquire_records() with their partition. Without records, one row with only wait_ms: the time until a
--            lease or backoff ends or a lock may be free; NULL if only an append or a notification can announce records.
-- Errors:    as acquire_records().
-- Tables:    as acquire_records().
--
-- A caller whose commit does not wait for the standbys, although acknowledgements do, first calls check_standbys().
--
-- The caller holds lock_queue(), which also keeps the topics' logs from being replaced. Partitions with
-- redeliveries come first, and otherwise the order is random, to reduce contention. The first call sets the queue's
-- position in all of them, even if it needs no more records: a worker with another _from_end could otherwise skip the
-- backlog of the remaining ones.
--
-- Each partition that it visits takes up to two entries of PostgreSQL's lock table, so a call stops after 64. If they had no
-- job, it continues with those that certainly have one, because a caller may take an empty result for an empty queue.
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_across_partitions(
  _group_id bigint, _partitions pgcursus_internal.partition_work[], _holder text, _max_count bigint, _max_bytes bigint,
  _lease_ms bigint, _from_end boolean, _timeout_ms int, _policy pgcursus_internal.queue_settings, _taken bigint DEFAULT 0)
RETURNS TABLE (log_id bigint, partition int, offsets int8multirange, delivery_count int, has_copy boolean, wait_ms bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#variable_conflict use_column
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _until   CONSTANT timestamptz := _now + _lease_ms * interval '1 millisecond';
  _work    partition_work;
  _busy    partition_work;  -- one that another worker has locked
  _bytes   bigint;
  _room    bigint;
  _last    int8multirange;  -- the offsets and delivery count of the last result row
  _attempt int;
  _visits  int := 64;       -- the partitions that it may still visit
  _next    timestamptz := timestamptz 'infinity';
BEGIN
  -- No acknowledgement can succeed, so a delivery would only use up an attempt.
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    wait_ms := 200;
    RETURN NEXT;
    RETURN;
  END IF;

  _max_bytes := least(greatest(_max_bytes, 1), 1099511627776);  -- prevents overflow
  IF _policy.is_paused THEN
    _max_count := 0;
  ELSIF _policy.max_running IS NOT NULL AND _max_count > 0 THEN  -- it calls this function again, for the free slots
    RETURN QUERY SELECT * FROM acquire_within_limit(
      _group_id, _partitions, _holder, _max_count, _max_bytes, _lease_ms, _from_end, _timeout_ms, _policy);
    RETURN;
  END IF;
  IF cardinality(_partitions) > 1 THEN
    _partitions := ARRAY(SELECT w FROM unnest(_partitions) w
                          ORDER BY CASE WHEN w.reason IN ('redeliveries', 'expiries') THEN w.reason END, random());
    IF (_partitions[2]).reason = 'redeliveries' THEN  -- a window in the first partition would delay them
      _policy.window_batch := NULL;
    END IF;
  END IF;

  FOR _round IN 1 .. 2 LOOP
    FOREACH _work IN ARRAY _partitions LOOP
      CONTINUE WHEN (_max_count <= 0 OR _max_bytes <= 0) AND _work.reason IS DISTINCT FROM 'start';
      IF _work.reason IS NULL THEN
        _next := least(_next, _work.next_at);
        CONTINUE;
      ELSIF _visits <= 0 AND _work.reason NOT IN ('start', 'redeliveries') THEN
        -- In the outer condition, the subquery would start an executor for every partition.
        IF NOT EXISTS (SELECT FROM queue_position(_group_id, _work.log_id, _work.partition) q
                        WHERE q.next_offset < _work.end_offset OR NOT isempty(q.prefetched_offsets)) THEN
          _next := least(_next, _now + interval '200 ms');  -- its leases may have expired
          CONTINUE;
        END IF;
      END IF;
      IF NOT lock_queue_partition(_group_id, _work.log_id, _work.partition, 0, _work.reason = 'start') THEN
        IF _busy.reason IS NULL OR _busy.reason = 'one_job' THEN
          _busy := _work;
        END IF;
        CONTINUE;
      END IF;
      FOR offsets, delivery_count, has_copy, _bytes, _room IN
        SELECT h.* FROM acquire_records(_group_id, _work, _holder, _max_count, _max_bytes, _until, _from_end, _policy, _taken) h
      LOOP
        log_id := _work.log_id;
        partition := _work.partition;
        _taken := _taken + count_offsets(offsets);
        _max_count := _room;
        _max_bytes := _max_bytes - _bytes;
        _last := offsets;
        _attempt := delivery_count;
        RETURN NEXT;
      END LOOP;
      IF _taken = 0 AND _max_count > 0 THEN
        _next := least(_next, next_poll_time(_group_id, _work, _policy));
      END IF;
      _visits := _visits - 1;
      IF _visits <= 0 AND _taken > 0 THEN
        _max_count := 0;
      END IF;
    END LOOP;
    -- The worker that has locked a partition with only one job is taking that job.
    EXIT WHEN _taken > 0 OR _round = 2 OR _busy.reason IS NULL OR _busy.reason = 'one_job';
    EXIT WHEN NOT lock_queue_partition(_group_id, _busy.log_id, _busy.partition, _timeout_ms, _busy.reason = 'start');
    _partitions := work_in_partitions(_group_id, ARRAY[_busy.log_id], ARRAY[_busy.partition], _policy);
  END LOOP;

  IF _taken = 1 AND _attempt >= _policy.max_attempts AND NOT _policy.is_concurrent THEN
    UPDATE queue_deliveries d SET is_isolated = true
     WHERE d.log_id = acquire_across_partitions.log_id AND d.partition = acquire_across_partitions.partition
       AND d.group_id = _group_id AND d.first_offset = lower(_last);
  END IF;
  IF _taken > 0 THEN
    RETURN;
  END IF;
  wait_ms := CASE WHEN _busy.log_id IS NOT NULL THEN 10::bigint
                  WHEN _next < 'infinity'
                  THEN greatest(ceil(extract(epoch FROM _next - clock_timestamp()) * 1000), 0)::bigint + 1
             END;
  RETURN NEXT;
END
$$;

-- queue_work: tells what a queue may have to do in some partitions, without locking them.
--
-- Arguments: _log_ids, _partitions  as in partition_tails();
--            _policy  from queue_policy(). If it is NULL, the function reads it in the few cases in which it matters.
-- Returns:   one row for each partition that exists. reason is the first of these that applies:
--              start         the queue has no position;
--              redeliveries  a returned job may be available;
--              expiries      a lease may have expired, or the clock was set back;
--              changes       there are other rows in queue_changes;
--              jobs          there are prefetched or new jobs, or the position needs other work;
--              one_job       there is only one new job.
-- Tables:    as partition_tails() and position_work().
--
-- Every poll runs this query, and pays for starting each of its nodes, even one that reads nothing. It therefore leaves the
-- rare cases to functions. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_work(
  _group_id bigint, _log_ids bigint[], _partitions int[], _policy pgcursus_internal.queue_settings, _now timestamptz)
RETURNS SETOF pgcursus_internal.partition_work
LANGUAGE sql STABLE
AS $$
  SELECT t.log_id, t.partition, CASE WHEN w.has_position THEN w.reason ELSE 'start' END, w.next_at, t.earliest_offset, t.end_offset
    FROM (SELECT e.log_id, e.partition, e.earliest_offset,
                 CASE WHEN current_setting('synchronous_standby_names') = '' THEN e.end_offset
                      ELSE pgcursus_internal.queue_limit(_group_id, _policy, e.high_watermark, e.committed_limit) END AS end_offset
            FROM pgcursus_internal.partition_tails(_log_ids, _partitions) e
          OFFSET 0) t
    LEFT JOIN LATERAL pgcursus_internal.position_work(_group_id, t.log_id, t.partition, t.end_offset, _policy, _now) w ON true
  OFFSET 0  -- computes each column once
$$;

-- queues_with_work_as: implements queues_with_work() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.queues_with_work_as(_ticket text, groups text[], topics text[])
RETURNS TABLE ("group" text, topic text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller   CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _now      CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _may_read CONSTANT boolean := (SELECT bool_and(may_read_records(r)) FROM unnest(_caller.roles) r);
  _all      pg_catalog.record;  -- one element for each partition, and for each unknown topic
BEGIN
  IF cardinality(groups) IS DISTINCT FROM cardinality(topics) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('groups has %s elements, but topics has %s', coalesce(cardinality(groups), 0), coalesce(cardinality(topics), 0));
  END IF;
  SELECT array_agg(w.ordinal) AS ordinals, array_agg(g.group_id) AS group_ids, array_agg(t.log_id) AS log_ids, array_agg(p.n) AS partitions,
         array_agg(t.is_allowed AND g.is_allowed) AS are_allowed
    INTO _all
    FROM unnest(groups, topics) WITH ORDINALITY AS w (group_name, topic_name, ordinal)
    LEFT JOIN LATERAL (
         SELECT g.group_id, NOT _caller.may_have_acls OR find_denial(_caller, 'consume', 'group', g.name) IS NULL AS is_allowed
           FROM group_definitions g
          WHERE g.name = w.group_name AND g.registered AND _may_read
         OFFSET 0) g ON true
    LEFT JOIN LATERAL (
         SELECT t.log_id, t.partition_count,
                NOT _caller.may_have_acls AND is_unrestricted(t.name, t.auth_policy)  -- saves a call in the usual case
                  OR find_denial(_caller, 'consume', 'topic', t.name, t) IS NULL AS is_allowed
           FROM topic_definitions t
          WHERE t.name = w.topic_name
         OFFSET 0) t ON true
    LEFT JOIN LATERAL generate_series(0, t.partition_count - 1) AS p (n) ON true;
  RETURN QUERY
  WITH guard AS (SELECT FROM batch_storage_guard)
  SELECT groups[p.ordinal], topics[p.ordinal]
    FROM ROWS FROM (unnest(_all.ordinals), unnest(_all.group_ids), unnest(_all.are_allowed), partition_ends(_all.log_ids, _all.partitions))
           AS p (ordinal, group_id, is_allowed, log_id, partition, end_offset)
   WHERE (SELECT p.is_allowed AND w.reason IS NULL
            FROM position_work(p.group_id, p.log_id, p.partition, p.end_offset, NULL, _now) w) IS NOT TRUE
   GROUP BY p.ordinal
   ORDER BY p.ordinal;
END
$$;

-- work_in_partitions: returns queue_work() for a list of partitions, without those that no longer belong to a topic.
--
-- Arguments: _log_ids, _partitions  parallel arrays; _policy  from queue_policy().
-- Tables:    topic_definitions (read), and as queue_work().
CREATE OR REPLACE FUNCTION pgcursus_internal.work_in_partitions(
  _group_id bigint, _log_ids bigint[], _partitions int[], _policy pgcursus_internal.queue_settings)
RETURNS pgcursus_internal.partition_work[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN ARRAY(SELECT w
                 FROM queue_work(_group_id, _log_ids, _partitions, _policy, _now) w
                WHERE w.partition < (SELECT t.partition_count FROM topic_definitions t WHERE t.log_id = w.log_id));
END
$$;

-- acquire_records (private): leases records of one partition to a worker: returned ones first, then prefetched and new ones.
--
-- Arguments: _work      from queue_work(); _holder  the worker;
--            _max_count, _max_bytes  as in visible_offsets();
--            _until     the end of the lease;
--            _from_end  on the queue's first use of the partition, start at the log end instead of the log start, unless
--              the policy says otherwise;
--            _policy    from queue_policy(); _taken  the number of records that the delivery has from other partitions.
-- Returns:   one row per set of offsets, with its delivery count, including this delivery, and approximate size;
--            has_copy  the records are in job_copies; room  how many more the delivery may contain.
-- Errors:    as dead_letter_records().
-- Tables:    queue_positions, queue_deliveries (written), and as the functions that it calls.
--
-- It reads the position once, passes it to each step, and stores it once. The caller holds lock_queue() and
-- lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_records(
  _group_id bigint, _work pgcursus_internal.partition_work, _holder text, _max_count bigint, _max_bytes bigint,
  _until timestamptz, _from_end boolean, _policy pgcursus_internal.queue_settings, _taken bigint)
RETURNS TABLE (offsets int8multirange, delivery_count int, has_copy boolean, byte_count bigint, room bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _spare_rounds   CONSTANT int := 10;    -- that a keyed queue may spend on blocked jobs; about a fifth of a second
  _leased_at      CONSTANT timestamptz := lease_start(_policy.history_ms);
  _old            queue_positions;
  _new            queue_positions;
  _seen           record;
  _has_prefetched boolean;               -- some of them may be available
  _has_new        boolean := true;       -- likewise in the log
  _rounds         int := 0;
  _read_to        bigint;
  _withheld       bigint := 0::bigint;   -- the part of _max_count that exceeds the limit on leased records
BEGIN
  SELECT q.* INTO _old FROM queue_position(_group_id, _work.log_id, _work.partition) q;
  _new := CASE WHEN FOUND THEN _old ELSE start_queue_partition(_group_id, _work.log_id, _work.partition, _from_end, _policy, _max_count) END;
  IF _new.version IS NULL THEN
    RETURN;
  END IF;
  _new := refresh_position(_new, _work, _policy);
  IF _new.key_limit IS NOT NULL AND NOT _new.is_keyed THEN
    _max_count := 0;
  ELSIF _policy.max_leased IS NOT NULL THEN
    SELECT least(_max_count, greatest(_max_count - _policy.max_leased + coalesce(sum(count_offsets(d.offsets)), 0), 0))::bigint
      INTO _withheld
      FROM deliveries_in(_new, _new.leased_offsets) d
     WHERE d.leased_until IS NOT NULL;
    _max_count := _max_count - _withheld;
  END IF;

  IF _new.is_keyed AND _max_count > 0 THEN
    _new := widen_round(_new, _work.end_offset, _max_count);
  END IF;
  WHILE _max_count > 0 LOOP  -- once, unless the queue is keyed
    IF NOT isempty(_new.returned_offsets) OR lower(_new.backoff_ends) <= clock_timestamp() THEN
      FOR offsets, delivery_count, has_copy, byte_count, room IN
        SELECT a.* FROM lease_returned_jobs(_new, _holder, _max_count, _max_bytes, _until, _policy, _taken) a
      LOOP
        _max_count := room;
        IF redelivery_limit(delivery_count - 1, 1, _policy) IS NOT NULL THEN
          _withheld := 0;  -- the whole delivery is limited
        END IF;
        room := room + _withheld;
        _max_bytes := _max_bytes - byte_count;
        _taken := _taken + count_offsets(offsets);
        _new := with_leases(_new, offsets, _until);
        RETURN NEXT;
      END LOOP;
      IF NOT isempty(_new.returned_offsets) THEN
        _new.returned_offsets := trim_available(_new, _new.returned_offsets, _is_prefetched => false);
      END IF;
      IF lower(_new.backoff_ends) <= clock_timestamp() THEN
        _new.backoff_ends := trim_backoff_ends(_new);
      END IF;
      IF _new.is_keyed THEN  -- for the jobs that were dead-lettered or dropped
        _new := apply_queue_changes(_new);
      END IF;
    END IF;

    delivery_count := 1;
    has_copy := false;
    _has_prefetched := true;
    WHILE _max_count > 0 AND _max_bytes > 0 LOOP  -- prefetched jobs, and then new ones
      IF _has_prefetched AND NOT isempty(_new.prefetched_offsets) THEN
        _seen := lease_prefetched_jobs(_new, _work.earliest_offset, _holder, _max_count, _max_bytes, _until, _leased_at);
        _new.prefetched_offsets := trim_available(_new, _new.prefetched_offsets, _is_prefetched => true);
        _has_prefetched := false;
        offsets := _seen.offsets;
        byte_count := _seen.byte_count;
      ELSIF _new.is_keyed OR NOT _has_new OR _new.next_offset >= _work.end_offset THEN
        EXIT;
      ELSE
        _seen := claim_next_jobs(_group_id, _work.log_id, _work.partition, _new.next_offset, _work.end_offset, _max_count,
                                 _max_bytes, _policy.reads_uncommitted);
        offsets := _seen.offsets;
        byte_count := _seen.byte_count;
        INSERT INTO queue_deliveries (
          log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets, batch_size, is_uncommitted, leased_at)
        SELECT _work.log_id, _work.partition, _group_id, lower(r.offsets), 1, _until, _holder, r.offsets,
               (SELECT count_offsets(_seen.offsets)), _policy.reads_uncommitted, _leased_at
          FROM delivery_rows(_seen.offsets, _policy.has_row_per_job) r;
        IF NOT _policy.has_row_per_job THEN
          _new.widest_row := greatest(_new.widest_row, upper(offsets) - lower(offsets));
        END IF;
        _new.next_offset := _seen.next_offset;
        _has_new := false;
      END IF;
      CONTINUE WHEN isempty(offsets);
      _max_count := _max_count - count_offsets(offsets);
      _max_bytes := _max_bytes - byte_count;
      room := _max_count + _withheld;
      _new := with_leases(_new, offsets, _until);
      IF _new.is_keyed THEN  -- the next round may have redeliveries
        _taken := _taken + count_offsets(offsets);
      END IF;
      RETURN NEXT;
    END LOOP;

    EXIT WHEN NOT _new.is_keyed;
    EXIT WHEN _max_count <= 0 OR _max_bytes <= 0 OR _rounds >= _spare_rounds + _taken / round_rows();
    EXIT WHEN isempty(_new.next_prefetched_offsets + _new.next_returned_offsets) AND _new.next_offset IN (_read_to, _work.end_offset);
    _rounds := _rounds + 1;
    _read_to := _new.next_offset;
    _new := start_round(_new, _work.end_offset);
  END LOOP;

  IF room = 0 AND _policy.window_batch IS NOT NULL AND _new.keyed_from IS NULL THEN  -- the delivery is full, so more jobs may be waiting
    _new := open_window(_new, _work.end_offset, _policy.window_batch);
  END IF;
  IF isempty(_new.prefetched_offsets) THEN
    _new.window_until := NULL;
  END IF;
  IF _new IS DISTINCT FROM _old THEN
    PERFORM store_queue_position(_new);
  END IF;
END
$$;

-- start_queue_partition (private): returns the position with which a queue begins in a partition.
--
-- Arguments: as acquire_records().
-- Returns:   NULL if the queue or the topic has just been deleted, or it cannot start yet. Otherwise the caller must store it.
-- Errors:    object_not_in_prerequisite_state, or PC001 position_lost {reason} for a broker, if it would skip offloaded jobs.
-- Tables:    group_definitions, topic_definitions (read), and as partition_tail() and apply_queue_changes().
CREATE OR REPLACE FUNCTION pgcursus_internal.start_queue_partition(
  _group_id bigint, _log_id bigint, _partition int, _from_end boolean, _policy pgcursus_internal.queue_settings, _max_count bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _log    record;
  _offset bigint;
  _reason text;
  _hint   text;
BEGIN
  SELECT g.name AS queue, t.name AS topic, e.log_start_offset, e.earliest_offset,
         CASE WHEN _policy.reads_uncommitted THEN e.high_watermark ELSE e.committed_limit END AS end_offset
    INTO _log
    FROM group_definitions g, topic_definitions t, partition_tail(_log_id, _partition) e
   WHERE g.group_id = _group_id AND g.registered AND t.log_id = _log_id AND t.name = ANY (g.topics);
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  _from_end := coalesce(_policy.from_end, _from_end);
  _offset := CASE
    WHEN _policy.from_age IS NOT NULL THEN least(_log.end_offset, offset_at_timestamp(
      _log_id, _partition, (extract(epoch FROM clock_timestamp()) - extract(epoch FROM _policy.from_age)) * 1000))
    WHEN _from_end THEN _log.end_offset
    ELSE _log.earliest_offset END;
  IF _log.log_start_offset < _log.earliest_offset AND _offset <= _log.earliest_offset AND NOT _from_end THEN
    _reason := format('queue "%s" cannot start in partition %s of topic "%s": offsets %s to %s are only in remote storage',
                      _log.queue, _partition, _log.topic, _log.log_start_offset, _log.earliest_offset - 1);
    _hint := format('To start without those jobs, call pgcursus.configure_queue(%1$L, topic => %2$L), and then'
                    ' pgcursus.reset_offset(%1$L, %2$L, NULL, ''earliest'').', _log.queue, _log.topic);
    IF _max_count = 0 THEN  -- the caller only creates the queue, which the reset needs
      RAISE WARNING USING MESSAGE = _reason, HINT = _hint;
      RETURN NULL;
    ELSIF current_setting('pgcursus.log_epoch', true) <> '' THEN  -- a broker's connection
      PERFORM raise_error('position_lost', jsonb_build_object('reason', _reason));
    END IF;
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = _reason, HINT = _hint;
  END IF;
  RETURN apply_queue_changes(first_queue_position(_group_id, _log_id, _partition, _offset));  -- for redriven jobs
END
$$;

-- refresh_position (private): brings a queue's position up to date with expired leases, deleted records and other transactions.
--
-- Arguments: _position  as it is stored; _work  from queue_work(); _policy  from queue_policy().
-- Returns:   the new position, which the caller must store.
-- Tables:    as the functions that it calls.
--
-- A queue that keeps up needs none of the steps for most jobs. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.refresh_position(
  _position pgcursus_internal.queue_positions, _work pgcursus_internal.partition_work, _policy pgcursus_internal.queue_settings)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _position.moved_at > clock_timestamp() THEN
    _position := after_clock_step(_position);
  END IF;
  IF _position.next_expiry <= clock_timestamp() OR _position.tighten_after <= 0 THEN
    _position := apply_queue_changes(check_leases(_position));
  ELSIF _work.reason NOT IN ('jobs', 'one_job') THEN
    _position := apply_queue_changes(_position);
  END IF;
  IF least(lower(_position.prefetched_offsets), lower(_position.next_prefetched_offsets), _position.next_offset) < _work.earliest_offset THEN
    _position := apply_queue_changes(skip_deleted_jobs(_position, _work.earliest_offset));
  END IF;
  IF key_limit_of(_policy) IS NOT NULL OR _position.keyed_from IS NOT NULL THEN
    _position := refresh_keys(_position, _policy);
  END IF;
  RETURN _position;
END
$$;

-- skip_deleted_jobs (private): moves a queue's position to the log start offset, and drops the prefetched jobs below it.
--
-- Returns:   the new position, which the caller must store.
-- Tables:    as drop_from_delivery().
--
-- DeleteRecords is how an administrator purges a queue. A job that a worker has locked stays for the next call, as does
-- the rest of a long backlog. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_deleted_jobs(_position pgcursus_internal.queue_positions, _earliest bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _deleted CONSTANT bigint[] := ARRAY(SELECT d.first_offset FROM deliveries_within(_position) d
                                       WHERE d.is_prefetched AND d.first_offset < _earliest
                                       LIMIT keyed_step_jobs());
  _first   bigint := CASE WHEN _position.next_offset < _earliest THEN _position.next_offset END;
  _row     queue_deliveries;
BEGIN
  FOR _row IN SELECT d.* FROM lock_deliveries(_position, _deleted) d WHERE d.is_prefetched LOOP
    PERFORM drop_from_delivery(_row, int8multirange(int8range(NULL, _earliest)));
    _first := least(_first, _row.first_offset);
  END LOOP;
  IF _first IS NOT NULL THEN
    RAISE WARNING 'queue "%" skips offsets % to %, which were deleted from partition % of topic "%"',
      (SELECT g.name FROM group_definitions g WHERE g.group_id = _position.group_id), _first, _earliest - 1,
      _position.partition, topic_of_log(_position.log_id);
  END IF;
  _position.prefetched_offsets := trim_available(_position, _position.prefetched_offsets, _is_prefetched => true);
  _position.next_prefetched_offsets := trim_available(_position, _position.next_prefetched_offsets, _is_prefetched => true);
  _position.next_offset := greatest(_position.next_offset, _earliest);
  RETURN _position;
END
$$;

-- lease_returned_jobs (private): leases released, expired and redriven records to a worker. Arguments and result are those of
-- acquire_records(), and _position is the queue's.
--
-- Errors:    as dead_letter_records().
-- Tables:    queue_deliveries (written), and as visible_offsets(), copied_offsets(), end_attempts() and dead_letter_records().
--
-- Records whose last attempt has failed are dead-lettered instead, a limited number per call, so that they cannot stall
-- the queue. If that attempt was shared with other records, each gets one more on its own. Records that an
-- administrator has deleted are dropped. So are aborted ones, if the queue has been switched to read_committed.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_returned_jobs(
  _position pgcursus_internal.queue_positions, _holder text, _max_count bigint, _max_bytes bigint, _until timestamptz,
  _policy pgcursus_internal.queue_settings, _taken bigint)
RETURNS TABLE (offsets int8multirange, delivery_count int, has_copy boolean, byte_count bigint, room bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _group_id           CONSTANT bigint := _position.group_id;
  _log_id             CONSTANT bigint := _position.log_id;
  _partition          CONSTANT int := _position.partition;
  _now                CONSTANT timestamptz := clock_timestamp();
  _dead_letter_budget bigint := 1000::bigint;  -- dead-letter limits per call
  _dead_letter_bytes  bigint := 16777216::bigint;
  _is_exhausted       boolean;
  _can_dead_letter    boolean;
  _limit              bigint;
  _count              bigint;
  _row                queue_deliveries;
  _rest               int8multirange;
  _seen               record;
BEGIN
  FOR _row IN
    SELECT d.*
      FROM unnest(_position.returned_offsets) AS u (r)
     CROSS JOIN LATERAL (
        SELECT o.*
          FROM queue_deliveries o
         WHERE o.log_id + 0 = _log_id AND o.partition + 0 = _partition AND o.group_id + 0 = _group_id
           AND o.leased_until IS NULL AND NOT o.is_blocked AND NOT o.is_prefetched AND o.available_at = '-infinity'
           AND o.first_offset + 0 >= lower(u.r) AND o.first_offset + 0 < upper(u.r)
         ORDER BY o.first_offset + 0
           FOR UPDATE SKIP LOCKED) d
     UNION ALL
    SELECT d.*
      FROM unnest(CASE WHEN _position.is_ordered OR NOT _position.is_keyed  -- otherwise see block_due_jobs()
                       THEN _position.backoff_ends * multirange(tstzrange(NULL, _now, '(]')) END) AS u (r)
     CROSS JOIN LATERAL (
        SELECT o.*
          FROM queue_deliveries o
         WHERE o.log_id + 0 = _log_id AND o.partition + 0 = _partition AND o.group_id + 0 = _group_id
           AND o.leased_until IS NULL AND NOT o.is_blocked AND NOT o.is_prefetched AND o.available_at BETWEEN lower(u.r) AND upper(u.r)
         ORDER BY o.available_at, o.first_offset + 0
           FOR UPDATE SKIP LOCKED) d
  LOOP
    EXIT WHEN _max_count <= 0 OR _max_bytes <= 0;
    IF _position.is_keyed THEN
      CONTINUE WHEN (SELECT a.job_count FROM jobs_ahead(_position, _row.order_key, _row.first_offset) a) >= _position.key_limit;
    END IF;
    IF _row.is_uncommitted AND NOT _policy.reads_uncommitted THEN
      -- After such a switch, the row waits for the outcome of its transactions.
      IF upper(_row.offsets) > (SELECT u.first_offset FROM first_unstable_offset(_log_id, _partition) u) THEN
        PERFORM remove_delivery(_row);
        _row.available_at := _now + interval '1 second';
        PERFORM insert_delivery(_row);
        CONTINUE;
      END IF;
      _row.is_uncommitted := false;
    END IF;
    _is_exhausted := _row.is_rejected OR (_row.is_isolated AND _row.delivery_count >= _policy.max_attempts);
    IF _is_exhausted THEN
      CONTINUE WHEN _dead_letter_budget <= 0 OR _dead_letter_bytes <= 0;
      _can_dead_letter := coalesce(_can_dead_letter, can_dead_letter(_log_id));
      CONTINUE WHEN NOT _can_dead_letter;
      _count := _dead_letter_budget;
    ELSE
      _limit := redelivery_limit(_row.delivery_count, _row.batch_size, _policy);
      EXIT WHEN _limit <= _taken;  -- the row comes first in a later delivery
      _count := least(_max_count, _limit - _taken);
    END IF;
    _rest := _row.offsets;
    LOOP
      IF _row.has_copy THEN
        SELECT v.offsets * _rest AS offsets, v.next_offset, v.byte_count INTO _seen
          FROM copied_offsets(_group_id, _log_id, _partition, lower(_rest), upper(_rest), _count,
                                CASE WHEN _is_exhausted THEN _dead_letter_bytes ELSE _max_bytes END) v;
      ELSE
        SELECT v.offsets * _rest AS offsets, v.next_offset, v.byte_count INTO _seen
          FROM visible_offsets(_log_id, _partition, lower(_rest), upper(_rest), _count,
                               CASE WHEN _is_exhausted THEN _dead_letter_bytes ELSE _max_bytes END, _row.is_uncommitted) v;
      END IF;
      _rest := CASE WHEN _seen.next_offset < upper(_rest) AND _seen.next_offset > lower(_rest)
                    THEN _rest * int8multirange(int8range(_seen.next_offset, NULL)) ELSE '{}' END;
      EXIT WHEN NOT isempty(_seen.offsets) OR isempty(_rest);
    END LOOP;
    IF _row.offsets <> _seen.offsets + _rest THEN
      RAISE WARNING 'dropped % jobs of queue "%" that were aborted or deleted from partition % of topic "%"',
        count_offsets(_row.offsets - _seen.offsets - _rest),
        (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id), _partition, topic_of_log(_log_id);
    END IF;
    PERFORM remove_delivery(_row);
    IF NOT isempty(_rest) THEN
      _row.offsets := _rest;
      _row.first_offset := lower(_rest);
      PERFORM insert_delivery(_row);
    END IF;
    CONTINUE WHEN isempty(_seen.offsets);
    _count := count_offsets(_seen.offsets);
    IF _row.leased_at IS NOT NULL THEN
      PERFORM end_lost_attempts(_row, _seen.offsets);
    END IF;
    IF _is_exhausted THEN
      PERFORM dead_letter_records(_row, _seen.offsets, CASE
        WHEN _row.holder IS NULL THEN coalesce(_row.last_error, 'released by the worker')
        WHEN _row.is_rejected THEN 'lease expired'
        ELSE coalesce(_row.last_error, 'lease expired') END);
      IF _row.holder IS NOT NULL THEN  -- no worker has reported this failure, so none has logged it
        RAISE WARNING '% jobs of queue "%" are dead, because their last lease has expired: partition % of topic "%", from offset %',
          _count, (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id), _partition, topic_of_log(_log_id),
          lower(_seen.offsets);
      END IF;
      _dead_letter_budget := _dead_letter_budget - _count;
      _dead_letter_bytes := _dead_letter_bytes - _seen.byte_count;
      CONTINUE;
    END IF;
    offsets := _seen.offsets;
    delivery_count := _row.delivery_count + 1;
    has_copy := _row.has_copy;
    byte_count := _seen.byte_count;
    INSERT INTO queue_deliveries (
      log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets, batch_size, has_copy,
      last_error, is_uncommitted, order_key, leased_at)
    SELECT _log_id, _partition, _group_id, lower(r.offsets), _row.delivery_count + 1, _until, _holder, r.offsets,
           coalesce(_limit, greatest(_row.batch_size, _count)), _row.has_copy, _row.last_error,
           _row.is_uncommitted, _row.order_key, (SELECT lease_start(_policy.history_ms))
      FROM delivery_rows(_seen.offsets, _policy.has_row_per_job) r;
    _max_count := least(_max_count, _limit - _taken) - _count;
    _max_bytes := _max_bytes - byte_count;
    _taken := _taken + _count;
    room := _max_count;
    RETURN NEXT;
  END LOOP;
END
$$;

-- redelivery_limit (private): returns the maximum size of a delivery that contains a failed record; NULL: no limit.
--
-- Arguments: _delivery_count, _batch_size  as in queue_deliveries; _policy  of the delivery.
--
-- A worker that crashes fails all its records, so only a record's own failure may dead-letter it. Like Kafka's share
-- groups, a queue halves the batch from the fourth delivery on, and makes the last delivery alone. A concurrent worker
-- does that itself; see isolate().
CREATE OR REPLACE FUNCTION pgcursus_internal.redelivery_limit(
  _delivery_count int, _batch_size bigint, _policy pgcursus_internal.queue_settings)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _policy.is_concurrent THEN NULL
              WHEN _delivery_count = 0 THEN NULL  -- just redriven
              WHEN _delivery_count + 1 >= _policy.max_attempts THEN 1
              WHEN _delivery_count >= 3 THEN greatest(_batch_size / 2, 1) END
$$;

-- delivery_rows (private): divides the offsets of a delivery among rows of queue_deliveries: one for each job, or one for all.
--
-- Transactions that acknowledge jobs of one row wait for each other, and fail at REPEATABLE READ. There is no SET
-- clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_rows(_offsets int8multirange, _has_row_per_job boolean)
RETURNS TABLE (offsets int8multirange)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT _offsets WHERE NOT _has_row_per_job AND NOT isempty(_offsets)
   UNION ALL
  SELECT int8multirange(int8range(n, n + 1))
    FROM unnest(_offsets) AS u (r), generate_series(lower(u.r), upper(u.r) - 1) n
   WHERE _has_row_per_job
$$;

-- lease_prefetched_jobs (private): leases the first prefetched jobs of a partition that need not wait for their keys.
--
-- Arguments: _position  the queue's position; _earliest  the log start offset; _leased_at  from lease_start();
--            the others as in acquire_records().
-- Returns:   offsets, byte_count  of the jobs.
-- Tables:    queue_deliveries (written).
--
-- The marks only shorten the search; jobs_ahead() decides. The caller holds lock_queue_partition(), so no other worker
-- leases jobs of these keys.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_prefetched_jobs(
  _position pgcursus_internal.queue_positions, _earliest bigint, _holder text, _max_count bigint, _max_bytes bigint,
  _until timestamptz, _leased_at timestamptz, OUT offsets int8multirange, OUT byte_count bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _rows tid[];
BEGIN
  SELECT array_agg(n.ctid), coalesce(range_agg(n.offsets), '{}'), coalesce(sum(n.byte_count), 0) INTO _rows, offsets, byte_count
    FROM (SELECT l.*, row_number() OVER earlier AS ordinal, sum(l.byte_count) OVER earlier AS total
            FROM (SELECT d.*
                    FROM unnest(_position.prefetched_offsets * int8multirange(int8range(_earliest, NULL))) AS u (r)
                   CROSS JOIN LATERAL (
                      SELECT o.ctid, o.offsets, o.byte_count
                        FROM queue_deliveries o
                       WHERE o.log_id + 0 = _position.log_id AND o.partition + 0 = _position.partition
                         AND o.group_id + 0 = _position.group_id
                         AND o.leased_until IS NULL AND NOT o.is_blocked AND o.is_prefetched AND o.available_at = '-infinity'
                         AND o.first_offset + 0 >= lower(u.r) AND o.first_offset + 0 < upper(u.r)
                         AND (NOT _position.is_keyed
                              OR (SELECT a.job_count FROM jobs_ahead(_position, o.order_key, o.first_offset) a) < _position.key_limit)
                       ORDER BY o.first_offset + 0
                       LIMIT _max_count
                         FOR UPDATE SKIP LOCKED) d
                   LIMIT _max_count) l
          WINDOW earlier AS (ROWS UNBOUNDED PRECEDING)) n
   WHERE n.ordinal = 1 OR n.total <= _max_bytes;
  UPDATE queue_deliveries d
     SET is_prefetched = false, delivery_count = 1, leased_until = _until, holder = _holder, batch_size = cardinality(_rows),
         leased_at = _leased_at
   WHERE d.ctid = ANY (_rows);
END
$$;

-- next_poll_time (private): returns when a worker that has locked a partition, but got no job from it, should try again.
--
-- Tables:    as queue_work().
--
-- If work remains, another transaction is in the way: it has locked a job or is cancelling one, or it must acknowledge a job
-- of the same key or beyond the limit on leases. Its end sends no notification.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_poll_time(
  _group_id bigint, _work pgcursus_internal.partition_work, _policy pgcursus_internal.queue_settings)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN (SELECT CASE WHEN w.reason IS NULL THEN w.next_at ELSE _now + interval '100 ms' END
            FROM queue_work(_group_id, ARRAY[_work.log_id], ARRAY[_work.partition], _policy, _now) w);
END
$$;

-- queue_limit (private): the offset at which a queue stops while there are synchronous standbys.
--
-- Arguments: _group_id, _policy  as in queue_work(); _high_watermark, _committed_limit  from partition_tails().
-- Tables:    as policy_of_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_limit(
  _group_id bigint, _policy pgcursus_internal.queue_settings, _high_watermark bigint, _committed_limit bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN CASE WHEN _high_watermark = _committed_limit THEN _high_watermark
              WHEN (coalesce(_policy, policy_of_queue(_group_id))).reads_uncommitted THEN _high_watermark
              ELSE _committed_limit END;
END
$$;

-- position_work (private): the part of queue_work() that depends on the queue's position.
--
-- Arguments: _end_offset  where the queue stops reading; the others as queue_work().
-- Returns:   no row without a position.
-- Tables:    queue_positions, queue_changes (read).
--
-- Selecting from queue_position() would add two nodes with all columns of the table, which is a tenth of the poll's query.
CREATE OR REPLACE FUNCTION pgcursus_internal.position_work(
  _group_id bigint, _log_id bigint, _partition int, _end_offset bigint, _policy pgcursus_internal.queue_settings, _now timestamptz)
RETURNS TABLE (has_position boolean, reason pgcursus_internal.work_reason, next_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT true,
         coalesce(
           CASE WHEN NOT isempty(q.returned_offsets) OR lower(q.backoff_ends) <= _now THEN 'redeliveries'::pgcursus_internal.work_reason
                -- Another worker may have stored the position since _now.
                WHEN q.next_expiry <= _now OR q.moved_at > clock_timestamp() THEN 'expiries'
                WHEN cardinality((q.changes_horizon).open_xids) > 0
                  OR EXISTS (SELECT FROM pgcursus_internal.recent_changes(_group_id, _log_id, _partition, q.changes_horizon))
                THEN pgcursus_internal.reason_of_changes(_group_id, _log_id, _partition, q.changes_horizon, _now)
           END,
           CASE WHEN _end_offset > q.next_offset + 1 OR NOT isempty(q.prefetched_offsets)
                  OR q.tighten_after < -64  -- after a large delivery, the bounds do not wait for the next job
                  OR (q.keyed_from IS NOT NULL
                      AND (NOT isempty(q.next_prefetched_offsets + q.next_returned_offsets)
                           OR pgcursus_internal.has_other_key_limit(q.key_limit, q.is_ordered,
                                                                    coalesce(_policy, pgcursus_internal.policy_of_queue(_group_id)))))
                THEN 'jobs'::pgcursus_internal.work_reason
                WHEN _end_offset > q.next_offset THEN 'one_job'
           END),
         least(q.next_expiry, lower(q.backoff_ends),
               -- A job is unblocked without a notification.
               CASE WHEN q.is_keyed AND NOT (isempty(q.leased_offsets) AND isempty(q.backoff_ends)) THEN _now + interval '100 ms' END)
    FROM pgcursus_internal.queue_positions q
   WHERE q.log_id = _log_id AND q.partition = _partition AND q.group_id = _group_id
   ORDER BY q.version DESC
   LIMIT 1
$$;

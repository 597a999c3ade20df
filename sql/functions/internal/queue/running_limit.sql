-- max_running: the limit on the leased jobs of a queue, across its topics, partitions and workers.
--
-- Problem
--   The obvious limit counts the queue's leases before it adds one. That misses the leases of transactions that are still open.
--   A counter row or a lock on the queue would cover those, but would be held until the commit, so workers that run their jobs
--   inside the transaction of take() would run one at a time.
--
--   A slot also becomes free without any statement that could send a notification: a lease expires, or a session is killed.
--
-- Design
--   The running jobs are the leased rows of queue_deliveries, plus the claims of other transactions. A claim is a shared advisory
--   lock whose key has the number of jobs that the transaction has leased. Others read it in pg_locks, and it ends with the
--   transaction, so nothing is stored that could drift.
--
--   No lock serializes the workers. Each one counts, leases, makes its claim, and then counts again. Of two workers that take the
--   last slot, at least the one that claims later sees the other. It rolls back its subtransaction, and starts again.
--
--   An expired lease counts until expire_leases() or check_leases() has ended it, because extend() can revive it until then.
--   Acknowledgements and extensions therefore need not know the limit.
--
--   The housekeeping task wake_limited_queues() notifies the waiting workers of all protocols when a slot is free.
--
-- Invariants
--   * Every lease of a limited queue is made by acquire_within_limit(). Such a queue uses no windows.
--   * The commit of a transaction adds at most as many leased jobs as its greatest claim says.
--   * count_running_jobs() reads the claims before it takes the snapshot for the leases. PostgreSQL makes a commit visible
--     before it releases the locks, so a job may be counted twice, but is never missed. This needs READ COMMITTED.

-- acquire_within_limit: acquire_across_partitions() for a queue with max_running. It leases at most as many jobs as slots are free.
--
-- Arguments, result and errors are those of acquire_across_partitions().
-- Tables:    as count_running_jobs(), expire_leases() and acquire_across_partitions().
--
-- A transaction that acknowledges a job and takes the next counts twice until it commits, which is usually within
-- milliseconds. A worker that finds only claims in its way therefore tries again for a moment.
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_within_limit(
  _group_id bigint, _partitions pgcursus_internal.partition_work[], _holder text, _max_count bigint, _max_bytes bigint,
  _lease_ms bigint, _from_end boolean, _timeout_ms int, _policy pgcursus_internal.queue_settings)
RETURNS TABLE (log_id bigint, partition int, offsets int8multirange, delivery_count int, has_copy boolean, wait_ms bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_pauses CONSTANT int := 5;  -- of about 1, 2, 4, 8 and 16 ms
  _running    record;
  _free       bigint;
  _ended      bigint;
  _replaced   bigint := 0::bigint;
BEGIN
  FOR _round IN 0 .. _max_pauses LOOP
    IF _round > 0 THEN
      PERFORM pg_sleep(0.001 * 2 ^ (_round - 1) * (0.5 + random()));
    END IF;
    _running := count_running_jobs(_group_id);
    IF _running.expired > 0 AND _running.leased + _running.claimed + _max_count > _policy.max_running THEN
      _ended := expire_leases(_group_id, _running.leased + _running.claimed + _max_count - _policy.max_running);
      _replaced := _replaced + _ended;
      _running.leased := _running.leased - _ended;
    END IF;
    EXIT WHEN _running.leased >= _policy.max_running;
    _free := _policy.max_running - _running.leased - _running.claimed;
    CONTINUE WHEN _free <= 0;
    BEGIN
      RETURN QUERY SELECT * FROM acquire_and_claim(
        _group_id, _partitions, _holder, least(_max_count, _free), _max_bytes, _lease_ms, _from_end, _timeout_ms, _policy, _replaced);
      RETURN;
    EXCEPTION WHEN SQLSTATE 'PC004' THEN
      NULL;  -- the function has failed before it returned a row
    END;
  END LOOP;
  -- Taking no records sets the start offsets in new partitions.
  RETURN QUERY SELECT * FROM acquire_across_partitions(_group_id, _partitions, _holder, 0, 0, _lease_ms, _from_end, 0, _policy);
END
$$;

-- wake_limited_queues: a housekeeping step that notifies the waiting workers of each queue that has max_running, a free slot and work.
--
-- Arguments: _is_stand_in  the caller is maintain(), so there is no broker to notify.
-- Returns:   done  the queues notified; more  false.
-- Tables:    group_definitions, topic_definitions (read), and as limited_queues(), queue_work() and count_running_jobs().
--
-- A queue in which nothing has changed is announced only once a second, because it may have no idle worker. That repetition
-- covers a claim that began and was rolled back between two steps. A session setting has the states of the last step. A queue
-- whose limit has been removed since then is announced once more.
CREATE OR REPLACE FUNCTION pgcursus_internal.wake_limited_queues(_is_stand_in boolean, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _now     CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _before  CONSTANT pg_catalog.jsonb := coalesce(nullif(current_setting('pgcursus.limited_queues', true), ''), '{}')::jsonb;
  _states  pg_catalog.jsonb := '{}'::jsonb;
  _queue   pg_catalog.record;
  _running pg_catalog.record;
  _free    bigint;
  _state   pg_catalog.text;
BEGIN
  done := 0::bigint;
  more := false;
  FOR _queue IN
    SELECT g.name, g.group_id, p.max_running, w.topics, a.versions
      FROM (SELECT l.name FROM limited_queues() l UNION SELECT jsonb_object_keys(_before)) n (name)
     CROSS JOIN LATERAL (SELECT d.name, d.group_id FROM group_definitions d
                          WHERE d.name = n.name AND d.registered AND d.selector = 'queue'
                         OFFSET 0) g
     CROSS JOIN LATERAL queue_policy(g.name) p
     CROSS JOIN LATERAL (
           SELECT array_agg((s.position).log_id) AS log_ids, array_agg((s.position).partition) AS partitions,
                  sum((s.position).version) AS versions
             FROM all_queue_positions(g.group_id) s) a
     CROSS JOIN LATERAL (
           SELECT array_agg(t.name ORDER BY t.name) AS topics
             FROM topic_definitions t
            WHERE t.log_id = ANY (ARRAY(SELECT k.log_id FROM queue_work(g.group_id, a.log_ids, a.partitions, p, _now) k
                                         WHERE k.reason IS NOT NULL))) w
     WHERE w.topics IS NOT NULL AND NOT p.is_paused
  LOOP
    _state := NULL;
    IF _queue.max_running IS NOT NULL THEN
      _running := count_running_jobs(_queue.group_id);
      _free := _queue.max_running - _running.leased + _running.expired - _running.claimed;
      _state := concat_ws(' ', _free, _queue.versions, floor(extract(epoch FROM _now)));
      _states := _states || jsonb_build_object(_queue.name, CASE WHEN _free > 0 THEN _state END);
      CONTINUE WHEN _free <= 0 OR _before ->> _queue.name = _state;
    END IF;
    PERFORM pg_notify(topic_channel(t), t) FROM unnest(_queue.topics) t;
    PERFORM notify_brokers('control', 'group ' || _queue.name) WHERE NOT _is_stand_in;
    done := done + 1;
  END LOOP;
  IF done > 0 THEN  -- NOTIFY holds a global lock during the commit, which must not wait for a standby
    PERFORM set_config('synchronous_commit', 'off', true);
  END IF;
  PERFORM set_config('pgcursus.limited_queues', nullif(_states, '{}')::text, false);
END
$$;

-- limited_queues: returns the names of the groups that have max_running, which need not exist.
--
-- Tables:    group_configs (read).
--
-- The condition is that of the index group_configs_limited. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.limited_queues()
RETURNS TABLE (name text)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT c.group_name FROM pgcursus_internal.group_configs c WHERE (c.configs ->> 'share.max.running.jobs')::int > 0
$$;

-- acquire_and_claim (private): leases jobs, claims their slots, and verifies that the queue is still within its limit.
--
-- Arguments: _replaced  the jobs whose leases this call has ended. Other transactions count those until the commit, so their
--            slots need no claim. The others are as in acquire_across_partitions().
-- Returns:   as acquire_across_partitions().
-- Errors:    PC004 if another worker has taken the slots meanwhile; as acquire_across_partitions().
-- Tables:    as acquire_across_partitions() and count_running_jobs().
--
-- Each claim takes an entry of PostgreSQL's lock table, so a transaction that has made many claims all slots instead.
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_and_claim(
  _group_id bigint, _partitions pgcursus_internal.partition_work[], _holder text, _max_count bigint, _max_bytes bigint,
  _lease_ms bigint, _from_end boolean, _timeout_ms int, _policy pgcursus_internal.queue_settings, _replaced bigint)
RETURNS TABLE (log_id bigint, partition int, offsets int8multirange, delivery_count int, has_copy boolean, wait_ms bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _max_claims CONSTANT int := 32;  -- at most half the default of max_locks_per_transaction
  _limit      CONSTANT int := _policy.max_running;
  _taken      bigint := 0::bigint;
  _running    record;
BEGIN
  _policy.max_running := NULL;
  FOR log_id, partition, offsets, delivery_count, has_copy, wait_ms IN
    SELECT * FROM acquire_across_partitions(_group_id, _partitions, _holder, _max_count, _max_bytes, _lease_ms, _from_end,
                                            _timeout_ms, _policy)
  LOOP
    _taken := _taken + count_offsets(coalesce(offsets, '{}'));
    RETURN NEXT;
  END LOOP;
  IF _taken = 0 THEN
    RETURN;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(claim_lock_key(
            _group_id, CASE WHEN count(*) >= _max_claims THEN _limit
                            ELSE least(coalesce(max(c.job_count), 0) + greatest(_taken - _replaced, 0), _limit) END))
     FROM queue_claims(_group_id) c
    WHERE c.is_own;
  _running := count_running_jobs(_group_id);
  IF _running.leased + _running.claimed > _limit THEN
    RAISE SQLSTATE 'PC004';
  END IF;
END
$$;

-- count_running_jobs (private): counts the jobs that occupy a queue's slots.
--
-- Returns:   leased   the jobs whose leases the caller can see, including its own; expired  those of them whose time has passed;
--            claimed  the jobs that other transactions have leased, and may not have committed.
-- Tables:    as queue_claims() and queue_leases().
CREATE OR REPLACE FUNCTION pgcursus_internal.count_running_jobs(_group_id bigint, OUT leased bigint, OUT expired bigint, OUT claimed bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  SELECT coalesce(sum(t.job_count), 0)::bigint INTO claimed
    FROM (SELECT max(c.job_count) AS job_count FROM queue_claims(_group_id) c WHERE NOT c.is_own GROUP BY c.transaction) t;
  -- A statement of its own, for a snapshot that is newer than the claims.
  SELECT coalesce(sum(count_offsets(d.offsets)), 0)::bigint,
         coalesce(sum(count_offsets(d.offsets)) FILTER (WHERE d.leased_until <= _now), 0)::bigint
    INTO leased, expired
    FROM queue_leases(_group_id) d;
END
$$;

-- expire_leases (private): makes the jobs of some expired leases available again, in any partition of a queue.
--
-- Arguments: _max_rows  of queue_deliveries. The caller's transaction may be long, so it locks no more than it needs.
-- Returns:   the number of jobs.
-- Tables:    queue_deliveries, queue_changes (written), and as queue_leases().
--
-- check_leases() does this only for a partition that a worker polls and can lock. This function takes no such lock, and
-- leaves notes instead (queue/bounds.sql). It skips a row that a transaction is acknowledging or extending.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_leases(_group_id bigint, _max_rows bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _count bigint;
BEGIN
  WITH checked AS (
    UPDATE queue_deliveries d SET leased_until = nullif(greatest(lease_end(d), _now), _now)
     WHERE d.ctid = ANY (ARRAY(
             SELECT k.ctid
               FROM queue_leases(_group_id) l
              CROSS JOIN LATERAL (
                 SELECT o.ctid
                   FROM queue_deliveries o
                  WHERE o.log_id = l.log_id AND o.partition = l.partition AND o.group_id = _group_id
                    AND o.first_offset = l.first_offset AND coalesce(o.leased_until <= _now, false)  -- selects the primary key
                    FOR UPDATE SKIP LOCKED) k
              WHERE l.leased_until <= _now
              LIMIT _max_rows))
    RETURNING d.log_id, d.partition, d.first_offset, d.offsets, d.available_at, d.leased_until
  ), expired AS (
    SELECT c.* FROM checked c WHERE c.leased_until IS NULL
  ), notes AS (
    INSERT INTO queue_changes (log_id, partition, group_id, span, available_at)
    SELECT e.log_id, e.partition, _group_id, delivery_span(e.first_offset, e.offsets), e.available_at FROM expired e
  )
  SELECT coalesce(sum(count_offsets(e.offsets)), 0)::bigint INTO _count FROM expired e;
  RETURN _count;
END
$$;

-- queue_claims (private): returns the claims on a queue's slots. Only the greatest of a transaction counts.
--
-- Returns:   transaction  its virtual ID; is_own  it is the caller's. A prepared transaction keeps its claims.
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_claims(_group_id bigint)
RETURNS TABLE (transaction text, is_own boolean, job_count bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT l.virtualtransaction, l.pid IS NOT DISTINCT FROM pg_backend_pid(), k.key - pgcursus_internal.claim_lock_key(_group_id, 0)
    FROM pg_locks l
   CROSS JOIN LATERAL (SELECT (l.classid::bigint << 32) | l.objid::bigint) AS k (key)
   WHERE l.locktype = 'advisory' AND l.objsubid = 1
     AND k.key >> 20 = pgcursus_internal.claim_lock_key(_group_id, 0) >> 20
     AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
$$;

-- queue_leases (private): returns a queue's leased rows of queue_deliveries in all partitions, including the expired ones.
--
-- Tables:    as all_queue_positions() and deliveries_in().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_leases(_group_id bigint)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM pgcursus_internal.all_queue_positions(_group_id) s
   CROSS JOIN LATERAL pgcursus_internal.deliveries_in(s.position, (s.position).leased_offsets) d
   WHERE d.leased_until IS NOT NULL
$$;

-- all_queue_positions (private): returns a queue's position in each partition of its topics in which it has one.
--
-- Tables:    group_definitions, topic_definitions (read), and as queue_position().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.all_queue_positions(_group_id bigint)
RETURNS TABLE (topic text, "position" pgcursus_internal.queue_positions)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT n.topic, q
    FROM unnest((SELECT g.topics FROM pgcursus_internal.group_definitions g WHERE g.group_id = _group_id)) AS n (topic)
   CROSS JOIN LATERAL (SELECT d.log_id, d.partition_count FROM pgcursus_internal.topic_definitions d WHERE d.name = n.topic OFFSET 0) t
   CROSS JOIN LATERAL generate_series(0, t.partition_count - 1) AS p (number)
   CROSS JOIN LATERAL pgcursus_internal.queue_position(_group_id, t.log_id, p.number) q
$$;

-- Locking partitions for appends.
--
-- Problem
--   A broker appends to many partitions in one transaction, so waiting for one lock would delay all of them, and an
--   application may hold a partition for minutes. Only retrying a busy partition is not enough, because the broker
--   could starve behind sessions that wait in the lock's queue.
--
--   Never waiting is wrong too. Two brokers that write to the same partitions would keep finding one of them locked, and
--   commit it alone, which makes the other broker fail in turn. They would commit one record at a time.
--
-- Design
--   lock_partition() waits in an SQL session, which also marks the topic with a shared lock. On a broker's append
--   connection it waits briefly for a holder without that mark, which is another broker or the relay, and otherwise skips
--   the partition. Brokers thus take turns, and each commits all that has arrived meanwhile.
--
--   The broker then waits on another connection with await_partition(), and appends in a transaction that begins with
--   adopt_partition_lock(). It polls any further busy partitions with free_partitions(). See
--   docs/internals/locking.md#paths-that-do-not-wait.
--
-- Invariants
--   * After lock_partition() has skipped a partition, it also rejects the next rows for that partition, even if the
--     lock has become free. The setting pgcursus.busy_partition remembers one partition, so a broker must append
--     partition by partition.
--   * adopt_partition_lock() takes the transaction's lock before it releases the session's, so no other writer gets in
--     between.
--   * await_partition() sets idle_session_timeout, so a broker that hangs before its next call loses the lock.

-- lock_partition: locks a partition for an append until the transaction ends.
--
-- Arguments: _log_id, _partition.
-- Returns:   true: locked; false: another transaction holds the lock and this session does not wait; NULL for NULL.
-- Errors:    lock_not_available after lock_timeout, in a session that waits.
-- Tables:    none.
--
-- SQL clients wait for the lock. A broker appends to many partitions in one transaction, where a long wait would delay
-- them all, so it sets pgcursus.busy_partition to 'none'. A locked partition is then skipped and recorded in that
-- setting, so that a later record cannot overtake the skipped one if the lock becomes free. A broker appends partition
-- by partition, so one value is enough.
--
-- There is no SET clause, so that PostgreSQL inlines a broker's usual case.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_partition(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE WHEN CASE WHEN current_setting('pgcursus.busy_partition', true) = 'none'
                        THEN pg_try_advisory_xact_lock(pgcursus_internal.partition_lock_key(_log_id, _partition)) END THEN true
              ELSE pgcursus_internal.lock_or_skip_partition(_log_id, _partition) END
$$;

-- try_lock_partition: locks a partition until the transaction ends, and waits only briefly for a broker or the relay.
--
-- Arguments: _log_id, _partition; _since, _max_wait_ms  the wait ends so long after that time.
-- Returns:   true if the lock was acquired.
-- Errors:    none.
-- Tables:    none.
--
-- Callers pass the same _since for all partitions, which bounds the waits of a transaction. Polling instead would leave the
-- lock unused between two turns, and could lose every turn to a broker that is in the lock's queue.
CREATE OR REPLACE FUNCTION pgcursus_internal.try_lock_partition(_log_id bigint, _partition int, _since timestamptz, _max_wait_ms int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _wait_ms int;
  _timeout text;
BEGIN
  IF pg_try_advisory_xact_lock(partition_lock_key(_log_id, _partition)) THEN
    RETURN true;
  END IF;
  _wait_ms := greatest(least(_max_wait_ms - date_part('epoch', clock_timestamp() - _since) * 1000, _max_wait_ms), 0)::int;
  IF _wait_ms = 0 THEN
    RETURN false;
  END IF;
  -- One expression, so that no cancellation can leave the session with this lock.
  IF (CASE WHEN pg_try_advisory_lock(lock_class('sql_append'), log_lock_key(_log_id))
           THEN NOT pg_advisory_unlock(lock_class('sql_append'), log_lock_key(_log_id)) ELSE true END) THEN
    RETURN false;  -- an SQL client appends to the topic
  END IF;
  _timeout := current_setting('lock_timeout');
  BEGIN
    PERFORM set_config('lock_timeout', _wait_ms::text, true);
    PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
    PERFORM set_config('lock_timeout', _timeout, true);
  EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN false;
  END;
  RETURN true;
END
$$;

-- await_partition: waits for a partition's lock and acquires it at session level.
--
-- Arguments: _log_id, _partition.
-- Returns:   true if it did not have to wait.
-- Errors:    lock_not_available after lock_timeout.
-- Tables:    none.
--
-- The broker then sends its queued appends in a transaction that starts with adopt_partition_lock(). The lock queue is
-- fair, so waiters do not starve. If the broker hangs or is cut off in between, idle_session_timeout releases the lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.await_partition(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _was_free boolean := pg_try_advisory_lock(partition_lock_key(_log_id, _partition));
BEGIN
  IF NOT _was_free THEN
    PERFORM pg_advisory_lock(partition_lock_key(_log_id, _partition));
  END IF;
  PERFORM set_config('idle_session_timeout', '2000', false);
  RETURN _was_free;
END
$$;

-- adopt_partition_lock: converts the session-level lock of await_partition() into a transaction-level lock.
--
-- Arguments: _log_id, _partition;
--            _wait_for_replicas  whether the commit waits for the synchronous standbys. The connections that wait for
--              locks append with either durability.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.adopt_partition_lock(
  _log_id bigint, _partition int, _wait_for_replicas boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  PERFORM pg_advisory_unlock(partition_lock_key(_log_id, _partition));
  PERFORM set_config('idle_session_timeout', '0', false);
  IF NOT _wait_for_replicas THEN
    PERFORM set_config('synchronous_commit', 'local', true);
  END IF;
END
$$;

-- free_partitions: reports which of the given partitions are not locked.
--
-- Arguments: _log_ids, _partitions  the partitions to test, as parallel arrays.
-- Returns:   the 1-based array indexes of the free partitions, which stay locked until the transaction ends.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.free_partitions(_log_ids bigint[], _partitions int[])
RETURNS SETOF int
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT p.ordinal::int
    FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS p (log_id, partition, ordinal)
   WHERE pg_try_advisory_xact_lock(partition_lock_key(p.log_id, p.partition))
$$;

-- lock_or_skip_partition (private): lock_partition(), unless a broker has found the partition free.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_or_skip_partition(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE STRICT
AS $$
DECLARE
  _max_wait_ms CONSTANT int := 20;  -- a full step of the relay, or a few commits on a slow disk
  _key         CONSTANT bigint := partition_lock_key(_log_id, _partition);
  _skipped     CONSTANT text := nullif(current_setting('pgcursus.busy_partition', true), '');
BEGIN
  IF _skipped IS NULL AND current_setting('pgcursus.log_epoch', true) <> '' THEN  -- a broker; see check_log_epoch()
    RETURN pg_advisory_xact_lock(_key) IS NOT NULL;
  ELSIF _skipped IS NULL THEN  -- the mark is only a hint, so a failure to set it is ignored
    RETURN CASE WHEN pg_try_advisory_xact_lock_shared(lock_class('sql_append'), log_lock_key(_log_id)) IS NOT NULL
                THEN pg_advisory_xact_lock(_key) IS NOT NULL END;
  ELSIF _skipped = _key::text THEN
    RETURN false;
  ELSIF try_lock_partition(_log_id, _partition, now(), _max_wait_ms) THEN
    RETURN true;
  END IF;
  PERFORM set_config('pgcursus.busy_partition', _key::text, true);
  RETURN false;
END
$$;

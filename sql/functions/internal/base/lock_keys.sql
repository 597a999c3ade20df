-- The keys of advisory locks.
--
-- Problem
--   Partitions, transactional IDs and groups are locked with advisory locks, which write no row. These locks share one
--   key space and one lock table with the application, and all code that locks an object must compute the same key.
--
-- Design
--   Each kind of object has one function for its key. partition_lock_key() packs a log ID and a partition number,
--   claim_lock_key() a group ID and a count, and the others hash a name or several IDs. Locks with two keys get them from
--   lock_class() and task_lock_key(). share_lock_table() lets only one transaction at a time take more locks than
--   max_locks_per_transaction. docs/internals/locking.md lists the locks and their order.
--
-- Invariants
--   * Partition keys are positive and all hashed keys are negative, so a hash never collides with a partition.
--   * Partition keys sort by log ID and partition, which is the lock order. hold_high_watermarks() decodes both numbers
--     from a key.
--   * A partition number fits in 16 bits. A constraint on partition_states keeps it there.

-- partition_lock_key: the key of the advisory lock that serializes appends to a partition.
--
-- Arguments: _log_id, _partition. Log 0 is reserved for the lock that serializes creating and altering topics.
-- Returns:   'pc' in the upper 16 bits, to avoid the keys of applications, then 32 bits of the log and 16 of the
--            partition. Keys therefore sort in lock order, by (log, partition).
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_lock_key(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT 8098316554942283776 | (_log_id << 16) | (_partition & 65535)
$$;

-- transaction_lock_key: the key of the advisory lock that serializes operations on a transactional id.
--
-- Arguments: _transactional_id.
-- Returns:   a negative key; partition keys are positive. A hash collision only makes two ids wait for each other.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.transaction_lock_key(_transactional_id text)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT -1 - (hashtextextended(_transactional_id, 0) & 4611686018427387903)
$$;

-- group_lock_key: returns the advisory lock key of a consumer group.
--
-- The key is negative and so never a partition's. A hash collision only causes extra waiting. Offset commits from
-- brokers request the lock in shared mode without waiting, so one group cannot delay a commit batch. Changes to the
-- members or the generation lock the group's row first and then take this lock exclusively. See
-- docs/internals/locking.md.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_lock_key(_group text)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT pg_catalog.hashtextextended(_group, 0) | (-9223372036854775808)::bigint
$$;

-- consumer_lock_key: the advisory lock of the worker that consumes a partition for a group.
--
-- Arguments: _group_id, _log_id, _partition.
-- Returns:   a negative key, like that of group_lock_key(). The lock is only tried, or waited for with a short timeout
--            (await_queue_lock()), so it is not part of the lock order.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_lock_key(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE  -- like format(); otherwise it is not inlined
AS $$
  SELECT pg_catalog.hashtextextended(pg_catalog.format('%s/%s/%s', _group_id, _log_id, _partition), 1)
         | (-9223372036854775808)::bigint
$$;

-- cancellation_lock_key: an advisory lock with which cancel_job() keeps a queue from passing a job in the log.
--
-- Arguments: _part  a partition, or the cancellation_stripe() of an offset.
-- Returns:   a negative key, like that of consumer_lock_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.cancellation_lock_key(_group_id bigint, _log_id bigint, _part int)
RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE  -- like format(); otherwise it is not inlined
AS $$
  SELECT pg_catalog.hashtextextended(pg_catalog.format('cancel %s/%s/%s', _group_id, _log_id, _part), 1)
         | (-9223372036854775808)::bigint
$$;

-- claim_lock_key: the advisory lock with which a transaction shows how many jobs it has leased; see queue/running_limit.sql.
--
-- Arguments: _job_count  below 2^20.
-- Returns:   'pq' in the upper 16 bits, then 28 bits of the group ID and 20 of the count.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_lock_key(_group_id bigint, _job_count bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN 8102257204616232960 | ((_group_id & 268435455) << 20) | _job_count;

-- share_lock_table: waits until this transaction may take many locks.
--
-- Arguments: _lock_count  how many it may hold at its end.
-- Errors:    lock_not_available after the transaction's lock_timeout.
-- Tables:    none.
--
-- PostgreSQL's lock table is shared with the application, and has max_locks_per_transaction entries for each connection.
-- Only one of our transactions at a time may therefore take more than that. Before PostgreSQL 19, the table can also grow into
-- spare shared memory; nothing here relies on that (NLOCKENTS in PostgreSQL's lock.c).
CREATE OR REPLACE FUNCTION pgcursus_internal.share_lock_table(_lock_count int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _lock_count > current_setting('max_locks_per_transaction')::int THEN
    PERFORM pg_advisory_xact_lock(lock_class('task'), task_lock_key('many_locks'));
  END IF;
END
$$;

-- lock_class: the first of the two keys of an advisory lock, by the kind of object that it protects.
--
-- The numbers begin at the bytes "pgcc", which an application is unlikely to use. The Python package takes 6 and 7.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_class(_name text)
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 1885823843 + CASE _name WHEN 'task' THEN 0 WHEN 'broker' THEN 1 WHEN 'listener' THEN 2 WHEN 'connector' THEN 3
                               WHEN 'gateway' THEN 4 WHEN 'connector_slot' THEN 5 WHEN 'python_worker' THEN 7 WHEN 'clock' THEN 8
                               WHEN 'sql_append' THEN 9 END;

-- log_lock_key: the second key of a lock that stands for a whole log.
CREATE OR REPLACE FUNCTION pgcursus_internal.log_lock_key(_log_id bigint)
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN (_log_id & 2147483647)::int;

-- task_lock_key: the second key of a lock in lock_class('task'), of which there is one for the whole installation.
--
-- The migrators lock before the schema exists, so they have the numbers of 'migration' and 'sequences' too.
CREATE OR REPLACE FUNCTION pgcursus_internal.task_lock_key(_name text)
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN CASE _name WHEN 'migration' THEN 1 WHEN 'housekeeping' THEN 2 WHEN 'sequences' THEN 3 WHEN 'relay' THEN 4
                  WHEN 'schedules' THEN 6 WHEN 'transactional_id_limit' THEN 7
                  WHEN 'transactional_id_count' THEN 8  -- the first of eight
                  WHEN 'many_locks' THEN 16 END;

-- try_lock_relay: takes the relay's advisory lock for the transaction; false if another session is relaying.
CREATE OR REPLACE FUNCTION pgcursus_internal.try_lock_relay()
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT pg_try_advisory_xact_lock(pgcursus_internal.lock_class('task'), pgcursus_internal.task_lock_key('relay'))
$$;

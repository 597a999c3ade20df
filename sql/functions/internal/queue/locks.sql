-- Finding and locking a queue.
--
-- Problem
--   Workers must exclude an offset reset or a deletion of the queue, but not each other. Only one of them at a time may move the
--   position of a partition, and its transaction may be long.
--
-- Design
--   lock_queue() takes the group's advisory lock in shared mode. lock_queue_partition() takes an exclusive advisory lock for the
--   queue in one partition. existing_queue() and queue_of_topic() find a queue without locking it. See docs/internals/locking.md.
--
-- Invariants
--   * A caller holds the group's lock before it locks a partition.
--   * The lock on a partition is only tried, or awaited with a short timeout, so it is not part of the lock order.

-- lock_queue: locks a queue in shared mode, after creating it or adding _topics if necessary.
--
-- Arguments: _caller  must be allowed to join the group if it changes; NULL: already authorized.
-- Returns:   the group ID; NULL if the group is not a queue.
-- Errors:    serialization_failure if the group or a topic is removed concurrently.
-- Tables:    group_definitions (read), and as ensure_queue().
--
-- It needs READ COMMITTED, so that later statements see the state as of the lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_queue(
  _group text, _topics text[], _caller pgcursus_internal.sql_caller DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _group_id bigint;
BEGIN
  PERFORM check_restore_is_complete();  -- as in housekeeping_tasks()
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group))
     FROM group_definitions g
    WHERE g.name = _group AND g.registered AND g.selector = 'queue' AND g.topics @> _topics;
  IF NOT FOUND THEN
    PERFORM authorize(_caller, 'join_group', 'group', _group) WHERE _caller.roles IS NOT NULL;
    IF (ensure_queue(_group, _topics, _caller)).name IS NULL THEN
      RETURN NULL;
    END IF;
    PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  END IF;
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue' AND g.topics @> _topics;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('group "%s" or one of its topics was deleted concurrently', _group),
      HINT = 'Retry the transaction.';
  END IF;
  RETURN _group_id;
END
$$;

-- lock_queue_partition: locks a queue's state in one partition until the transaction ends.
--
-- Arguments: _timeout_ms  how long to wait for another transaction; _may_be_new  false if the caller has seen a position.
-- Returns:   false if the lock is busy.
-- Tables:    queue_positions (read).
--
-- The lock of partition -1 covers all partitions in which the queue has no position yet, so that starting a queue takes
-- one entry of PostgreSQL's lock table. The caller holds lock_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_queue_partition(
  _group_id bigint, _log_id bigint, _partition int, _timeout_ms int, _may_be_new boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _may_be_new THEN
    _may_be_new := NOT EXISTS (SELECT FROM queue_position(_group_id, _log_id, _partition));
  END IF;
  IF _may_be_new THEN
    IF NOT pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, -1)) THEN
      IF NOT await_queue_lock(_group_id, _log_id, -1, _timeout_ms) THEN
        RETURN false;
      END IF;
    END IF;
    IF NOT EXISTS (SELECT FROM queue_position(_group_id, _log_id, _partition)) THEN  -- the previous holder may have set it
      RETURN true;
    END IF;
  END IF;
  IF pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition)) THEN
    RETURN true;
  ELSIF _timeout_ms <= 0 THEN
    RETURN false;  -- saves the subtransaction
  END IF;
  RETURN await_queue_lock(_group_id, _log_id, _partition, _timeout_ms);
END
$$;

-- await_queue_lock: waits up to _timeout_ms for a queue's lock on a partition; false on timeout.
--
-- The lock queue makes the wait fair. The timeout keeps a long transaction from blocking other workers.
CREATE OR REPLACE FUNCTION pgcursus_internal.await_queue_lock(_group_id bigint, _log_id bigint, _partition int, _timeout_ms int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _before text := current_setting('lock_timeout');
BEGIN
  IF _timeout_ms <= 0 THEN
    RETURN false;
  END IF;
  PERFORM set_config('lock_timeout', _timeout_ms::text, true);
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition));
  PERFORM set_config('lock_timeout', _before, true);
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;  -- the subtransaction's rollback restores lock_timeout
END
$$;

-- existing_queue: returns the row of a work queue, without locking it.
--
-- Arguments: _topic  a topic that the queue must consume, or NULL.
-- Errors:    PC001 group_not_found {group}, not_a_queue {group}, topic_not_assigned_to_group {group, topic}.
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.existing_queue(_group text, _topic text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _g group_definitions;
BEGIN
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group AND g.registered;
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  ELSIF _g.selector <> 'queue' THEN
    PERFORM raise_error('not_a_queue', jsonb_build_object('group', _group));
  ELSIF NOT _g.topics @> ARRAY[_topic] AND _topic IS NOT NULL THEN
    PERFORM raise_error('topic_not_assigned_to_group', jsonb_build_object('group', _group, 'topic', _topic));
  END IF;
  RETURN _g;
END
$$;

-- queue_of_topic: returns the queue that a call about one of a topic's jobs names, without locking it.
--
-- Errors:    undefined_object unless the group is a queue of the topic; as fail_packed_queue().
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_of_topic(_group text, _topic pgcursus_internal.topic_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found group_definitions;
BEGIN
  SELECT g.* INTO _found FROM group_definitions g WHERE g.name = _group AND g.registered;
  IF _found.selector = 'queue' AND _topic.name = ANY (_found.topics) THEN
    RETURN _found;
  ELSIF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  END IF;
  RAISE EXCEPTION USING ERRCODE = 'undefined_object',
    MESSAGE = format('group "%s" is not a work queue of topic "%s"', _group, _topic.name),
    HINT = 'The view queues lists them. To add one, call configure_queue() with the topic.';
END
$$;

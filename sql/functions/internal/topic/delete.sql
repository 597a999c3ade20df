-- Deleting and truncating topics.
--
-- Problem
--   A topic can have more rows than one transaction should delete, and producers, groups and transactions may be using
--   it at that moment. Waiting for one of their locks while holding the others would block all producers of the topic.
--
-- Design
--   Records belong to a log, not to the topic. delete_topic() deletes the definition, and truncate_topic() gives the
--   topic a new log. abandon_log() enters the old log in removed_logs, and housekeeping deletes its rows later.
--
--   Both functions lock the topic and its groups with lock_topic(), and then all partitions with lock_log(). A lock
--   wait fails after half a second, and the broker or drop_topic_as() tries again. See docs/internals/locking.md.
--
-- Invariants
--   * check_topic_unused() runs twice. The first call rejects a request without blocking producers, and only the
--     second, under lock_log(), is conclusive.
--   * The functions require READ COMMITTED, so that they see the commits of earlier lock holders. drop_topic_as()
--     rejects the higher levels.
--   * An append that has waited for lock_log() finds that no topic has its log, and stores nothing.
--   * A truncated partition starts at offset 0 in a higher leader epoch, so clients detect the truncation.
--   * delete_topic() copies the topic's read policy to its dead-letter topic, and fails if a table's outbox publishes
--     to the topic.

-- delete_topic: deletes a topic, its records and its schedules.
--
-- Arguments: _topic; _if_exists  do not fail if it does not exist.
-- Returns:   whether it existed.
-- Errors:    PC001 topic_not_found {topic}, topic_in_use {topic, reason};
--            lock_not_available: try again.
-- Tables:    topic_definitions, schedule_definitions (written), and as the functions it calls.
--
-- Runs at READ COMMITTED (lock_topic()). Usage is also checked before lock_log(), so that a rejected request does not
-- block producers.
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_topic(_topic text, _if_exists boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current   pgcursus_internal.topic_definitions := lock_topic(_topic);
  _outboxes  CONSTANT pg_catalog.oid[] := working_outboxes();
  _schedules pg_catalog.text[];
BEGIN
  IF _current.topic_id IS NULL AND NOT _if_exists THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  PERFORM check_topic_unused(_topic, _current.log_id);
  IF _current.topic_id IS NULL THEN
    RETURN false;
  END IF;

  PERFORM lock_log(_current.log_id, _current.partition_count);
  PERFORM check_topic_unused(_topic, _current.log_id);
  _schedules := (SELECT array_agg(s.name ORDER BY s.name) FROM schedule_definitions s WHERE s.topic_id = _current.topic_id);
  DELETE FROM topic_definitions t WHERE t.topic_id = _current.topic_id;
  UPDATE topic_definitions t
     SET deleted_source = jsonb_build_object('name', _topic, 'auth_policy', _current.auth_policy, 'read_acl', _current.read_acl)
   WHERE t.topic_id IN (SELECT l.topic_id FROM dependent_topics(_topic) l);
  PERFORM check_outboxes_work(_outboxes);
  PERFORM abandon_log(_current, _is_deleted => true);
  PERFORM audit('delete_topic', 'topic', _topic,
                jsonb_strip_nulls(jsonb_build_object('partition_count', _current.partition_count, 'schedules', _schedules)));
  RETURN true;
END
$$;

-- drop_topic_as: implements drop_topic() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_topic_as(_ticket text, topic text, if_exists boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _lock_timeout CONSTANT pg_catalog.text := current_setting('lock_timeout');
  _deadline     CONSTANT pg_catalog.timestamptz := clock_timestamp() + coalesce(nullif(_lock_timeout, '0'), '30s')::interval;
  _existed boolean;
  _detail  pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.drop_topic');
  -- An older snapshot would hide the groups, transactions and outboxes that use the topic.
  IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state',
      MESSAGE = format('cannot drop topic "%s" at isolation level %s', topic, upper(current_setting('transaction_isolation') COLLATE "C")),
      HINT = 'Use a READ COMMITTED transaction.';
  END IF;
  PERFORM force_synchronous_commit();
  -- Like a broker, release the locks between attempts, so that producers do not queue behind them.
  LOOP
    BEGIN
      _existed := delete_topic(topic, coalesce(if_exists, false));
      EXIT;
    EXCEPTION
      WHEN SQLSTATE 'PC001' THEN
        GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
        PERFORM fail_topic_change('drop', topic, SQLERRM, _detail::jsonb);
      WHEN lock_not_available THEN
        IF clock_timestamp() >= _deadline THEN
          RAISE EXCEPTION USING ERRCODE = 'lock_not_available',
            MESSAGE = format('cannot drop topic "%s": another transaction holds a lock that is needed', topic),
            HINT = 'The view pgcursus.partition_holders shows the sessions that lock partitions.';
        END IF;
        PERFORM pg_sleep(0.1);
    END;
  END LOOP;
  PERFORM set_config('lock_timeout', _lock_timeout, true);  -- lock_topic() has changed it
  RETURN _existed;
END
$$;

-- truncate_topic: removes all records of a topic and keeps its definition.
--
-- Arguments: _topic; _expected_revision, _expected_instance  checked unless NULL.
-- Returns:   revision, lifecycle_epoch  after the truncation;
--            is_repeated  an earlier call with the same revision and instance has truncated the topic, whose definition
--              has not changed since. This call has then removed nothing.
-- Errors:    PC001 topic_in_use {topic, reason}, topic_not_found {topic},
--            topic_revision_conflict {topic, expected, reason}; lock_not_available: try again.
-- Tables:    topic_definitions, partition_states (read, written), and as the functions it calls.
--
-- The topic gets a new log, whose partitions start at offset 0 in the next leader epoch, and so do its queues. Locking is as in
-- delete_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.truncate_topic(
  _topic text, _expected_revision numeric, _expected_instance text DEFAULT NULL,
  OUT revision bigint, OUT lifecycle_epoch bigint, OUT is_repeated boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current pgcursus_internal.topic_definitions := lock_topic(_topic);
  _log_id  bigint;
  _queue   pgcursus_internal.group_definitions;
BEGIN
  IF _current.instance_id::text <> _expected_instance THEN
    PERFORM raise_error('topic_revision_conflict', jsonb_build_object(
      'topic', _topic, 'expected', _expected_revision,
      'reason', 'the topic has another instance ID, and may have been deleted and created again'));
  END IF;
  -- A repetition succeeds even if the topic is in use again.
  is_repeated := (_expected_instance IS NOT NULL AND _current.revision = _expected_revision + 1
                  AND _current.revision = _current.truncated_revision) IS TRUE;
  IF is_repeated THEN
    revision := _current.revision;
    lifecycle_epoch := _current.lifecycle_epoch;
    RETURN;
  END IF;
  PERFORM check_topic_unused(_topic, _current.log_id);
  IF _current.topic_id IS NULL THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  IF _current.revision <> _expected_revision THEN
    PERFORM raise_error('topic_revision_conflict', jsonb_build_object(
      'topic', _topic, 'expected', _expected_revision,
      'reason', format('current revision %s, expected %s', _current.revision, _expected_revision)));
  END IF;

  PERFORM lock_log(_current.log_id, _current.partition_count);
  PERFORM check_topic_unused(_topic, _current.log_id);
  PERFORM abandon_log(_current, _is_deleted => false);
  _log_id := nextval('log_ids');
  INSERT INTO partition_states (log_id, partition, leader_epoch, first_epoch, preferred_broker)
  SELECT _log_id, p.partition, p.leader_epoch + 1, log_epoch() + p.leader_epoch + 1, p.preferred_broker
    FROM partition_states p
   WHERE p.log_id = _current.log_id;
  UPDATE topic_definitions t
     SET (log_id, log_salt, revision, lifecycle_epoch) = (_log_id, DEFAULT, t.revision + 1, t.lifecycle_epoch + 1),
         truncated_revision = CASE WHEN _expected_instance IS NOT NULL THEN t.revision + 1 END
   WHERE t.topic_id = _current.topic_id
  RETURNING t.revision, t.lifecycle_epoch INTO revision, lifecycle_epoch;
  FOR _queue IN SELECT g.* FROM group_definitions g WHERE g.registered AND g.selector = 'queue' AND g.topics @> ARRAY[_topic] LOOP
    PERFORM reset_queue_partition(_queue.group_id, _log_id, n, 0) FROM generate_series(0, _current.partition_count - 1) n;
    PERFORM abandon_dead_letters(_queue.name, _topic);
  END LOOP;
  PERFORM audit('truncate_topic', 'topic', _topic);
END
$$;

-- lock_log: locks all partitions of a log, in lock order, until the transaction ends.
--
-- Arguments: _log_id, _partition_count.
-- Returns:   nothing.
-- Errors:    lock_not_available after the transaction's lock_timeout;
--            program_limit_exceeded if its earlier logs and this one would take half of PostgreSQL's lock table.
-- Tables:    none.
--
-- An append that waited for one of these locks sees this transaction's commit.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_log(_log_id bigint, _partition_count int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _limit   CONSTANT bigint := current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int / 2;
  _earlier CONSTANT int := coalesce(nullif(current_setting('pgcursus.locked_partitions', true), '')::int, 0);
BEGIN
  IF _earlier > 0 AND _earlier + _partition_count > _limit THEN
    RAISE EXCEPTION USING ERRCODE = 'program_limit_exceeded',
      MESSAGE = format('cannot delete or truncate topic "%s": the transaction would lock more than %s partitions',
                       topic_of_log(_log_id), _limit),
      HINT = 'Use several transactions, or raise max_locks_per_transaction.';
  END IF;
  PERFORM share_lock_table(_earlier + _partition_count);
  PERFORM set_config('pgcursus.locked_partitions', (_earlier + _partition_count)::text, true);
  FOR _partition IN 0 .. _partition_count - 1 LOOP
    PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  END LOOP;
END
$$;

-- lock_topic: locks a topic and its consumer groups until the transaction ends.
--
-- Arguments: _topic.
-- Returns:   the topic's row; NULL when there is none.
-- Errors:    lock_not_available after half a second: try again.
-- Tables:    topic_definitions, group_definitions (locked).
--
-- Requires READ COMMITTED, so that later statements see the commits of earlier lock holders. The short lock_timeout
-- also applies to the caller's later locks, because other sessions queue behind the ones already held.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_topic(_topic text)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
BEGIN
  PERFORM set_config('lock_timeout', '500ms', true);
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic FOR UPDATE;
  PERFORM FROM group_definitions g
    WHERE g.registered AND g.topics @> ARRAY[_topic]
    ORDER BY g.name
      FOR UPDATE;
  RETURN _found;
END
$$;

-- check_topic_unused: rejects truncating or deleting a topic that has active members or an unfinished transaction.
--
-- Arguments: _topic  the topic, locked by lock_topic();
--            _log_id  its log; NULL: check only groups. The transaction check is conclusive only under lock_log().
-- Returns:   nothing.
-- Errors:    PC001 topic_in_use {topic, reason}.
-- Tables:    transaction_states, transaction_partitions, transaction_offsets (read), and as group_in_use().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_topic_unused(_topic text, _log_id bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _group          text := group_in_use(_topic);
  _transaction_id text;
BEGIN
  IF _group IS NOT NULL THEN
    PERFORM raise_error('topic_in_use', jsonb_build_object(
      'topic', _topic, 'reason', format('consumer group %s has active members', _group)));
  END IF;
  SELECT s.transactional_id INTO _transaction_id
    FROM transaction_states s
   WHERE s.state IN ('open', 'prepare_commit', 'prepare_abort')
     AND (EXISTS (SELECT FROM transaction_partitions p
                   WHERE p.transaction_id = s.transaction_id AND p.log_id = _log_id)
          OR EXISTS (SELECT FROM transaction_offsets o
                      WHERE o.transaction_id = s.transaction_id AND o.log_id = _log_id))
   ORDER BY s.transaction_id
   LIMIT 1;
  IF _transaction_id IS NOT NULL THEN
    PERFORM raise_error('topic_in_use', jsonb_build_object(
      'topic', _topic, 'reason', format('transaction %s is not finished', _transaction_id)));
  END IF;
END
$$;

-- abandon_log (private): queues a topic's log for removal by housekeeping.
--
-- Arguments: _topic  a locked, unused topic that is being truncated or deleted; _is_deleted  which of the two.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    removed_logs, log_removals (written), and as retire_groups().
--
-- The cost does not depend on the log's size. Producer states, event streams and pending transactional offsets are
-- keyed by log, so they become unreachable. The two notifications make brokers drop the cached definition and complete
-- delayed fetches.
CREATE OR REPLACE FUNCTION pgcursus_internal.abandon_log(_topic pgcursus_internal.topic_definitions, _is_deleted boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _total bigint;
BEGIN
  INSERT INTO removed_logs (log_id, partition_count)
  VALUES (_topic.log_id, _topic.partition_count);
  UPDATE log_removals r SET total = r.total + 1 RETURNING r.total INTO STRICT _total;
  PERFORM setval('latest_log_removal', _total);  -- for check_log_not_removed()
  PERFORM retire_groups(_topic.name, _is_deleted);
  PERFORM notify_brokers('control', 'topic ' || _topic.name);
  PERFORM notify_brokers('control', 'log ' || _topic.log_id);
END
$$;

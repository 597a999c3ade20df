-- Group registration: creating, locking, deleting and expiring the groups of all protocols.
--
-- Problem
--   Groups of every protocol share one namespace, and a name can be deleted and registered again. The new group must
--   not inherit the offsets of the old one, and a client of the old one must be able to notice the change. Deleting the
--   offsets together with the group would take time in proportion to the number of stored commits.
--
-- Design
--   A group is a row of group_definitions. Its selector is topic, topics or pattern for a group with a range assignment
--   (group/assigned_protocol.sql), members for a classic, consumer or streams group, and queue for a work queue.
--   lock_group() takes the group's row and then its advisory lock for a change. Offset commits take the advisory lock
--   in shared mode. See docs/internals/locking.md.
--
--   store_group() registers a name under a new group_id. remove_group() and expire_groups() call retire_group(), which
--   leaves the row as a tombstone. The offsets belong to the old group_id, and so disappear at once.
--   trim_group_tombstones() limits the number of tombstones. keep_group_offsets() and keep_group_for_sql() postpone or
--   prevent the expiry of a group.
--
-- Invariants
--   * A group_id is never reused: store_group() draws a new one even for a name that has a tombstone.
--   * The registration epoch of a name never decreases. store_group() and retire_group() increment it, and
--     trim_group_tombstones() raises the sequence forgotten_group_epoch before it deletes a tombstone.
--   * A tombstone has no members. The callers of retire_group() check that under the group's lock.
--   * expire_groups() deletes only groups with the selector members, and none that has offsets pending in an open
--     transaction.

-- lock_group: locks a group exclusively until the transaction ends.
--
-- Returns:   the group's row, even if it is no longer registered; NULL if the name was never registered.
-- Errors:    serialization_failure above READ COMMITTED after a concurrent change.
-- Tables:    as lock_group_row() and classic_group_advance().
--
-- The row is locked before the advisory lock. Writers thus queue on the row, and offset commits can take the shared
-- lock between two of them.
--
-- A rebalance deadline that has passed is applied first, so a late request never counts as on time.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_group(_group text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _found CONSTANT group_definitions := lock_group_row(_group);
BEGIN
  PERFORM pg_advisory_xact_lock(group_lock_key(_group));
  IF _found.registered AND _found.selector = 'members' AND _found.phase_deadline <= clock_timestamp() THEN
    RETURN classic_group_advance(_found);
  END IF;
  RETURN _found;
END
$$;

-- lock_group_row: locks a group's row or, if there is none, the group's advisory lock, which an insertion needs.
--
-- Returns:   as lock_group().
-- Errors:    serialization_failure above READ COMMITTED after a concurrent change.
-- Tables:    group_definitions (locked).
--
-- If the row is inserted during the wait, the advisory lock is released again. Holding it without the row would invert the
-- lock order.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_group_row(_group text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _found group_definitions;
BEGIN
  LOOP
    SELECT g.* INTO _found FROM group_definitions g WHERE g.name = _group FOR UPDATE;
    EXIT WHEN FOUND;
    BEGIN
      PERFORM pg_advisory_xact_lock(group_lock_key(_group));
      EXIT WHEN NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = _group);
      RAISE SQLSTATE 'PC003';
    EXCEPTION WHEN SQLSTATE 'PC003' THEN
      NULL;  -- the subtransaction's rollback has released the lock
    END;
  END LOOP;
  RETURN _found;
END
$$;

-- store_group: registers a new or previously unregistered group name.
--
-- Arguments: _current  the locked row; NULL if the name was never registered;
--            _topics   existing, locked topics, sorted and distinct;
--            _in_sql   the caller is a function of the SQL API.
-- Returns:   the new row, with generation 0 and no members or offsets.
-- Errors:    serialization_failure if the name is registered concurrently; as charge_principal().
-- Tables:    group_definitions (written), topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_group(
  _current pgcursus_internal.group_definitions, _group text, _selector text, _selector_text text,
  _topics text[], _in_sql boolean DEFAULT false)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _stored group_definitions;
  _counts int[];
  _owner  CONSTANT text := charge_principal('max_groups', format('group "%s"', _group));
BEGIN
  SELECT coalesce(array_agg(t.partition_count ORDER BY t.name), '{}') INTO _counts
    FROM topic_definitions t
   WHERE t.name = ANY (_topics);
  IF _current.name IS NULL THEN
    INSERT INTO group_definitions AS g (name, group_id, registration_epoch, registered, selector,
                                        selector_text, topics, partition_counts, created_by, registered_in_sql)
    VALUES (_group, nextval('group_ids'), (SELECT f.last_value + 1 FROM forgotten_group_epoch f), true, _selector,
            _selector_text, _topics, _counts, _owner, _in_sql)
    RETURNING g.* INTO STRICT _stored;
  ELSE
    UPDATE group_definitions g
       SET (group_id, registration_epoch, registered, selector, selector_text, topics,
            partition_counts, generation, last_rebalance, registered_at, created_by, group_type, registered_in_sql,
            added_partitions) =
           (nextval('group_ids'), g.registration_epoch + 1, true, _selector, _selector_text, _topics,
            _counts, 0, NULL, clock_timestamp(), _owner, NULL, _in_sql, '{}')
     WHERE g.name = _group
    RETURNING g.* INTO STRICT _stored;
  END IF;
  RETURN _stored;
EXCEPTION WHEN unique_violation THEN
  RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
    MESSAGE = format('group "%s" was registered concurrently', _group);
END
$$;

-- try_lock_group: takes a shared lock on a group without waiting, and registers the group if it is new.
--
-- Arguments: _group  a valid name; _topic  an existing topic, for which a new group is registered.
-- Returns:   false if the caller would have to wait.
-- Errors:    none.
-- Tables:    group_definitions, topic_definitions (locked; the first written when the group is new).
--
-- Registering takes the lock exclusively, because the group is invisible to other transactions until the commit. Lock
-- order: the topic's row, the group's row, the group's advisory lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.try_lock_group(_group text, _topic text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current group_definitions;
BEGIN
  IF EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered) THEN
    RETURN pg_try_advisory_xact_lock_shared(group_lock_key(_group));
  END IF;
  PERFORM FROM topic_definitions t WHERE t.name = _topic FOR SHARE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group FOR UPDATE SKIP LOCKED;
  IF _current.name IS NULL AND EXISTS (SELECT FROM group_definitions g WHERE g.name = _group) THEN
    RETURN false;
  ELSIF NOT pg_try_advisory_xact_lock(group_lock_key(_group)) THEN
    RETURN false;
  END IF;
  -- Another transaction may have registered it just before the lock was acquired.
  IF NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered) THEN
    PERFORM store_group(_current, _group, 'topic', _topic, ARRAY[_topic], _in_sql => true);
  END IF;
  RETURN true;
END
$$;

-- check_group_name: validates a consumer group name passed to the SQL API.
--
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_name(_group text)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  IF is_group_name(_group) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid group name "%s"', _group),
      HINT = 'Use 1 to 249 bytes without spaces or control characters.';
  END IF;
END
$$;

-- is_group_name: tests whether the SQL API accepts a name for a consumer group.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_group_name(_group text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _group COLLATE "C" ~ '^[^[:space:][:cntrl:]]+$' AND octet_length(_group) <= 249
$$;

-- remove_group: deletes an empty group and its offsets. A queue loses its unsettled and dead jobs.
--
-- Arguments: _stops_workers  also delete a queue that has workers.
-- Errors:    PC001 group_not_found {group}; as check_group_empty(), check_no_workers() and check_no_running_sink();
--            serialization_failure.
-- Tables:    group_definitions, group_members (written), and as those functions and abandon_dead_letters().
--
-- Every interface deletes a group through this function.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_group(_group text, _stops_workers boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current pgcursus_internal.group_definitions := lock_group(_group);
BEGIN
  IF _current.registered IS NOT TRUE THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  ELSIF _current.selector = 'members' AND _current.group_type IS NULL THEN
    -- Clients that have only received their member ID do not count, as in live_members().
    DELETE FROM group_members m WHERE m.group_id = _current.group_id AND m.protocols IS NULL;
  ELSIF _current.selector = 'queue' AND _stops_workers THEN
    DELETE FROM group_members m WHERE m.group_id = _current.group_id;
  END IF;
  PERFORM check_group_empty(_current);
  PERFORM check_no_running_sink(_group);
  IF _current.selector = 'queue' AND _stops_workers IS NOT TRUE THEN
    PERFORM check_no_workers(_current, _current.topics);
  END IF;
  PERFORM retire_group(_group);
  PERFORM abandon_dead_letters(_group, t.name) FROM unnest(_current.topics) AS t (name) WHERE _current.selector = 'queue';
  PERFORM audit('delete_group', 'group', _group);
END
$$;

-- retire_group: unregisters a locked, empty group.
--
-- Tables:    group_definitions, queue_positions, queue_deliveries, streams_groups, lost_offsets (written).
--
-- The row stays, with an incremented registration epoch. The offsets belong to the old group ID and become invisible;
-- trim_offset_commits() deletes them. registered_at and registered_in_sql now rank the row for trim_group_tombstones().
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_group(_group text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _gone group_definitions;
BEGIN
  UPDATE group_definitions g
     SET registered = false, registration_epoch = g.registration_epoch + 1, kept_until = NULL, has_lost_topic = false,
         registered_at = clock_timestamp(), registered_in_sql = g.kept_until IS NOT DISTINCT FROM 'infinity' OR g.selector = 'queue'
   WHERE g.name = _group
  RETURNING g.* INTO _gone;
  PERFORM record_lost_offsets(_gone.group_id, NULL, NULL);
  IF _gone.selector = 'queue' THEN
    PERFORM reset_queue_partition(_gone.group_id, t.log_id, p.n, NULL)
       FROM topic_definitions t
      CROSS JOIN generate_series(0, t.partition_count - 1) AS p (n)
      WHERE t.name = ANY (_gone.topics);
  END IF;
  DELETE FROM streams_groups s WHERE s.group_id = _gone.group_id;
  PERFORM notify_brokers('control', 'group ' || _group);
END
$$;

-- expire_groups: housekeeping step that deletes classic groups with no members or commits for _retention_ms.
--
-- Returns:   done  the number of groups deleted; more  whether work may remain.
-- Tables:    group_definitions (written), group_members, offset_commits, transaction_states,
--            transaction_offsets (read).
--
-- Groups of other types, of connectors and of SQL workers (keep_group_for_sql()) never expire. Locked groups, and groups
-- with offsets pending in an open transaction, are skipped. It also limits the number of rows that deleted groups leave behind.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_groups(_retention_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _limit CONSTANT int := 20;
  _before pg_catalog.timestamptz := clock_timestamp() - least(_retention_ms, 3153600000000) * interval '1 millisecond';
  _committed_before CONSTANT pg_catalog.timestamptz := _before - 2 * offset_refresh_interval(_retention_ms);
  _group  pgcursus_internal.group_definitions;
BEGIN
  done := 0;
  FOR _group IN
    SELECT g.*
      FROM group_definitions g
     WHERE g.registered AND g.selector = 'members' AND g.emptied_at < _before
       AND (g.kept_until IS NULL OR g.kept_until < now())
       AND NOT EXISTS (SELECT FROM connector_definitions c WHERE 'connect-' || c.name = g.name)
       AND NOT EXISTS (SELECT FROM offset_commits o WHERE o.group_id = g.group_id AND o.committed_at >= _committed_before)
     LIMIT _limit
       FOR UPDATE SKIP LOCKED
  LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(group_lock_key(_group.name));
    -- Recheck now that the lock excludes commits and joins.
    PERFORM
       FROM group_definitions g
      WHERE g.name = _group.name AND g.emptied_at < _before AND (g.kept_until IS NULL OR g.kept_until < now())
        AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
        AND NOT EXISTS (SELECT FROM offset_commits o WHERE o.group_id = g.group_id AND o.committed_at >= _committed_before)
        AND NOT EXISTS (SELECT
                          FROM transaction_states x
                          JOIN transaction_offsets o USING (transaction_id)
                         WHERE x.state = 'open' AND o.group_id = g.group_id);
    CONTINUE WHEN NOT FOUND;
    PERFORM retire_group(_group.name);
    done := done + 1;
  END LOOP;
  more := trim_group_tombstones(10000);
  more := more OR done = _limit;
END
$$;

-- keep_group_offsets: prevents a group and its offsets from expiring for at least _retention_ms.
--
-- Tables:    group_definitions (written).
--
-- It adds an hour, so that a consumer that calls it with every commit updates the row only once an hour.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_group_offsets(_group text, _retention_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _until CONSTANT pg_catalog.timestamptz := clock_timestamp() + bounded_interval(_retention_ms);
BEGIN
  UPDATE group_definitions g SET kept_until = _until + interval '1 hour'
   WHERE g.name = _group AND g.registered AND (g.kept_until IS NULL OR g.kept_until < _until);
END
$$;

-- keep_group_for_sql: prevents a group that SQL workers use from ever expiring.
--
-- Tables:    group_definitions (written).
--
-- Workers are not members, and commit nothing while a topic is quiet, so expire_groups() cannot see them. The function
-- does not wait for the row; the worker's next call tries again.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_group_for_sql(_group text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM FROM group_definitions g
    WHERE g.name = _group AND g.kept_until IS DISTINCT FROM 'infinity'
      FOR NO KEY UPDATE SKIP LOCKED;
  IF FOUND THEN
    UPDATE group_definitions g SET kept_until = 'infinity' WHERE g.name = _group;
  END IF;
END
$$;

-- trim_group_tombstones (private): deletes the rows of deleted groups, except for _kept.
--
-- Returns:   whether more may be due.
-- Tables:    group_definitions, lost_offsets (written).
--
-- Queues and groups of SQL workers stay longest, because their lost offsets are reported; then the last deleted.
--
-- store_group() starts a new name above forgotten_group_epoch, so the registration epoch of a name still never
-- decreases. A sequence is not transactional, so its new value is visible before the row disappears.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_group_tombstones(_kept int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _limit CONSTANT int := 200;
  _name  text;
  _epoch bigint;
  _count int := 0;
BEGIN
  -- Concurrent calls could otherwise set the sequence back. No group has the empty name.
  IF NOT pg_try_advisory_xact_lock(group_lock_key('')) THEN
    RETURN false;
  END IF;
  FOR _name IN
    SELECT g.name FROM group_definitions g WHERE NOT g.registered
     ORDER BY g.registered_in_sql DESC, g.registered_at DESC OFFSET _kept LIMIT _limit
  LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(group_lock_key(_name));
    SELECT g.registration_epoch INTO _epoch FROM group_definitions g WHERE g.name = _name AND NOT g.registered FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    PERFORM setval('forgotten_group_epoch', _epoch) FROM forgotten_group_epoch f WHERE f.last_value < _epoch;
    DELETE FROM group_definitions g WHERE g.name = _name;
    DELETE FROM lost_offsets l WHERE l.group_name = _name;
    _count := _count + 1;
  END LOOP;
  RETURN _count = _limit;
END
$$;

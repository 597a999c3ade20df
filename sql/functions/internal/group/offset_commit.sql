-- Offset commits through a broker: fencing members and validating offsets.
--
-- Problem
--   A member that has lost its partitions must not commit offsets for them, even if its commit races with the
--   rebalance. A broker sends many commits in one transaction, so one busy group or one rejected commit must not delay
--   or fail the others.
--
-- Design
--   There are two sets of rules. commit_offsets() has those of CRS2: check_commit_fence() requires the member to own
--   the partitions, and apply_offset_commit() accepts only offsets that do not move backward and are within the log.
--   commit_group_offsets() has those of Kafka: check_group_offsets() checks the membership and the generation or member
--   epoch, and the offset may be any number. Both end in store_offsets() (group/offset_storage.sql).
--
--   Both try the group's advisory lock in shared mode. They return the status busy if it is not free, and return a
--   rejection instead of raising it.
--
-- Invariants
--   * The checks and the write happen under the same shared lock, which excludes a rebalance until the transaction
--     ends.
--   * Above READ COMMITTED the snapshot may predate that lock, so check_commit_fence() also share-locks the group's
--     row.
--   * apply_offset_commit() stores all offsets of a request or none.
--   * check_group_offsets() rejects a commit for a queue, which has positions instead of committed offsets.

-- commit_group_offsets: commits offsets of several topics with Kafka's semantics, in which an offset may move backward.
--
-- Arguments: _group       created if it is unknown;
--            _member      NULL for a non-member; the group must then be empty;
--            _generation  the member's generation. If it is NULL, an empty group accepts any _member;
--            _force       skip the membership checks;
--            _log_ids, _partitions, _offsets, _leader_epochs, _metadata  parallel arrays. The last entry of a
--              partition counts, and a NULL offset deletes the committed offset;
--            _instance    the instance ID of a static member, which must still be its own (KIP-345);
--            _knows_member_epochs  false if the request is too old for a member of a consumer group (KIP-848).
-- Returns:   status   committed; rejected (group_not_found, instance_fenced, member_not_found, member_epoch_needed,
--            stale_member_epoch, wrong_generation or group_rebalancing, in that order); busy: the group is locked, retry;
--            unknown  the 1-based array indexes of partitions that do not exist;
--            session_group_id  the group, if the commit renews the member's session, which the broker then does. As in
--              Kafka, that is so unless the member uses member epochs.
-- Tables:    as check_group_offsets() and store_offsets().
--
-- Like commit_offsets(), it runs at READ COMMITTED and never waits for a group.
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_group_offsets(
  _group text, _member text, _generation bigint, _force boolean, _log_ids bigint[], _partitions int[],
  _offsets bigint[], _leader_epochs int[], _metadata text[], _instance text DEFAULT NULL,
  _knows_member_epochs boolean DEFAULT true,
  OUT status pgcursus_internal.commit_status, OUT error_code text, OUT fields text, OUT unknown int[],
  OUT session_group_id bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _checked pg_catalog.record := check_group_offsets(_group, _member, _generation, _force, _log_ids, _partitions, _instance);
BEGIN
  status := _checked.status;
  error_code := _checked.error_code;
  fields := _checked.fields;
  unknown := _checked.unknown;
  IF _checked.uses_member_epoch AND NOT _knows_member_epochs THEN
    status := 'rejected';
    error_code := 'member_epoch_needed';
  ELSIF status = 'committed' AND _member IS NOT NULL AND _checked.phase = 'syncing' THEN
    status := 'rejected';
    error_code := 'group_rebalancing';
    fields := jsonb_build_object('group', _group)::text;
  ELSIF _checked.group_id IS NOT NULL THEN
    PERFORM store_offsets(_checked.group_id, _log_ids, _partitions, _offsets, _may_rewind => true,
                          _leader_epochs => _leader_epochs, _metadata => _metadata);
  END IF;
  IF status = 'committed' AND _generation IS NOT NULL AND NOT _force AND NOT _checked.uses_member_epoch THEN
    session_group_id := _checked.group_id;
    IF session_group_id IS NULL THEN  -- none of the partitions exists
      session_group_id := (SELECT g.group_id FROM group_definitions g WHERE g.name = _group);
    END IF;
  END IF;
END
$$;

-- check_group_offsets: performs the checks of commit_group_offsets(), whose arguments and results it shares.
--
-- Returns:   the results of commit_group_offsets(), the group's phase, whether the member uses member epochs
--            (KIP-848), and group_id, which is NULL if none of the partitions exists.
-- Tables:    assignable_topics, group_definitions, group_members (read), and as add_group_topics().
--
-- It takes the group's advisory lock in shared mode, so the result stays valid until the transaction ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_offsets(
  _group text, _member text, _generation bigint, _force boolean, _log_ids bigint[], _partitions int[], _instance text,
  OUT status pgcursus_internal.commit_status, OUT error_code text, OUT fields text,
  OUT unknown int[], OUT group_id bigint, OUT phase text, OUT uses_member_epoch boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current     group_definitions;
  _has_members boolean;
  _is_member   boolean;
  _owner       text;  -- the member that has the instance ID
  _epoch       bigint;
  _topics      text[];
BEGIN
  status := 'busy';
  IF NOT pg_try_advisory_xact_lock_shared(group_lock_key(_group)) THEN
    RETURN;
  END IF;
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group AND g.registered;
  SELECT own.member_id IS NOT NULL OR EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id),
         own.member_id IS NOT NULL,
         (SELECT m.member_id FROM group_members m WHERE m.group_id = _current.group_id AND m.instance_id = _instance LIMIT 1),
         own.member_epoch, own.member_id IS NOT NULL AND own.protocols IS NULL AND _current.group_type IS NOT NULL
    INTO _has_members, _is_member, _owner, _epoch, uses_member_epoch
    FROM (SELECT) one
    LEFT JOIN group_members own ON own.group_id = _current.group_id AND own.member_id = _member;
  error_code := CASE
    WHEN _current.selector = 'queue' THEN 'group_not_found'  -- a queue has no committed offsets
    WHEN _force OR (_generation IS NULL AND NOT _has_members) THEN NULL
    WHEN _current.group_id IS NULL THEN 'group_not_found'
    WHEN _current.selector = 'members' AND _owner <> coalesce(_member, '') THEN 'instance_fenced'
    WHEN _current.selector = 'members' AND _has_members AND _instance IS NOT NULL AND _owner IS NULL THEN 'member_not_found'
    WHEN NOT _is_member THEN 'member_not_found'
    WHEN uses_member_epoch THEN member_epoch_error(_current, _member, _generation, _log_ids, _partitions)
    WHEN _generation IS DISTINCT FROM coalesce(_epoch, _current.generation) THEN 'wrong_generation' END;
  IF error_code IS NOT NULL THEN
    status := 'rejected';
    fields := jsonb_strip_nulls(jsonb_build_object(
      'group', _group, 'member', _member, 'requested', _generation, 'current', _current.generation))::text;
    RETURN;
  END IF;

  SELECT array_agg(DISTINCT t.name) FILTER (WHERE t.name IS NOT NULL),
         array_agg(p.ordinal::int ORDER BY p.ordinal) FILTER (WHERE t.name IS NULL)
    INTO _topics, unknown
    FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS p (log_id, partition, ordinal)
    LEFT JOIN assignable_topics t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1;
  _topics := array_remove(_topics, '__consumer_offsets');  -- the other interfaces do not have it
  -- A group with broker-side assignment keeps its topics while it has members.
  IF _topics IS NOT NULL AND (_topics <@ _current.topics) IS NOT TRUE
     AND (_current.selector = 'members' OR NOT _has_members) THEN
    _current := add_group_topics(_group, _topics);
    IF _current.group_id IS NULL THEN
      RETURN;
    END IF;
  END IF;
  status := 'committed';
  phase := _current.phase;
  group_id := CASE WHEN _topics IS NOT NULL THEN _current.group_id END;
END
$$;

-- remove_offsets: deletes committed offsets of a group (Kafka's OffsetDelete).
--
-- Arguments: _group; _log_ids, _partitions  parallel arrays.
-- Returns:   whether the offsets were deleted.
-- Errors:    as check_no_running_sink().
-- Tables:    as commit_group_offsets(); topic_definitions (read), audit_events (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_offsets(_group text, _log_ids bigint[], _partitions int[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _size    CONSTANT int[] := ARRAY[cardinality(_log_ids)];
  _is_done boolean;
BEGIN
  PERFORM check_no_running_sink(_group);
  SELECT c.status = 'committed' INTO _is_done
    FROM commit_group_offsets(_group, NULL, NULL, true, _log_ids, _partitions, array_fill(NULL::bigint, _size),
                              array_fill(NULL::int, _size), array_fill(NULL::text, _size)) c;
  PERFORM audit('delete_offsets', 'group', _group,
                jsonb_build_object('topic', t.name, 'partitions', array_agg(p.partition ORDER BY p.partition)),
                CASE WHEN _is_done THEN 'ok' ELSE 'rejected' END)
     FROM unnest(_log_ids, _partitions) AS p (log_id, partition)
     JOIN topic_definitions t ON t.log_id = p.log_id
    GROUP BY t.name;
  RETURN _is_done;
END
$$;

-- commit_offsets: atomically commits a member's offsets for one topic. Offsets may only advance.
--
-- Arguments: _log_epoch  in which the member has read the records; checked unless NULL. They may have been lost since.
-- Returns:   a commit_result. A rejection is returned, not raised, so the rest of the commit batch succeeds.
-- Tables:    as check_commit_fence() and apply_offset_commit().
--
-- Runs at READ COMMITTED. It never waits for a group: during a rebalance the status tells the caller to retry.
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_offsets(
  _group text, _topic text, _member text, _generation bigint, _registration_epoch bigint,
  _partitions int[], _offsets bigint[], _log_epoch bigint DEFAULT NULL)
RETURNS pgcursus_internal.commit_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _fence pgcursus_internal.commit_fence;
  _error pg_catalog.jsonb;
BEGIN
  IF NOT pg_try_advisory_xact_lock_shared(group_lock_key(_group)) THEN
    RETURN commit_result_of('busy');
  ELSIF _log_epoch <> log_epoch() THEN
    RETURN commit_result_of('rejected', _code => 'history_changed', _fields => jsonb_build_object('group', _group)::text);
  END IF;
  _fence := check_commit_fence(_group, _topic, _member, _generation, _partitions,
                               _registration_epoch);
  IF _fence.code IS NULL THEN
    _error := apply_offset_commit(_fence, _group, _topic, _partitions, _offsets);
    IF _error IS NULL THEN
      RETURN commit_result_of('committed');
    END IF;
    _fence.code := _error ->> 'code';
    _fence.fields := _error -> 'fields';
  END IF;
  RETURN commit_result_of('rejected', _code => _fence.code, _fields => _fence.fields::text);
END
$$;

-- validate_commit: performs the checks of commit_offsets() for one partition, without committing.
--
-- Arguments: _offset  NULL: check only the membership.
-- Errors:    PC001 with the error codes of commit_offsets(); serialization_failure.
-- Tables:    as check_commit_fence() and offset_commit_error().
CREATE OR REPLACE FUNCTION pgcursus_internal.validate_commit(
  _group text, _topic text, _member text, _generation bigint, _registration_epoch bigint,
  _partition int, _offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _fence pgcursus_internal.commit_fence;
  _error pg_catalog.jsonb;
BEGIN
  _fence := check_commit_fence(_group, _topic, _member, _generation, ARRAY[_partition],
                               _registration_epoch);
  IF _fence.code IS NOT NULL THEN
    PERFORM raise_error(_fence.code, _fence.fields);
  END IF;
  _error := offset_commit_error(_fence, _group, _topic, ARRAY[_partition], ARRAY[_offset]);
  IF _error IS NOT NULL THEN
    PERFORM raise_error(_error ->> 'code', _error -> 'fields');
  END IF;
END
$$;

-- check_commit_fence: checks that a member may commit offsets for the given partitions.
--
-- Arguments: _topic  resolved by group_topic();
--            _registration_epoch  checked unless NULL.
-- Returns:   the group and log IDs, or an error code with fields. In order of precedence: group_not_found,
--            topic_not_assigned_to_group, group_epoch_mismatch, member_not_found, wrong_generation, not_owner.
-- Errors:    serialization_failure above READ COMMITTED after a concurrent change.
-- Tables:    group_definitions, group_members, topic_definitions (read).
--
-- The caller holds group_lock_key() in shared mode, so the result stays valid until the transaction ends. Above READ
-- COMMITTED the snapshot may predate that lock, so the row is locked too. Such a caller must lock the row before the
-- advisory lock, or it can deadlock with lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_commit_fence(
  _group text, _topic text, _member text, _generation bigint, _partitions int[],
  _registration_epoch bigint DEFAULT NULL)
RETURNS pgcursus_internal.commit_fence
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _fence     commit_fence;
  _selector  text;
  _topics    text[];
  _counts    int[];
  _current   bigint;
  _member_id text;
  _first     int;
  _count     int;
  _index     int;
  _partition int;
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM FROM group_definitions g WHERE g.name = _group FOR SHARE;
  END IF;
  SELECT g.group_id, g.registration_epoch, g.generation, g.selector, g.topics, g.partition_counts,
         m.member_id, m.first_position, m.position_count,
         (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic)
    INTO _fence.group_id, _fence.registration_epoch, _current, _selector, _topics, _counts,
         _member_id, _first, _count, _fence.log_id
    FROM group_definitions g
    LEFT JOIN group_members m ON m.group_id = g.group_id AND m.member_id = _member
   WHERE g.name = _group AND g.registered;

  _index := array_position(_topics, _topic);
  IF _index IS NULL AND group_topic(_topics, _topic) <> _topic THEN
    _index := 1;
    _fence.log_id := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topics[1]);
  END IF;
  IF _fence.group_id IS NULL THEN
    _fence.code := 'group_not_found';
    _fence.fields := jsonb_build_object('group', _group);
  ELSIF _index IS NULL THEN
    _fence.code := 'topic_not_assigned_to_group';
    _fence.fields := wrong_topic_fields(_selector, _topics, _topic);
  ELSIF _registration_epoch <> _fence.registration_epoch THEN
    _fence.code := 'group_epoch_mismatch';
    _fence.fields := jsonb_build_object('group', _group);
  ELSIF _member_id IS NULL THEN
    _fence.code := 'member_not_found';
    _fence.fields := jsonb_build_object('member', _member, 'group', _group);
  ELSIF _generation <> _current THEN
    _fence.code := 'wrong_generation';
    _fence.fields := jsonb_build_object('current', _current, 'requested', _generation,
                                        'group', _group, 'member', _member);
  END IF;
  IF _fence.code IS NOT NULL THEN
    RETURN _fence;
  END IF;

  IF _index > 1 THEN
    _first := _first - (SELECT sum(c.n)::int FROM unnest(_counts[:_index - 1]) AS c (n));
  END IF;
  FOREACH _partition IN ARRAY _partitions LOOP
    IF _partition < _first OR _partition >= _first + _count OR _partition >= _counts[_index] THEN
      _fence.code := 'not_owner';
      _fence.fields := jsonb_build_object('partition', _partition, 'member', _member,
                                          'group', _group, 'generation', _generation);
      IF _selector <> 'topic' THEN
        _fence.fields := _fence.fields || jsonb_build_object('topic', _topic);
      END IF;
      EXIT;
    END IF;
  END LOOP;
  RETURN _fence;
END
$$;

-- apply_offset_commit: atomically stores offsets of distinct partitions after a successful check_commit_fence().
--
-- Returns:   NULL on success; otherwise the result of offset_commit_error(), and nothing is stored.
-- Tables:    offset_commits (written), and as offset_commit_error().
CREATE OR REPLACE FUNCTION pgcursus_internal.apply_offset_commit(
  _fence pgcursus_internal.commit_fence, _group text, _topic text, _partitions int[], _offsets bigint[])
RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _error jsonb;
BEGIN
  -- Fast path: one offset, which advances and is within the log.
  PERFORM store_offsets(_fence.group_id, ARRAY[_fence.log_id], _partitions, _offsets)
    WHERE cardinality(_partitions) = 1
      AND NOT EXISTS (SELECT FROM offset_commits o
                       WHERE o.group_id = _fence.group_id AND o.log_id = _fence.log_id AND o.partition = _partitions[1]
                         AND o.next_offset >= _offsets[1])
      AND _offsets[1] <= (SELECT t.end_offset FROM partition_tail(_fence.log_id, _partitions[1]) t);
  IF FOUND THEN
    RETURN NULL;
  END IF;
  _error := offset_commit_error(_fence, _group, _topic, _partitions, _offsets);
  IF _error IS NULL THEN
    PERFORM store_offsets(_fence.group_id, array_agg(_fence.log_id), array_agg(c.partition), array_agg(c.next_offset))
       FROM (SELECT u.* FROM unnest(_partitions, _offsets) AS u (partition, next_offset) ORDER BY u.partition) c;
  END IF;
  RETURN _error;
END
$$;

-- offset_commit_error: validates offsets after a successful check_commit_fence().
--
-- Returns:   NULL if all are valid; otherwise {code, fields} for the first invalid one: offset_regression below the
--            committed offset, or offset_out_of_range beyond the log end, which would silently skip records.
-- Tables:    offset_commits, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_commit_error(
  _fence pgcursus_internal.commit_fence, _group text, _topic text, _partitions int[], _offsets bigint[])
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (
    SELECT CASE WHEN o.current > o.next_offset THEN
             jsonb_build_object('code', 'offset_regression', 'fields', jsonb_build_object('reason', format(
               'a committed offset cannot move backward: group=%s topic=%s partition=%s current=%s got=%s',
               _group, _topic, o.partition, o.current, o.next_offset)))
           ELSE
             jsonb_build_object('code', 'offset_out_of_range', 'fields', jsonb_build_object(
               'partition', o.partition, 'requested', o.next_offset,
               'earliest', o.earliest_offset, 'latest', o.end_offset))
           END
      FROM (SELECT c.partition, c.next_offset, c.ordinal, p.log_start_offset AS earliest_offset,
                   committed_offset((_fence).group_id, p.log_id, p.partition) AS current,
                   partition_end(p.log_id, p.partition) AS end_offset
              FROM unnest(_partitions, _offsets) WITH ORDINALITY AS c (partition, next_offset, ordinal)
              JOIN partition_states p ON p.log_id = (_fence).log_id AND p.partition = c.partition) o
     WHERE o.current > o.next_offset OR o.next_offset > o.end_offset
     ORDER BY o.ordinal
     LIMIT 1);
END
$$;

-- commit_result_of (private): builds a commit_result from named fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_result_of(
  _status pgcursus_internal.commit_status, _code text DEFAULT NULL, _fields text DEFAULT NULL)
RETURNS pgcursus_internal.commit_result
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_status, _code, _fields)::pgcursus_internal.commit_result
$$;

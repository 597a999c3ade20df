-- Consuming in SQL: the implementation of consume() and commit_offset().
--
-- Problem
--   An SQL worker's writes and its consumer offset must commit in one transaction, so that each record is processed
--   exactly once. Such workers are not members and send no heartbeats, so no rebalance can divide the partitions among
--   them.
--
-- Design
--   consume_as() takes the group's lock in shared mode, and tries the partitions in the order of lagging_partitions().
--   claim_partition() takes a partition's consumer lock until the transaction ends, and skips a partition that another
--   worker holds. consume_as() returns records of that one partition, and stores the next offset in the caller's
--   transaction. start_partitions() gives a group its first offsets. commit_offset_as() commits an offset explicitly,
--   as a member or for a group without members.
--
-- Invariants
--   * consume_as() reads a partition only under its consumer lock, and claim_partition() reads the committed offset
--     after it has the lock. worker_topic() requires READ COMMITTED, so that this read sees the previous holder's
--     commit.
--   * consume_as() reads no further than the last stable offset, and never returns an aborted record.
--   * A group never skips or repeats records silently. If its offset is outside the log, or has been lost and is not
--     the log start offset, consume_as() or start_partitions() calls fail_lost_position().
--   * check_standalone_commit() rejects a worker while the group has members.

-- consume_as: implements consume() for the role that _ticket proves; see verified_caller().
--
-- Returns:   the records. The last of several has the batch_id from begin_batch().
CREATE OR REPLACE FUNCTION pgcursus_internal.consume_as(
  _ticket text, "group" text, topic text, max_records int, max_bytes bigint)
RETURNS TABLE (consumed pgcursus.log_record, batch_id uuid)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _topic        pgcursus_internal.topic_definitions := worker_topic(verified_caller(_ticket), consume_as."group", consume_as.topic);
  _fence        pgcursus_internal.commit_fence;
  _setting_name pg_catalog.text;  -- name of the transaction-local setting that holds the caller's partition
  _partition    int;
  _has_started  boolean;  -- the result of start_partitions()
  _start        bigint;
  _earliest     bigint;
  _from         bigint;
  _end          bigint;
  _count        int := 0;
  _bytes        bigint := 0::bigint;
  _row          pg_catalog.record;
  _record       pgcursus.log_record;
BEGIN
  IF coalesce(consume_as.max_records, -1) < 0 OR coalesce(consume_as.max_bytes, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'max_records and max_bytes must not be null or negative';
  END IF;
  IF NOT try_lock_group(consume_as."group", _topic.name) THEN
    RETURN;
  END IF;
  _fence := check_standalone_commit(consume_as."group", _topic.name);
  IF _fence.code = 'group_not_found' THEN  -- the next call registers it again
    RETURN;
  ELSIF _fence.code IS NOT NULL THEN
    PERFORM fail_commit(consume_as."group", _fence);
  END IF;

  PERFORM keep_group_for_sql(consume_as."group");
  _setting_name := format('pgcursus.consumes_%s_%s', _fence.group_id, _fence.log_id);
  FOR _partition, _from, _end IN
    SELECT w.* FROM lagging_partitions(_fence.group_id, _fence.log_id, _topic.partition_count,
                                       nullif(current_setting(_setting_name, true), '')::int) w
  LOOP
    IF _from IS NULL AND _has_started IS NULL THEN
      _has_started := start_partitions(consume_as."group", _fence.group_id, _topic);
    ELSIF _from > _end THEN
      PERFORM fail_lost_position(consume_as."group", _topic.name, _partition, format(
        'its committed offset %s is beyond the log end offset %s', _from, _end));
    END IF;
    EXIT WHEN consume_as.max_records = 0;
    SELECT c.from_offset, c.end_offset INTO _from, _end
      FROM claim_partition(_fence.group_id, _fence.log_id, _partition) c;
    CONTINUE WHEN _from IS NULL;
    -- The loop reads dozens of records ahead, so the range ends with the batch that exceeds max_bytes.
    _end := least(_end, (
      SELECT s.last_offset + 1
        FROM (SELECT b.last_offset, sum(b.byte_count) OVER (ORDER BY b.base_offset ROWS UNBOUNDED PRECEDING) AS bytes
                FROM record_batches b
               WHERE b.log_id = _fence.log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _end
                 AND b.kind = batch_kind('data') AND b.record_count > 0
                 AND (b.transaction_id IS NULL
                      OR (SELECT x.state FROM transaction_states x WHERE x.transaction_id = b.transaction_id) = 'committed')
               ORDER BY b.base_offset
               LIMIT consume_as.max_records::bigint + 64) s
       WHERE s.bytes > consume_as.max_bytes
       LIMIT 1));
    -- Find the first batch and read from it in one statement. Between two statements, it could be merged into an
    -- earlier batch.
    FOR _row IN
      SELECT ROW(_topic.name, r.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at,
                 r.producer_id, r.producer_epoch, r.sequence, r.transaction_state, r.is_control,
                 r.event_type, r.schema_version, r.aggregate_version, r.metadata, r.headers)::log_record AS log_record,
             r.unsupported_codec,
             record_size(r.key, r.payload, r.header_block, r.event_type, r.metadata, _producer_id => r.producer_id) AS byte_count
        FROM record_rows r
       WHERE r.log_id = _fence.log_id AND r.partition = _partition AND r.base_offset < _end
         AND r.base_offset >= coalesce((SELECT b.base_offset
                                          FROM record_batches b
                                         WHERE b.log_id = _fence.log_id AND b.partition = _partition
                                           AND b.base_offset <= _from
                                         ORDER BY b.base_offset DESC
                                         LIMIT 1), _from)
         AND r."offset" >= _from AND r."offset" < _end
         AND NOT r.is_control AND r.transaction_state IS DISTINCT FROM 'aborted'
       ORDER BY r.base_offset  -- by index, so the records of a batch stay in order
       LIMIT consume_as.max_records::bigint + 1
    LOOP
      _record := _row.log_record;
      _bytes := _bytes + _row.byte_count;
      IF _count = consume_as.max_records OR _record.transaction_state = 'open'
         OR (_count > 0 AND (_bytes > consume_as.max_bytes OR _row.unsupported_codec IS NOT NULL)) THEN
        _end := _record."offset";
        EXIT;
      ELSIF _row.unsupported_codec IS NOT NULL THEN
        PERFORM fail_unsupported_codec(_topic.name, _partition, _record."offset", _row.unsupported_codec);
      END IF;
      IF _count > 0 THEN  -- it is now known not to be the last
        RETURN NEXT;
      END IF;
      consumed := _record;
      _count := _count + 1;
    END LOOP;
    -- Checked after reading, so that a concurrent removal is noticed too.
    SELECT p.log_start_offset, p.earliest_offset INTO _start, _earliest
      FROM partition_states p
     WHERE p.log_id = _fence.log_id AND p.partition = _partition;
    IF _from < _start THEN
      PERFORM fail_lost_position(consume_as."group", _topic.name, _partition, format(
        'offsets %s to %s were removed before it consumed them', _from, _start - 1));
    ELSIF _from < _earliest THEN
      PERFORM fail_offloaded(_fence.log_id, _partition, _from, format(
        'Choose where group "%s" continues in each partition, with commit_offset().', consume_as."group"));
    END IF;

    -- The offset also advances over control records and aborted records.
    IF _end > _from THEN
      PERFORM store_offsets(_fence.group_id, ARRAY[_fence.log_id], ARRAY[_partition], ARRAY[_end]);
    END IF;
    IF _count > 0 THEN
      PERFORM set_config(_setting_name, _partition::text, true);
      batch_id := CASE WHEN _count > 1 THEN begin_batch(consume_as."group", _count) END;
      RETURN NEXT;
      RETURN;
    END IF;
  END LOOP;
END
$$;

-- worker_topic: returns the definition of a topic that a caller may consume in a group.
-- Errors:    as readable_topic(); insufficient_privilege if a role may not execute read(), or use the group;
--            object_not_in_prerequisite_state above READ COMMITTED; as check_group_name().
-- Tables:    topic_definitions, batch_storage_guard (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.worker_topic(_caller pgcursus_internal.sql_caller, _group text, _topic text)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _role  name;
  _found topic_definitions;
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'consume() and work queues require isolation level READ COMMITTED',
      HINT = 'An older snapshot would not show the offsets committed by other workers.';
  END IF;
  FOREACH _role IN ARRAY _caller.roles LOOP
    IF NOT may_read_records(_role) THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
        MESSAGE = format('role "%s" is not allowed to read records', _role),
        HINT = 'consume() and take() require the privileges of both pgcursus_reader and pgcursus_writer.';
    END IF;
  END LOOP;
  SELECT t.* INTO _found FROM topic_definitions t, batch_storage_guard WHERE t.name = _topic;
  IF FOUND AND is_group_name(_group) AND find_denial(_caller, 'consume', 'group', _group) IS NULL
     AND find_denial(_caller, 'consume', 'topic', _topic, _found) IS NULL THEN
    RETURN _found;
  END IF;
  PERFORM check_group_name(_group), authorize(_caller, 'consume', 'group', _group);  -- these find the error
  RETURN readable_topic(_caller, 'consume', _topic, NULL);
END
$$;

-- check_standalone_commit: checks that a non-member may commit offsets of a topic for a registered group.
--
-- Returns:   as check_commit_fence(), with the errors group_in_use (it has members), group_differs (it is a queue),
--            topic_not_assigned_to_group, and group_not_found (it was deleted or has expired before the caller locked it).
-- Tables:    group_definitions, group_members, topic_definitions (read).
--
-- The caller holds the group's advisory lock and, above READ COMMITTED, its row lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_standalone_commit(_group text, _topic text)
RETURNS pgcursus_internal.commit_fence
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current group_definitions;
  _fence   commit_fence;
BEGIN
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group;
  _fence.group_id := _current.group_id;
  _fence.registration_epoch := _current.registration_epoch;
  SELECT t.log_id INTO _fence.log_id FROM topic_definitions t WHERE t.name = _topic;
  PERFORM FROM group_members m WHERE m.group_id = _current.group_id;
  IF FOUND THEN
    _fence.code := 'group_in_use';
    _fence.fields := jsonb_build_object('group', _group);
  ELSIF _current.registered IS NOT TRUE THEN
    _fence.code := 'group_not_found';
    _fence.fields := jsonb_build_object('group', _group);
  ELSIF _current.selector = 'queue' THEN
    _fence.code := 'group_differs';
    _fence.fields := jsonb_build_object('reason', format('group "%s" is a work queue: use take()', _group));
  ELSIF _topic <> ALL (_current.topics) THEN
    _fence.code := 'topic_not_assigned_to_group';
    _fence.fields := wrong_topic_fields(_current.selector, _current.topics, _topic);
  END IF;
  RETURN _fence;
END
$$;

-- claim_partition: locks a partition for one worker of a consumer group until the transaction ends.
--
-- Arguments: _group_id  the group's ID, which changes when the name is registered again; _log_id, _partition.
-- Returns:   from_offset  the group's committed offset, which may be below the log start offset; end_offset  the last
--            stable offset. Both are NULL, and no lock is held, if another worker has the partition, the group has no
--            offset, or there is nothing to read.
-- Errors:    none.
-- Tables:    offset_commits, partition_states, record_batches, transaction_partitions (read).
--
-- The offsets are read under the lock, because another worker may have just committed.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_partition(
  _group_id bigint, _log_id bigint, _partition int, OUT from_offset bigint, OUT end_offset bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF NOT pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition)) THEN
    RETURN;
  END IF;
  SELECT (SELECT o.next_offset
            FROM offset_commits o
           WHERE o.group_id = _group_id AND o.log_id = _log_id AND o.partition = _partition
           ORDER BY o.next_offset DESC
           LIMIT 1), p.committed_limit INTO from_offset, end_offset
    FROM partition_tail(_log_id, _partition) p;
  SELECT least(end_offset, min(x.first_offset)) INTO end_offset
    FROM transaction_partitions x
   WHERE x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved AND x.first_offset >= from_offset;
  IF from_offset < end_offset THEN
    RETURN;
  END IF;
  -- Rolling back the subtransaction is the only way to release a transaction-level lock early.
  RAISE EXCEPTION USING ERRCODE = 'no_data_found';
EXCEPTION WHEN no_data_found THEN
  from_offset := NULL;
  end_offset := NULL;
END
$$;

-- commit_offset_as: implements commit_offset() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_offset_as(
  _ticket text, "group" text, topic text, partition int, next_offset bigint, member text, generation bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller            CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _topic             pgcursus_internal.topic_definitions;
  _current           pgcursus_internal.group_definitions;
  _fence             pgcursus_internal.commit_fence;
  _error             pg_catalog.jsonb;
  _is_read_committed CONSTANT boolean := current_setting('transaction_isolation') = 'read committed';
  _locks_row         boolean := NOT _is_read_committed;
BEGIN
  PERFORM force_synchronous_commit();
  _topic := readable_topic(_caller, 'commit_offsets', commit_offset_as.topic, coalesce(commit_offset_as.partition, -1));
  IF commit_offset_as.next_offset IS NULL OR commit_offset_as.next_offset < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'next_offset must not be negative';
  END IF;
  PERFORM check_group_name(commit_offset_as."group");
  PERFORM authorize(_caller, 'commit_offsets', 'group', commit_offset_as."group");
  IF (commit_offset_as.member IS NULL) <> (commit_offset_as.generation IS NULL) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'member and generation must be specified together';
  END IF;

  -- Lock order: the row, then the advisory lock. Above READ COMMITTED the row must be locked, because the snapshot may
  -- predate the wait for the advisory lock.
  IF _is_read_committed THEN
    PERFORM FROM group_definitions g WHERE g.name = commit_offset_as."group" AND g.registered;
  ELSE
    PERFORM FROM group_definitions g
      WHERE g.name = commit_offset_as."group" AND (g.registered OR commit_offset_as.member IS NOT NULL)
        FOR SHARE;
  END IF;
  IF NOT FOUND AND commit_offset_as.member IS NULL THEN
    _locks_row := true;
    IF (lock_group_row(commit_offset_as."group")).registered IS NOT TRUE THEN
      _current := lock_group(commit_offset_as."group");
      PERFORM store_group(_current, commit_offset_as."group", 'topic', _topic.name, ARRAY[_topic.name], _in_sql => true);
    END IF;
  END IF;
  -- An ending transaction releases the row lock just before its advisory lock, so a caller that waited for the row must
  -- wait here too instead of failing. This cannot deadlock: holders of the advisory lock already have the row.
  IF _locks_row THEN
    PERFORM pg_advisory_xact_lock_shared(group_lock_key(commit_offset_as."group"));
  ELSIF NOT pg_try_advisory_xact_lock_shared(group_lock_key(commit_offset_as."group")) THEN
    RAISE EXCEPTION USING ERRCODE = 'lock_not_available',
      MESSAGE = format('group "%s" is being rebalanced or created', commit_offset_as."group"),
      HINT = 'Retry the transaction.';
  END IF;

  IF commit_offset_as.member IS NULL THEN
    _fence := check_standalone_commit(commit_offset_as."group", _topic.name);
    IF _fence.code = 'group_not_found' THEN
      RAISE EXCEPTION USING ERRCODE = 'lock_not_available',
        MESSAGE = format('group "%s" was deleted concurrently', commit_offset_as."group"),
        HINT = 'Retry the transaction.';
    ELSIF _fence.code = 'topic_not_assigned_to_group' THEN
      PERFORM restore_group_topic(commit_offset_as."group", _topic.name);
      _fence := check_standalone_commit(commit_offset_as."group", _topic.name);
    END IF;
  ELSE
    _fence := check_commit_fence(commit_offset_as."group", _topic.name, commit_offset_as.member,
                                 commit_offset_as.generation, ARRAY[commit_offset_as.partition]);
  END IF;
  IF _fence.code IS NOT NULL THEN
    PERFORM fail_commit(commit_offset_as."group", _fence);
  ELSIF commit_offset_as.member IS NULL THEN
    PERFORM keep_group_for_sql(commit_offset_as."group");
  END IF;
  _error := apply_offset_commit(_fence, commit_offset_as."group", _topic.name,
                                  ARRAY[commit_offset_as.partition], ARRAY[commit_offset_as.next_offset]);
  IF _error IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = coalesce(_error #>> '{fields,reason}',
                         format('offset %s is beyond the end of partition %s of topic "%s" (log end offset %s)',
                                commit_offset_as.next_offset, commit_offset_as.partition, _topic.name,
                                _error #>> '{fields,latest}'));
  END IF;
END
$$;

-- fail_commit: raises the SQL API error for a failed check_standalone_commit() or check_commit_fence().
--
-- Errors:    invalid_parameter_value for a topic that the group does not consume; object_in_use if the group has
--            members and the caller is not one; otherwise object_not_in_prerequisite_state.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_commit(_group text, _fence pgcursus_internal.commit_fence)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _fence.code = 'topic_not_assigned_to_group' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" does not consume topic "%s"', _group, _fence.fields ->> 'actual'),
      DETAIL = coalesce('The group was registered for topic "' || (_fence.fields ->> 'expected') || '".',
                        'The group was registered for other topics.'),
      HINT = format('Use a separate group for each topic, such as "%s-%s".', _group, _fence.fields ->> 'actual');
  END IF;
  RAISE EXCEPTION USING
    ERRCODE = CASE _fence.code WHEN 'group_in_use' THEN 'object_in_use' ELSE 'object_not_in_prerequisite_state' END,
    MESSAGE = CASE _fence.code
                WHEN 'group_in_use' THEN format('group "%s" has active members', _group)
                WHEN 'group_differs' THEN _fence.fields ->> 'reason'
                ELSE format('cannot commit offsets for group "%s": %s', _group, _fence.code) END,
    DETAIL = _fence.fields::text;
END
$$;

-- lagging_partitions (private): the partitions in which a group has consumer lag or no valid offset, in the order to try them.
--
-- Arguments: _group_id, _log_id, _partition_count; _current  the partition that the caller has locked, or NULL.
-- Returns:   those without a committed offset first, then _current, then the others, least recently committed first.
--            next_offset is the committed offset, and end_offset the log end offset.
--            A partition may turn out to be locked or to have only uncommitted records.
-- Errors:    none.
-- Tables:    offset_commits (read), and as partition_tails().
CREATE OR REPLACE FUNCTION pgcursus_internal.lagging_partitions(_group_id bigint, _log_id bigint, _partition_count int, _current int)
RETURNS TABLE (partition int, next_offset bigint, end_offset bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT p.partition, done.next_offset, p.end_offset
    FROM topic_tails(_log_id, _partition_count) p
    LEFT JOIN LATERAL (
          SELECT o.next_offset, o.committed_at
            FROM offset_commits o
           WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
           ORDER BY o.next_offset DESC
           LIMIT 1) done ON true
   WHERE done.next_offset IS NULL OR done.next_offset NOT BETWEEN p.high_watermark AND p.end_offset
   ORDER BY done.next_offset IS NOT NULL, p.partition = _current DESC NULLS LAST, done.committed_at, p.partition;
END
$$;

-- start_partitions (private): commits the log start offset in the partitions of a topic in which a group has no offset yet.
--
-- Arguments: _group, _group_id  a group whose advisory lock the caller holds; _topic.
-- Returns:   false if another transaction is doing the same.
-- Errors:    as fail_lost_position().
-- Tables:    partition_states, lost_offsets (read), offset_commits (written).
--
-- With a position in every partition, consume() also notices records that are removed before the group's first one.
CREATE OR REPLACE FUNCTION pgcursus_internal.start_partitions(
  _group text, _group_id bigint, _topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _lost lost_offsets;
BEGIN
  IF NOT pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _topic.log_id, -1)) THEN
    RETURN false;
  END IF;
  SELECT l.* INTO _lost
    FROM lost_offsets l
    JOIN partition_states p USING (log_id, partition)
   WHERE l.group_name = _group AND l.log_id = _topic.log_id AND l.next_offset <> p.log_start_offset
     AND committed_offset(_group_id, l.log_id, l.partition) IS NULL
   ORDER BY l.partition
   LIMIT 1;
  IF FOUND THEN
    PERFORM fail_lost_position(_group, _topic.name, _lost.partition, format(
      'its committed offset %s expired or was deleted at %s', _lost.next_offset, date_trunc('second', _lost.lost_at)));
  END IF;
  PERFORM store_offsets(_group_id, array_agg(p.log_id), array_agg(p.partition), array_agg(p.log_start_offset))
     FROM (SELECT s.* FROM partition_states s WHERE s.log_id = _topic.log_id ORDER BY s.partition) p
    WHERE committed_offset(_group_id, p.log_id, p.partition) IS NULL;
  RETURN true;
END
$$;

-- fail_lost_position (private): raises the error for a group that could only continue by repeating or skipping records.
--
-- Errors:    object_not_in_prerequisite_state.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_lost_position(_group text, _topic text, _partition int, _reason text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
    MESSAGE = format('group "%s" cannot continue in partition %s of topic "%s": %s', _group, _partition, _topic, _reason),
    HINT = 'Choose where it continues, with commit_offset() or reset_offset().';
END
$$;

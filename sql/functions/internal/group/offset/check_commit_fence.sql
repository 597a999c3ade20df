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

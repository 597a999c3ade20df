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
  SELECT count(*) > 0, coalesce(bool_or(m.member_id = _member), false), min(m.member_id) FILTER (WHERE m.instance_id = _instance),
         max(m.member_epoch) FILTER (WHERE m.member_id = _member),
         bool_or(m.member_id = _member AND m.protocols IS NULL AND _current.group_type IS NOT NULL)
    INTO _has_members, _is_member, _owner, _epoch, uses_member_epoch
    FROM group_members m
   WHERE m.group_id = _current.group_id;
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

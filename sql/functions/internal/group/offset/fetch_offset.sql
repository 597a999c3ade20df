-- fetch_offset: returns a group's committed offset for a partition, and its registration epoch.
--
-- Returns:   next_offset is NULL if there is none or the partition does not exist. For a queue, queue_start().
-- Errors:    PC001 group_not_found {group}, topic_not_assigned_to_group.
-- Tables:    group_definitions, topic_definitions, offset_commits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_offset(
  _group text, _topic text, _partition int, OUT next_offset bigint, OUT registration_epoch bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current pgcursus_internal.group_definitions;
  _name    pg_catalog.text;
BEGIN
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group AND g.registered;
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  _name := group_topic(_current.topics, _topic);
  PERFORM require_group_topic(_current, _name);
  registration_epoch := _current.registration_epoch;
  next_offset := (SELECT CASE _current.selector WHEN 'queue' THEN queue_start(_current.group_id, t.log_id, _partition)
                                                ELSE committed_offset(_current.group_id, t.log_id, _partition) END
                    FROM topic_definitions t
                   WHERE t.name = _name);
END
$$;

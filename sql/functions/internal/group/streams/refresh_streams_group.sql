-- refresh_streams_group: applies changes of topics and group configs to a locked streams group.
--
-- Returns:   whether anything has changed, in which case the caller bumps the group epoch.
-- Tables:    group_definitions, streams_groups, streams_subtopologies (written), topic_definitions, group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.refresh_streams_group(_g pgcursus_internal.group_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _hash     CONSTANT bigint := topic_metadata_hash(_g.subscribed_topics);
  _replicas CONSTANT int := group_config(_g.name, 'streams.num.standby.replicas')::int;
  _tags     CONSTANT text[] := array_remove(
    regexp_split_to_array(group_config(_g.name, 'streams.rack.aware.assignment.tags'), ' *, *'), '');
  _resolved record;
BEGIN
  UPDATE streams_groups s SET (standby_replicas, rack_tags) = (_replicas, _tags)
   WHERE s.group_id = _g.group_id AND (s.standby_replicas, s.rack_tags) <> (_replicas, _tags);
  IF _hash = _g.metadata_hash THEN
    RETURN FOUND;
  END IF;

  SELECT r.* INTO _resolved FROM resolve_streams_topology(streams_topology(_g.group_id)) r;
  UPDATE streams_groups s
     SET (status, status_detail, partition_counts) = (_resolved.status, left(_resolved.detail, 2000), _resolved.counts)
   WHERE s.group_id = _g.group_id;
  UPDATE streams_subtopologies s
     SET task_count = CASE WHEN _resolved.status IS NULL THEN streams_task_count(s.definition, _resolved.counts) ELSE 0 END
   WHERE s.group_id = _g.group_id;
  UPDATE group_definitions g SET metadata_hash = _hash WHERE g.name = _g.name;
  PERFORM classic_group_add_subscription(
    _g, ARRAY(SELECT unnest(s.input_topics) FROM streams_subtopologies s WHERE s.group_id = _g.group_id), 'streams');
  RETURN true;
END
$$;

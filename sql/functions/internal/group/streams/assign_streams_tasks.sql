-- assign_streams_tasks: computes the target assignment of a locked streams group, unless it is current or must wait.
--
-- Returns:   delay  NULL, or why the assignment is out of date; assigned  the group's row.
-- Tables:    group_definitions, streams_groups (written), and as assign_active_tasks() and assign_standby_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.assign_streams_tasks(
  _g pgcursus_internal.group_definitions, _may_delay boolean,
  OUT delay text, OUT assigned pgcursus_internal.group_definitions)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _s streams_groups;
BEGIN
  assigned := _g;
  IF _g.assignment_epoch = _g.generation THEN
    RETURN;
  END IF;
  SELECT s.* INTO STRICT _s FROM streams_groups s WHERE s.group_id = _g.group_id;
  delay := CASE WHEN _s.assigned_at IS NULL THEN 'streams.initial.rebalance.delay.ms' ELSE 'streams.assignment.interval.ms' END;
  IF _may_delay AND clock_timestamp() < coalesce(_s.assigned_at, _s.started_at) + group_config(_g.name, delay)::int * interval '1 ms' THEN
    delay := 'the assignment is delayed by ' || delay;
    RETURN;
  END IF;

  delay := NULL;
  PERFORM assign_active_tasks(_g.group_id);
  PERFORM assign_standby_tasks(_s);
  -- A member that has left may have had an endpoint.
  UPDATE streams_groups s SET (assigned_at, endpoint_epoch) = (clock_timestamp(), s.endpoint_epoch + sign(s.endpoint_epoch))
   WHERE s.group_id = _g.group_id;
  UPDATE group_definitions g SET (assignment_epoch, last_rebalance) = (g.generation, clock_timestamp())
   WHERE g.name = _g.name
  RETURNING g.* INTO assigned;
END
$$;

-- bump_group_epoch: increments the epoch of a locked group that has a group_type, and returns its row.
--
-- Tables:    group_definitions, group_assignments (written), group_members (read).
--
-- The target assignment is then out of date, and the next heartbeat computes a new one.
CREATE OR REPLACE FUNCTION pgcursus_internal.bump_group_epoch(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _is_empty CONSTANT boolean := NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id);
BEGIN
  IF _is_empty THEN
    DELETE FROM group_assignments a WHERE a.group_id = _g.group_id;
  END IF;
  UPDATE group_definitions g
     SET generation = g.generation + 1,
         assignment_epoch = CASE WHEN _is_empty THEN g.generation + 1 ELSE g.assignment_epoch END,
         emptied_at = CASE WHEN _is_empty THEN clock_timestamp() END
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  PERFORM notify_brokers('control', 'group ' || _g.name);
  RETURN _g;
END
$$;

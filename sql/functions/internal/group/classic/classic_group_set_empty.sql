-- classic_group_set_empty: marks a locked classic group as empty and increments its generation. Its offsets are kept.
--
-- Tables:    group_definitions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_set_empty(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  UPDATE group_definitions g
     SET (generation, phase, phase_deadline, protocol, leader_id, emptied_at) =
         (g.generation + 1, NULL, NULL, NULL, NULL, clock_timestamp())
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  PERFORM notify_brokers('control', 'group ' || _g.name);
  RETURN _g;
END
$$;

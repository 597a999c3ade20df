-- classic_group_begin_join: starts the join phase of a locked classic group and returns its row.
--
-- Arguments: _first_wait_ms  the initial rebalance delay (KIP-134) if the group was empty; otherwise NULL.
-- Tables:    group_definitions (written), and as begin_rebalance().
--
-- A group that was empty keeps emptied_at until the join completes.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_begin_join(_g pgcursus_internal.group_definitions, _first_wait_ms int)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _first_wait_ms IS NULL THEN
    PERFORM begin_rebalance(_g.name);
    SELECT g.* INTO STRICT _g FROM group_definitions g WHERE g.name = _g.name;
  ELSE
    UPDATE group_definitions g
       SET (phase, phase_deadline, emptied_at) =
           ('joining', clock_timestamp() + _first_wait_ms * interval '1 millisecond',
            coalesce(g.emptied_at, clock_timestamp()))
     WHERE g.name = _g.name
    RETURNING g.* INTO STRICT _g;
  END IF;
  RETURN _g;
END
$$;

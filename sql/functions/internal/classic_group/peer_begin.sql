-- peer_begin: calls the members of a group to join its next generation.
--
-- Arguments: _g  the locked group;
--            _first_wait_ms  it was empty: how long it waits for others, even when all that are there have joined;
--                            NULL: it was not.
-- Returns:   the group's row.
-- Errors:    none.
-- Tables:    group_definitions (written), and as begin_rebalance().
--
-- A group that was empty keeps emptied_at until it has members that have joined.
CREATE OR REPLACE FUNCTION pgcursus.peer_begin(_g pgcursus.group_definitions, _first_wait_ms int)
RETURNS pgcursus.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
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

-- group_generation: how often the members of a group have changed.
--
-- Arguments: _group.
-- Returns:   NULL: there is no such group.
-- Errors:    none.
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus.group_generation(_group text)
RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT g.generation FROM group_definitions g WHERE g.name = _group AND g.registered
$$;

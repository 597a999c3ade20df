-- streams_topology: returns the subtopologies of a group, as its first member sent them.
--
-- Tables:    streams_subtopologies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_topology(_group_id bigint)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(jsonb_agg(s.definition ORDER BY s.source_id), '[]') FROM streams_subtopologies s WHERE s.group_id = _group_id
$$;

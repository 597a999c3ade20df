-- streams_report_differs: tests whether a member reports other tasks than it is assigned.
--
-- Arguments: _role  active or standby; _tasks  for decode_streams_tasks(), in any order and grouping.
-- Returns:   NULL if _tasks is NULL.
-- Tables:    as decode_streams_tasks() and streams_member_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_report_differs(_group_id bigint, _member text, _role text, _tasks jsonb)
RETURNS boolean
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN EXISTS (SELECT
                   FROM (SELECT r.* FROM decode_streams_tasks(_group_id, _tasks) d,
                                         unnest(d.sources, d.partitions) AS r (source_id, partition)) reported
                   FULL JOIN streams_member_tasks(_group_id, _member, _role) assigned USING (source_id, partition)
                  WHERE reported.source_id IS NULL OR assigned.source_id IS NULL);
END
$$;

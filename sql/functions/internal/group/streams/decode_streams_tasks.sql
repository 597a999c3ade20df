-- decode_streams_tasks: converts tasks from [[subtopology ID, [partition, ...]], ...] to parallel arrays.
--
-- Returns:   NULL arrays for NULL. An unknown subtopology has the source 0.
-- Tables:    streams_subtopologies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_streams_tasks(_group_id bigint, _tasks jsonb, OUT sources bigint[], OUT partitions int[])
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  SELECT coalesce(array_agg(coalesce(s.source_id, 0)), '{}'), coalesce(array_agg(p.partition::int), '{}') INTO sources, partitions
    FROM jsonb_array_elements(_tasks) AS t (entry)
   CROSS JOIN jsonb_array_elements(t.entry -> 1) AS p (partition)
    LEFT JOIN streams_subtopologies s ON s.group_id = _group_id AND s.name = t.entry ->> 0;
END
$$;

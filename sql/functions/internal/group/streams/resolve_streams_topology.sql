-- resolve_streams_topology: compares a valid topology with the topics that exist.
--
-- Returns:   status, detail  see streams_groups;
--            counts  an object with the number of partitions that each topic has or needs.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.resolve_streams_topology(_subtopologies jsonb, OUT status text, OUT detail text, OUT counts jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _max_tasks CONSTANT int := 20000;  -- bounds the work of the assignor
  _tasks     bigint;
BEGIN
  SELECT 'source topics are missing: ' || string_agg(DISTINCT n.name, ', ') INTO detail
    FROM jsonb_array_elements(_subtopologies) AS s (definition), jsonb_array_elements_text(s.definition -> 'sources') AS n (name)
   WHERE NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = n.name);
  IF detail IS NOT NULL THEN
    status := 'missing_source_topics';
    RETURN;
  END IF;

  SELECT c.counts, c.mismatch INTO counts, detail
    FROM streams_copartition(_subtopologies, streams_repartition_counts(_subtopologies)) c;
  SELECT counts || coalesce(jsonb_object_agg(c.name, c.count), '{}') INTO counts
    FROM (SELECT t.definition ->> 'name', max(tasks.count)
            FROM jsonb_array_elements(_subtopologies) AS s (definition),
                 streams_task_count(s.definition, counts) AS tasks (count),
                 jsonb_array_elements(s.definition -> 'changelogs') AS t (definition)
           GROUP BY 1) AS c (name, count);
  SELECT sum(streams_task_count(s.definition, counts)) INTO _tasks FROM jsonb_array_elements(_subtopologies) AS s (definition);
  detail := coalesce(
    detail,
    (SELECT format('internal topic "%s" has %s partitions, but the topology needs %s', t.name, t.partition_count, counts -> t.name)
       FROM streams_internal_topics(_subtopologies) i JOIN topic_definitions t ON t.name = i.name
      WHERE t.partition_count <> (counts -> t.name)::int
      ORDER BY t.name
      LIMIT 1),
    CASE WHEN _tasks > _max_tasks THEN format('the topology has %s tasks, but at most %s are supported', _tasks, _max_tasks) END);
  IF detail IS NOT NULL THEN
    status := 'incorrectly_partitioned_topics';
    RETURN;
  END IF;

  SELECT 'internal topics are missing: ' || string_agg(i.name, ', ' ORDER BY i.name COLLATE "C") INTO detail
    FROM streams_internal_topics(_subtopologies) i
   WHERE NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = i.name);
  status := CASE WHEN detail IS NOT NULL THEN 'missing_internal_topics' END;
END
$$;

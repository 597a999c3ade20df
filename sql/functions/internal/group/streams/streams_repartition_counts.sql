-- streams_repartition_counts: derives the partition counts of a topology's source and repartition topics.
--
-- Returns:   an object from topic names to partition counts. A missing source topic counts as one partition. A
--            repartition topic is absent if no path leads to it from a topic with a known count.
-- Tables:    topic_definitions (read).
--
-- Unless the topology fixes its count, a repartition topic gets one partition per task of the subtopology that writes it.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_repartition_counts(_subtopologies jsonb)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  -- The input topics of each subtopology as an array literal; NULL once its sinks have counts.
  _inputs text[] := ARRAY(SELECT streams_input_topics(s.definition)::text
                            FROM jsonb_array_elements(_subtopologies) AS s (definition));
  _counts jsonb;
  _before jsonb;
BEGIN
  SELECT coalesce(jsonb_object_agg(known.name, known.count), '{}') INTO _counts
    FROM (SELECT n.name, coalesce(t.partition_count, 1)
            FROM jsonb_array_elements(_subtopologies) AS s (definition)
           CROSS JOIN jsonb_array_elements_text(s.definition -> 'sources') AS n (name)
            LEFT JOIN topic_definitions t ON t.name = n.name
           UNION ALL
          SELECT i.name, (i.definition -> 'partitions')::int
            FROM streams_internal_topics(_subtopologies) i
           WHERE (i.definition -> 'partitions')::int > 0) AS known (name, count);
  WHILE _counts IS DISTINCT FROM _before LOOP
    _before := _counts;
    FOR _index IN 1 .. cardinality(_inputs) LOOP
      CONTINUE WHEN (_counts ?| _inputs[_index]::text[]) IS NOT TRUE;  -- a long chain needs many passes
      _inputs[_index] := NULL;
      SELECT coalesce(jsonb_object_agg(n.name, tasks.count) || _counts, _counts) INTO _counts
        FROM streams_task_count(_subtopologies -> (_index - 1), _counts) AS tasks (count),
             jsonb_array_elements_text(_subtopologies -> (_index - 1) -> 'sinks') AS n (name)
       WHERE tasks.count IS NOT NULL;
    END LOOP;
  END LOOP;
  RETURN _counts;
END
$$;

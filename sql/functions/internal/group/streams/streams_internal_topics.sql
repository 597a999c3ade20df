-- streams_internal_topics: returns the repartition and changelog topics of a topology, each once.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_internal_topics(_subtopologies jsonb)
RETURNS TABLE (name text, definition jsonb)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT DISTINCT ON (1) t.definition ->> 'name', t.definition
    FROM jsonb_array_elements(_subtopologies) AS s (definition),
         jsonb_array_elements((s.definition -> 'repartitions') || (s.definition -> 'changelogs')) AS t (definition)
   ORDER BY 1, 2
$$;

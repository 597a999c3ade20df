-- streams_topology_error: checks the structure of a topology.
--
-- Returns:   NULL, or an error message.
-- Tables:    as streams_repartition_counts().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_topology_error(_subtopologies jsonb)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _counts CONSTANT jsonb := streams_repartition_counts(_subtopologies);
BEGIN
  RETURN coalesce(
    (SELECT format('duplicate subtopology ID "%s"', s.definition ->> 'id')
       FROM jsonb_array_elements(_subtopologies) AS s (definition)
      GROUP BY s.definition ->> 'id' HAVING count(*) > 1
      LIMIT 1),
    (SELECT format('subtopology "%s" has no source topics', s.definition ->> 'id')
       FROM jsonb_array_elements(_subtopologies) AS s (definition)
      WHERE streams_input_topics(s.definition) = '{}'
      LIMIT 1),
    (SELECT format('cannot determine the number of partitions of repartition topic "%s": no source topic leads to it', i.topic)
       FROM jsonb_array_elements(_subtopologies) AS s (definition), unnest(streams_input_topics(s.definition)) AS i (topic)
      WHERE NOT _counts ? i.topic
      LIMIT 1));
END
$$;

-- streams_input_topics: returns the source topics and repartition source topics of a subtopology.
--
-- Arguments: _subtopology  as streams_subtopologies.definition.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_input_topics(_subtopology jsonb)
RETURNS text[]
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ARRAY(SELECT jsonb_array_elements_text(_subtopology -> 'sources')
               UNION
               SELECT jsonb_array_elements(_subtopology -> 'repartitions') ->> 'name')
$$;

-- topics_of_pattern: returns the names of the topics that match a pattern, in bytewise order; NULL if there are none.
--
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topics_of_pattern(_pattern text)
RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT array_agg(t.name ORDER BY t.name)
    FROM topic_definitions t
   WHERE matches_pattern(t.name, _pattern)
$$;

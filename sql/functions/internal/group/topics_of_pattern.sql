-- topics_of_pattern: the topics whose names a pattern matches.
--
-- Arguments: _pattern  as matches_pattern().
-- Returns:   their names in bytewise order; NULL when there is none.
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus.topics_of_pattern(_pattern text)
RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT array_agg(t.name ORDER BY t.name)
    FROM topic_definitions t
   WHERE matches_pattern(t.name, _pattern)
$$;

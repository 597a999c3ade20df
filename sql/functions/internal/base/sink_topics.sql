-- sink_topics: the distinct topics in the configs of a sink connector, sorted; none for a source.
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_topics(_config jsonb)
RETURNS text[]
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ARRAY(SELECT DISTINCT btrim(t) COLLATE "C" FROM string_to_table(_config ->> 'topics', ',') t ORDER BY 1)
$$;

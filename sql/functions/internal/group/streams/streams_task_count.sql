-- streams_task_count: returns the greatest partition count of a subtopology's input topics; NULL if none is known.
--
-- Arguments: _counts  an object from topic names to partition counts.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_task_count(_subtopology jsonb, _counts jsonb)
RETURNS int
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT max((_counts -> i.topic)::int) FROM unnest(streams_input_topics(_subtopology)) AS i (topic));
END
$$;

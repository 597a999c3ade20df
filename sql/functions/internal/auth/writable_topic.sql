-- writable_topic: returns the definition of a topic to which the calling role may write.
--
-- Errors:    as topic_for_role().
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.writable_topic(_topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus_internal.topic_for_role(_topic, _partition, pgcursus_internal.sql_role())
$$;

-- writable_topic: the definition of a topic that the calling SQL user may write to.
--
-- Arguments: _topic, _partition (NULL: only the topic must exist).
-- Returns:   the topic's row.
-- Errors:    as topic_for_role().
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus.writable_topic(_topic text, _partition int)
RETURNS pgcursus.topic_definitions
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus.topic_for_role(_topic, _partition, pgcursus.sql_role())
$$;

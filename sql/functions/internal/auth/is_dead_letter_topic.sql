-- is_dead_letter_topic: tests whether a name is that of a dead-letter topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_dead_letter_topic(_topic text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT right(_topic, 4) IN ('.dlq', '.DLQ')
$$;

-- dead_letter_topic_name: returns a topic's name plus _suffix, shortened with a hash if necessary.
--
-- Returns:   NULL if the topic is itself a dead-letter topic: dead letters have no dead letters.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_topic_name(_topic text, _suffix text)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN pgcursus_internal.is_dead_letter_topic(_topic) THEN NULL
              WHEN length(_topic || _suffix) <= 249 THEN _topic
              ELSE left(_topic, 216 - length(_suffix)) || '-' || md5(_topic) END || _suffix
$$;

-- dead_letter_source: returns the topic whose dead letters go to _topic. Reading them needs the right to read that
-- topic too.
-- Returns:   no row if it has never existed beside _topic; only its name and read policy if it was deleted.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_source(_topic text)
RETURNS SETOF pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _start CONSTANT text := left(left(_topic, -4), 212);  -- the part that a shortened name keeps
BEGIN
  RETURN QUERY
  SELECT t.*
    FROM topic_definitions t
   WHERE t.name BETWEEN _start AND _start || CASE WHEN length(_topic) > 216 THEN '~' ELSE '' END  -- sorts last
     AND dead_letter_topic_name(t.name, right(_topic, 4)) = _topic
   ORDER BY length(t.name) DESC
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN QUERY
    SELECT s.*
      FROM topic_definitions t, jsonb_populate_record(NULL::topic_definitions, t.deleted_source) s
     WHERE t.name = _topic AND t.deleted_source IS NOT NULL;
  END IF;
END
$$;

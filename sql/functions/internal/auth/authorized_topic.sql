-- authorized_topic: returns the definition of a topic on which a caller may perform an operation.
-- Errors:    as authorize(), whether or not the topic exists; then as topic_with_partition().
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.authorized_topic(
  _caller pgcursus_internal.sql_caller, _operation text, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
BEGIN
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic;
  IF _found.name IS NULL OR _partition NOT BETWEEN 0 AND _found.partition_count - 1
     OR find_denial(_caller, _operation, 'topic', _topic, _found) IS NOT NULL THEN
    PERFORM authorize(_caller, _operation, 'topic', _topic);
    RETURN topic_with_partition(_topic, _partition);
  END IF;
  RETURN _found;
END
$$;

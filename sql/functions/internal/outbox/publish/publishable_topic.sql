-- publishable_topic: returns the definition of a topic to which a caller may publish.
--
-- Errors:    as writable_topic(); feature_not_supported for an aggregate_replay topic.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.publishable_topic(_caller pgcursus_internal.sql_caller, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found topic_definitions := writable_topic(_caller, _topic, _partition);
BEGIN
  IF NOT is_publishable(_found) THEN
    RAISE EXCEPTION USING ERRCODE = 'feature_not_supported',
      MESSAGE = format('cannot publish to aggregate_replay topic "%s"', _found.name),
      HINT = 'Use append_stream().';
  END IF;
  RETURN _found;
END
$$;

-- writable_topic: returns the definition of a topic to which a caller may write.
-- Errors:    as authorized_topic(); object_not_in_prerequisite_state with the message of append_rejection().
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.writable_topic(_caller pgcursus_internal.sql_caller, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found CONSTANT topic_definitions := authorized_topic(_caller, 'produce', _topic, _partition);
BEGIN
  IF append_rejection(_found) IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = append_rejection(_found);
  END IF;
  RETURN _found;
END
$$;

-- readable_topic: returns the definition of a topic on which a caller may perform an operation that reads.
-- Errors:    as authorized_topic() and check_storage_snapshot().
-- Tables:    topic_definitions, batch_storage_guard (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.readable_topic(
  _caller pgcursus_internal.sql_caller, _operation text, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found CONSTANT topic_definitions := authorized_topic(_caller, _operation, _topic, _partition);
BEGIN
  PERFORM FROM batch_storage_guard;
  RETURN _found;
END
$$;

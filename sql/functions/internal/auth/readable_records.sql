-- readable_records: returns the definition of a topic whose records a caller can read in SQL.
--
-- Errors:    as readable_topic() and fail_packed_topic().
-- Tables:    as readable_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.readable_records(
  _caller pgcursus_internal.sql_caller, _operation text, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found CONSTANT topic_definitions := readable_topic(_caller, _operation, _topic, _partition);
BEGIN
  IF _found.is_packed THEN
    PERFORM fail_packed_topic(_found.name);
  END IF;
  RETURN _found;
END
$$;

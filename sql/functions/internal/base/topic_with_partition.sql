-- topic_with_partition: returns a topic's definition after checking that _partition, unless NULL, exists.
--
-- Errors:    undefined_object for an unknown topic; invalid_parameter_value for an unknown partition.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_with_partition(_topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
BEGIN
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('topic "%s" does not exist', _topic);
  END IF;
  IF _partition < 0 OR _partition >= _found.partition_count THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('partition %s of topic "%s" does not exist', _partition, _topic),
      HINT = format('Valid partitions are 0 to %s.', _found.partition_count - 1);
  END IF;
  RETURN _found;
END
$$;

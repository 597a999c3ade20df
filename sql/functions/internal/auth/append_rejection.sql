-- append_rejection: the status with which a topic rejects every append, or NULL if it accepts them.
--
-- Every path that writes to a topic asks this function. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_rejection(_topic pgcursus_internal.topic_definitions)
RETURNS pgcursus_internal.append_status
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _topic.is_importing THEN 'importing'::append_status END
$$;

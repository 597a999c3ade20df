-- is_publishable: whether a topic accepts records that are not events of a stream.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_publishable(_topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT append_rejection(_topic) IS NULL AND NOT _topic.aggregate_replay
$$;

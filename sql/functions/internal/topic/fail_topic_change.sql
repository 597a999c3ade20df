-- fail_topic_change: reports an error of raise_error() to an SQL client that creates, alters or drops a topic.
--
-- Arguments: _verb  create, alter or drop; _topic; _code, _fields  as passed to raise_error().
-- Errors:    duplicate_object, undefined_object, object_in_use or invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_topic_change(_verb text, _topic text, _code text, _fields jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _reason CONSTANT text := CASE _code
    WHEN 'invalid_min_in_sync_replicas' THEN
      format('min.insync.replicas (%s) must not be greater than the replication factor (%s)', _fields ->> 'value',
             _fields ->> 'replication_factor')
    ELSE coalesce(_fields ->> 'reason', _code)
  END;
BEGIN
  IF _code = 'topic_exists' THEN
    RAISE EXCEPTION USING ERRCODE = 'duplicate_object', MESSAGE = format('topic "%s" already exists', _topic);
  ELSIF _code = 'topic_not_found' THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', MESSAGE = format('topic "%s" does not exist', _topic);
  END IF;
  RAISE EXCEPTION USING ERRCODE = CASE _code WHEN 'topic_in_use' THEN 'object_in_use' ELSE 'invalid_parameter_value' END,
    MESSAGE = format('cannot %s topic "%s": %s', _verb, _topic, _reason);
END
$$;

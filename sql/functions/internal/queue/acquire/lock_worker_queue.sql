-- lock_worker_queue: lock_queue() for take(), with its errors.
--
-- Errors:    as worker_topic(), fail_packed_queue() and lock_queue(); invalid_parameter_value if the group is not a queue.
-- Tables:    as worker_topic() and lock_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_worker_queue(_caller pgcursus_internal.sql_caller, _group text, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _topic CONSTANT topic_definitions := worker_topic(_caller, _group, _name);
BEGIN
  IF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  ELSIF lock_queue(_group, ARRAY[_topic.name], _caller) IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" is not a work queue', _group),
      HINT = 'It is a consumer group. Use consume(), or choose another group name.';
  END IF;
END
$$;

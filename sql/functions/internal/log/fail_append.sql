-- fail_append: raises an error for a result of append() that the caller has no way to handle.
--
-- Arguments: _log_id, _partition; _rejection  from describe_rejection().
-- Returns:   never.
-- Errors:    internal_error.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_append(_log_id bigint, _partition int, _rejection text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'internal_error',
    MESSAGE = format('could not append to partition %s of topic "%s": %s', _partition,
                     (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id), _rejection);
END
$$;

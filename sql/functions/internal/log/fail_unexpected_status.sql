-- fail_unexpected_status: raises an error for a status of append() that the caller has no way to handle.
--
-- Arguments: _log_id, _partition; _status  as append() returned it.
-- Returns:   never.
-- Errors:    internal_error.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_unexpected_status(
  _log_id bigint, _partition int, _status pgcursus_internal.append_status)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'internal_error',
    MESSAGE = format('could not append to partition %s of topic "%s": append() returned status %s', _partition,
                     (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id), _status);
END
$$;

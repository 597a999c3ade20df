-- check_current_log: raises an error if a log no longer belongs to a topic.
--
-- Arguments: _log_id.
-- Returns:   nothing.
-- Errors:    PC001 stale_log: the broker reloads the topic's definition and retries.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_current_log(_log_id bigint)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id) THEN
    PERFORM raise_error('stale_log', jsonb_build_object('log', _log_id));
  END IF;
END
$$;

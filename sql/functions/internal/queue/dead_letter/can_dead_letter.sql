-- can_dead_letter: creates a queue's dead-letter topic if necessary, and returns false with a warning if it cannot.
--
-- Tables:    topic_definitions (read), and as dead_letter_topic().
--
-- An error would stall the queue. The caller keeps the failed records instead, until the topic can be created.
CREATE OR REPLACE FUNCTION pgcursus_internal.can_dead_letter(_log_id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _name CONSTANT text := (SELECT dead_letter_topic_name(t.name, '.dlq') FROM topic_definitions t WHERE t.log_id = _log_id);
  _detail text;
BEGIN
  IF _name IS NULL OR EXISTS (SELECT FROM topic_definitions t WHERE t.name = _name) THEN
    RETURN true;
  END IF;
  BEGIN
    PERFORM dead_letter_topic(_log_id, '.dlq');
    RETURN true;
  EXCEPTION WHEN SQLSTATE 'PC001' THEN
    GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
    RAISE WARNING 'could not create dead-letter topic "%": %', _name, coalesce(_detail::json ->> 'reason', SQLERRM)
      USING HINT = 'Failed records stay in the queue, undelivered, until the topic exists.';
    RETURN false;
  END;
END
$$;

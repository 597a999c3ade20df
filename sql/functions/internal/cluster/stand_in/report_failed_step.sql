-- report_failed_step: logs the error of a step of maintain() on the server, and returns a warning for the caller.
--
-- The warning lacks the error's message, which may quote a record.
CREATE OR REPLACE FUNCTION pgcursus_internal.report_failed_step(_step text, _sqlstate text, _message text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RAISE LOG 'step "%" of pgcursus.maintain() failed: %', _step, _message;
  RETURN format('step "%s" failed with SQLSTATE %s and will be retried; the PostgreSQL log has the message', _step, _sqlstate);
END
$$;

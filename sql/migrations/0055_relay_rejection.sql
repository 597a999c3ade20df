-- The relay reports the message of append_rejection().

ALTER TYPE pgcursus_internal.relay_result RENAME ATTRIBUTE append_status TO rejection;
ALTER TYPE pgcursus_internal.relay_result ALTER ATTRIBUTE rejection TYPE text;

DROP FUNCTION IF EXISTS pgcursus_internal.fail_unexpected_status;

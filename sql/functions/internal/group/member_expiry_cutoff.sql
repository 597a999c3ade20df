-- member_expiry_cutoff: returns the time before which a last heartbeat means that the session has timed out.
--
-- Returns:   NULL while the broker's connection is younger than the timeout (pgcursus.contact_since), because
--            heartbeats may have been lost.
CREATE OR REPLACE FUNCTION pgcursus_internal.member_expiry_cutoff(_session_timeout_ms bigint)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _timeout interval := _session_timeout_ms * interval '1 ms';
BEGIN
  IF nullif(current_setting('pgcursus.contact_since', true), '')::timestamptz
     > clock_timestamp() - _timeout THEN
    RETURN NULL;
  END IF;
  RETURN clock_timestamp() - member_expiry_delay(_session_timeout_ms);
END
$$;

-- member_expiry_delay: returns how long after its last stored heartbeat a member expires.
--
-- Brokers write heartbeats up to a second late, and lose the last ones when they fail. Clients send three heartbeats per
-- session timeout, which covers that from six seconds on. Shorter timeouts get more grace.
CREATE OR REPLACE FUNCTION pgcursus_internal.member_expiry_delay(_session_timeout_ms bigint)
RETURNS interval
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_session_timeout_ms + greatest(250, 2000 - _session_timeout_ms / 3)) * interval '1 ms'
$$;

-- classic_group_retry_ms: returns the milliseconds after which a waiting member's request must be retried.
--
-- That is the phase deadline or a third of the session timeout, if sooner: each retry counts as a heartbeat.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_retry_ms(_g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS int
LANGUAGE sql STABLE
AS $$
  SELECT greatest(1, least(_m.session_timeout_ms / 3,
                           ceil(extract(epoch FROM _g.phase_deadline - clock_timestamp()) * 1000)))::int
$$;

-- is_member_expired: tests whether a member's session or rebalance timeout has passed; NULL while expiry is suspended.
--
-- Arguments: _before  member_expiry_cutoff() of the default session timeout.
-- Tables:    member_heartbeats (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.is_member_expired(_m pgcursus_internal.group_members, _before timestamptz)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT pgcursus_internal.last_heartbeat_time(_m) < CASE WHEN _m.session_timeout_ms IS NULL THEN _before
                                        ELSE pgcursus_internal.member_expiry_cutoff(_m.session_timeout_ms) END
      OR (_m.rebalancing_since IS NOT NULL
          AND _m.rebalancing_since < pgcursus_internal.member_expiry_cutoff(_m.rebalance_timeout_ms))
$$;

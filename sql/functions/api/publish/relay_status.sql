-- relay_status: tells whether published, delayed and scheduled records are being relayed to their topics.
--
-- Arguments: none.
-- Returns:   broker  a broker is live; worker  a caller of maintain() stands in for one; none  the records wait.
-- Example:   SELECT pgcursus.relay_status();
-- Errors:    feature_not_supported on a standby.
-- Tables:    as has_live_broker() and stand_in_lease().
CREATE OR REPLACE FUNCTION pgcursus.relay_status()
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  RETURN CASE WHEN has_live_broker() THEN 'broker' WHEN (stand_in_lease()).worker IS NOT NULL THEN 'worker' ELSE 'none' END;
END
$$;

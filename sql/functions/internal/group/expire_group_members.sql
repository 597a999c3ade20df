-- expire_group_members: housekeeping step that removes members whose session has timed out.
--
-- Arguments: _session_timeout_ms  the default for members without their own.
-- Returns:   done  the number of groups that lost members; more  whether work may remain;
--            due_ms  the time until the next member would expire; NULL: none.
-- Errors:    serialization_failure above READ COMMITTED.
-- Tables:    group_members, group_definitions (written), member_heartbeats (read).
--
-- Each group is rechecked under its lock and rebalanced once, so concurrent calls are safe. A locked group is skipped
-- until the next call. A queue is processed without its advisory lock, which some worker nearly always holds.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_group_members(_session_timeout_ms bigint)
RETURNS TABLE (done bigint, more boolean, due_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit    CONSTANT int := 20;
  _before   pg_catalog.timestamptz := member_expiry_cutoff(_session_timeout_ms);
  _name     pg_catalog.text;
  _group    pgcursus_internal.group_definitions;
BEGIN
  done := 0;
  FOR _name IN
    SELECT DISTINCT g.name
      FROM group_members m
      JOIN group_definitions g ON g.group_id = m.group_id
     WHERE is_member_expired(m, _before)
     ORDER BY g.name
  LOOP
    SELECT g.* INTO _group FROM group_definitions g WHERE g.name = _name FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    IF _group.selector <> 'queue' THEN
      CONTINUE WHEN NOT pg_try_advisory_xact_lock(group_lock_key(_name));
    END IF;
    IF remove_expired_members(_group.group_id, _session_timeout_ms) > 0 THEN
      PERFORM rebalance_group(_name);
      done := done + 1;
    END IF;
    EXIT WHEN done = _limit;
  END LOOP;
  more := done = _limit;
  SELECT ceil(1000 * extract(epoch FROM
           min(last_heartbeat_time(m) + member_expiry_delay(coalesce(m.session_timeout_ms, _session_timeout_ms)))
           - clock_timestamp()))::bigint
    INTO due_ms
    FROM group_members m;
  RETURN NEXT;
END
$$;

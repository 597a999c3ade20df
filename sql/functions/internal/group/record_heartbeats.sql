-- record_heartbeats: records a batch of heartbeats that a broker has accepted.
--
-- Returns:   one row per member, in order: the group's generation (NULL if the member is gone), and whether the
--            heartbeat was written. It is not written while the member's row is locked; the broker then resends it.
-- Tables:    group_definitions (read), group_members (locked), member_heartbeats (written).
--
-- It never waits, so it cannot deadlock with a rebalance. A broker with a stale cached generation learns the new one
-- here.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_heartbeats(_group_ids bigint[], _members text[])
RETURNS TABLE (current_generation bigint, is_written boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _heartbeat pg_catalog.record;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- a lost heartbeat is harmless: see member_expiry_cutoff()
  FOR _heartbeat IN
    SELECT b.group_id, b.member_id,
           (SELECT g.generation
              FROM group_definitions g
              JOIN group_members m USING (group_id)
             WHERE g.group_id = b.group_id AND g.registered AND m.member_id = b.member_id) AS generation,
           EXISTS (SELECT
                     FROM group_members m
                    WHERE m.group_id = b.group_id AND m.member_id = b.member_id
                      FOR NO KEY UPDATE SKIP LOCKED) AS is_free
      FROM unnest(_group_ids, _members) AS b (group_id, member_id)
  LOOP
    current_generation := _heartbeat.generation;
    is_written := _heartbeat.is_free AND _heartbeat.generation IS NOT NULL;
    IF is_written THEN
      PERFORM store_heartbeat(_heartbeat.group_id, _heartbeat.member_id);
    END IF;
    RETURN NEXT;
  END LOOP;
END
$$;

-- beat_members: the heartbeats of many members, which a node has accepted and gathered.
--
-- Arguments: _group_ids, _members  arrays of one length.
-- Returns:   a row each, in order: the group's generation, NULL when the member is gone; and whether
--              the heartbeat was written down: not while the member's row is locked; then it comes
--              again with the next ones.
-- Errors:    none.
-- Tables:    group_definitions (read), group_members (locked), member_beats (written).
--
-- Waits for nobody, so a rebalance in progress costs nothing here and cannot deadlock with it. A node
-- accepts heartbeats of what it takes for the current generation; one that is wrong learns it here.
CREATE OR REPLACE FUNCTION pgcursus.beat_members(_group_ids bigint[], _members text[])
RETURNS TABLE (current_generation bigint, is_written boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 100
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _beat record;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- a lost heartbeat is harmless: see overdue_before()
  FOR _beat IN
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
    current_generation := _beat.generation;
    is_written := _beat.is_free AND _beat.generation IS NOT NULL;
    IF is_written THEN
      PERFORM store_beat(_beat.group_id, _beat.member_id);
    END IF;
    RETURN NEXT;
  END LOOP;
END
$$;

-- expire_groups: a step of removing groups that nobody has used for long.
--
-- Arguments: _retention_ms  since the last member went and the last offset was committed.
-- Returns:   done  groups removed; more  whether there may be others.
-- Errors:    none.
-- Tables:    group_definitions (written), group_members, offset_commits, transaction_states,
--            transaction_offsets (read).
--
-- Only those whose members choose what they read: the others were registered and stay. One that is being used is
-- left for the next time, and so is one whose offsets an open transaction may still commit.
CREATE OR REPLACE FUNCTION pgcursus.expire_groups(_retention_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _limit CONSTANT int := 20;
  _before timestamptz := clock_timestamp() - least(_retention_ms, 3153600000000) * interval '1 millisecond';
  _group  group_definitions;
BEGIN
  done := 0;
  FOR _group IN
    SELECT g.*
      FROM group_definitions g
     WHERE g.registered AND g.selector = 'members' AND g.emptied_at < _before
       AND NOT EXISTS (SELECT FROM offset_commits o WHERE o.group_id = g.group_id AND o.committed_at >= _before)
     LIMIT _limit
       FOR UPDATE SKIP LOCKED
  LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(group_lock_key(_group.name));
    -- Again, now that nobody can commit or join.
    PERFORM
       FROM group_definitions g
      WHERE g.name = _group.name AND g.emptied_at < _before
        AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
        AND NOT EXISTS (SELECT FROM offset_commits o WHERE o.group_id = g.group_id AND o.committed_at >= _before)
        AND NOT EXISTS (SELECT
                          FROM transaction_states x
                          JOIN transaction_offsets o USING (transaction_id)
                         WHERE x.state = 'open' AND o.group_id = g.group_id);
    CONTINUE WHEN NOT FOUND;
    PERFORM retire_group(_group.name);
    done := done + 1;
  END LOOP;
  more := done = _limit;
END
$$;

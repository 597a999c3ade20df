-- trim_offset_commits: housekeeping step that deletes superseded offsets, and those of deleted groups and logs.
--
-- Returns:   done  the number of rows deleted; more  whether the pass continues.
-- Tables:    offset_commits, offset_trim_progress (written), group_definitions, assignable_topics (read).
--
-- Each step scans a fixed number of rows in key order and saves its position. The last row is scanned again, because
-- the next row may supersede it.
--
-- No new pass starts while a snapshot can still see the rows that the last one deleted: it would rescan them and free
-- nothing. The session remembers the last transaction that deleted rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_offset_commits()
RETURNS TABLE (done bigint, more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit CONSTANT int := 4000;
  _from  pgcursus_internal.offset_trim_progress;
  _last  pg_catalog.record;
  _ended pg_catalog.xid := nullif(current_setting('pgcursus.offsets_trimmed_by', true), '')::xid;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- even the row lock would wait for a missing standby
  SELECT p.* INTO _from FROM offset_trim_progress p FOR UPDATE SKIP LOCKED;
  IF NOT FOUND OR _from.group_id = 0 AND age(_ended) >= 0 AND EXISTS (
       SELECT
         FROM pg_stat_get_activity(NULL) a
        WHERE age(a.backend_xmin) >= age(_ended) AND a.pid <> pg_backend_pid() AND a.usesysid IS NOT NULL
          AND a.datid = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())) THEN
    done := 0;
    more := false;
    RETURN NEXT;
    RETURN;
  END IF;
  WITH scanned AS MATERIALIZED (
    SELECT c.group_id, c.log_id, c.partition, c.next_offset
      FROM offset_commits c
     WHERE (c.group_id, c.log_id, c.partition, c.next_offset) >=
           (_from.group_id, _from.log_id, _from.partition, _from.next_offset)
     ORDER BY c.group_id, c.log_id, c.partition, c.next_offset
     LIMIT _limit
  ), classified AS (
    SELECT l.*,
           lead(l.next_offset) OVER (PARTITION BY l.group_id, l.log_id, l.partition
                                     ORDER BY l.next_offset) IS NOT NULL
             OR NOT EXISTS (SELECT FROM group_definitions g
                             WHERE g.group_id = l.group_id AND g.registered)
             OR NOT EXISTS (SELECT FROM assignable_topics t WHERE t.log_id = l.log_id) AS is_dead
      FROM scanned l
  ), removed AS (
    DELETE FROM offset_commits d
     USING classified j
     WHERE j.is_dead AND d.group_id = j.group_id AND d.log_id = j.log_id
       AND d.partition = j.partition AND d.next_offset = j.next_offset
    RETURNING 1
  )
  SELECT (SELECT count(*) FROM scanned) AS scanned_count, (SELECT count(*) FROM removed) AS removed_count,
         l.group_id, l.log_id, l.partition, l.next_offset
    INTO _last
    FROM (SELECT) one
    LEFT JOIN (SELECT k.* FROM scanned k
                ORDER BY k.group_id DESC, k.log_id DESC, k.partition DESC, k.next_offset DESC
                LIMIT 1) l ON true;
  done := _last.removed_count;
  IF done > 0 THEN
    PERFORM set_config('pgcursus.offsets_trimmed_by', xid(pg_current_xact_id())::text, false);
  END IF;
  more := _last.scanned_count = _limit;
  IF more THEN
    UPDATE offset_trim_progress
       SET (group_id, log_id, partition, next_offset) =
           (_last.group_id, _last.log_id, _last.partition, _last.next_offset);
  ELSIF _from.group_id > 0 THEN
    UPDATE offset_trim_progress SET (group_id, log_id, partition, next_offset) = (0, 0, 0, 0);
  END IF;
  RETURN NEXT;
END
$$;

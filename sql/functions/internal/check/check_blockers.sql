-- check_blockers: reports the lasting problems among those of show_blockers(), and the holders of advisory locks.
--
-- Returns:   findings, as check_installation().
-- Tables:    as show_blockers() and find_lock_holders().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_blockers()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE sql VOLATILE
AS $$
  WITH blockers AS MATERIALIZED (SELECT * FROM show_blockers())
  SELECT CASE WHEN h.has_partition THEN 'partition_locked' ELSE 'lock_held' END, 'warning',
         format('%s (%s) has locked %s.', coalesce('Process ' || h.pid, 'A prepared transaction'),
                concat_ws(', ', 'role ' || h.role, 'address ' || h.address, 'application ' || h.application), h.objects),
         'Keep transactions short, and untrusted roles out of the database. To release the locks: ' || h.remedy
    FROM find_lock_holders(true) h
   UNION ALL
  SELECT 'table_bloat', 'notice', format('Table %s has %s dead and %s live rows.', t."table", t.dead, t.live),
         format('End long transactions, then run: VACUUM pgcursus_internal.%I;', t."table")
    FROM blockers b, json_to_recordset(b.tables) AS t ("table" text, live bigint, dead bigint)
   UNION ALL
  SELECT 'inactive_slot', 'warning',
         format('Replication slot %s is inactive and retains %s of WAL.', s.slot, pg_size_pretty(s.retained_bytes)),
         format('Restart its consumer, or drop it: SELECT pg_drop_replication_slot(%L);', s.slot)
    FROM blockers b, json_to_recordset(b.slots) AS s (slot text, retained_bytes bigint)
   UNION ALL
  SELECT 'no_housekeeping', 'warning', 'No broker is the housekeeping leader, so retention and timeouts have stopped.',
         'A broker takes over within seconds. If this persists, check the brokers'' logs and the finding lock_held.'
    FROM blockers b
   WHERE b.leader IS NULL AND pg_has_role('pg_read_all_stats', 'USAGE')
$$;

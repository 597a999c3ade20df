-- snapshot_holders: lists what keeps VACUUM from removing the dead rows of this database, oldest first.
--
-- Returns:   kind          session, prepared_transaction, standby or slot;
--            name          the role, or the name of the slot. A client cannot choose it, so it can be a metric's label;
--            pid           of the session or the WAL sender; NULL for the others;
--            transactions  the age of the snapshot or the transaction, in transaction IDs;
--            is_old        the age justifies a warning;
--            message       the holder and the age, as a sentence;
--            advice        how to end it; remedy  the statement to which the advice leads, if there is one.
-- Errors:    none. Slots and prepared transactions are omitted if the server withholds them.
-- Tables:    as session_snapshots() and read_server().
--
-- Time alone does not make a snapshot old, because an idle database has no dead rows to keep. The time is also unknown
-- for standbys and slots, and for sessions without pg_read_all_stats.
--
-- Every snapshot that is taken during a long write transaction has that transaction's age, and does not count.
CREATE OR REPLACE FUNCTION pgcursus_internal.snapshot_holders()
RETURNS TABLE (kind text, name text, pid int, transactions int, is_old boolean, message text, advice text, remedy text)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _current_age CONSTANT int := age(pg_snapshot_xmin(pg_current_snapshot())::xid);
  _on_standby  CONSTANT text := 'End the oldest transaction on the standby, or turn off its hot_standby_feedback.';
BEGIN
  RETURN QUERY
  WITH sessions AS MATERIALIZED (
    SELECT * FROM session_snapshots()
  ), holders (kind, name, pid, xmin_age, xid_age, began_at, subject, advice, remedy) AS (
    SELECT 'session', s.role, s.pid, s.xmin_age, s.xid_age, s.began_at,
           concat('The session with ', s.description, ' in database ' || nullif(s.database, current_database()),
                  ', which is ' || s.state || ','),
           'Let a backup or a report finish. Otherwise end the session, as its role:',
           format('SELECT pg_terminate_backend(%s);', s.pid)
      FROM sessions s
     WHERE NOT s.is_standby
     UNION ALL
    SELECT 'standby', s.role, s.pid, s.xmin_age, NULL, NULL, 'The standby of the WAL sender with ' || s.description, _on_standby, NULL
      FROM sessions s
     WHERE s.is_standby
     UNION ALL
    SELECT 'prepared_transaction', p.role, NULL, NULL, p.xid_age, p.prepared_at,
           format('The prepared transaction %L of role %s in database %s', p.gid, p.role, p.database),
           'Have its transaction manager finish it. If there is none, run in that database, as that role:',
           format('ROLLBACK PREPARED %L;', p.gid)
      FROM jsonb_to_recordset((read_server('prepared')).value)
           AS p (gid text, role text, database text, prepared_at timestamptz, xid_age int)
     UNION ALL
    SELECT 'slot', r.slot, NULL, r.xmin_age, NULL, NULL, format('Replication slot %s', r.slot),
           CASE WHEN r.is_active THEN _on_standby ELSE 'Restart its standby, or drop it as a role with REPLICATION:' END,
           CASE WHEN NOT r.is_active THEN format('SELECT pg_drop_replication_slot(%L);', r.slot) END
      FROM jsonb_to_recordset((read_server('slots')).value) AS r (slot text, is_active boolean, xmin_age int)
  )
  SELECT h.kind, h.name, h.pid, a.transactions,
         a.transactions >= CASE WHEN a.minutes >= 60 THEN 100000 ELSE 1000000 END,
         concat(h.subject, ' has kept dead rows for ', a.minutes || ' minutes and ', a.transactions, ' transactions.'),
         h.advice, h.remedy
    FROM holders h,
         LATERAL (SELECT greatest(h.xid_age, CASE WHEN h.xmin_age > _current_age THEN h.xmin_age END) AS transactions,
                         floor(extract(epoch FROM clock_timestamp() - h.began_at) / 60) AS minutes) a
   WHERE a.transactions IS NOT NULL
   ORDER BY a.transactions DESC, h.began_at, h.pid;
END
$$;

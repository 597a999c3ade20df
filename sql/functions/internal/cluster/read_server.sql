-- read_server: reads information that a managed service may withhold, by denying a function or making it fail.
--
-- Arguments: _subject  wal_position or size (the database's), in bytes; timeline; or one of the arrays slots, standbys,
--            prepared (transactions) and bloat.
-- Returns:   value  NULL if the subject is unavailable; error  the reason for that, which check_installation() reports.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_server(_subject text, OUT value jsonb, OUT error text)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  CASE _subject
  WHEN 'wal_position' THEN
    value := to_jsonb(pg_current_wal_lsn() - '0/0');
  WHEN 'size' THEN
    value := to_jsonb(pg_database_size(current_database()));
  WHEN 'timeline' THEN  -- calls the same functions as identify() in broker/db/connect.c
    value := (SELECT to_jsonb(left(pg_walfile_name(pg_current_wal_lsn()), 8)) FROM pg_control_system());
  WHEN 'slots' THEN
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'slot', r.slot_name, 'is_active', r.active, 'xmin_age', age(r.xmin),
                       'retained_bytes', w.value::bigint - (r.restart_lsn - '0/0')) ORDER BY r.slot_name), '[]')
                FROM pg_replication_slots r, read_server('wal_position') w);
  WHEN 'standbys' THEN  -- a receiver that only stores WAL never replays it, so its replay_lag grows without limit
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'name', r.application_name, 'address', host(r.client_addr), 'state', r.state,
                       'is_synchronous', r.sync_state IN ('sync', 'quorum'),
                       'delay_seconds', coalesce(extract(epoch FROM CASE WHEN r.replay_lsn IS NOT NULL THEN r.replay_lag END), 0),
                       'lag_bytes', w.value::bigint - (r.replay_lsn - '0/0')) ORDER BY r.application_name COLLATE "C"), '[]')
                FROM pg_stat_replication r, read_server('wal_position') w);
  WHEN 'prepared' THEN
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'gid', x.gid, 'role', x.owner, 'database', x.database, 'prepared_at', x.prepared,
                       'xid_age', age(x.transaction))), '[]')
                FROM pg_prepared_xacts x);
  WHEN 'bloat' THEN
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'table', s.relname, 'live', s.n_live_tup, 'dead', s.n_dead_tup,
                       'vacuumed_at', greatest(s.last_vacuum, s.last_autovacuum)) ORDER BY s.n_dead_tup DESC), '[]')
                FROM pg_stat_user_tables s
               WHERE s.schemaname = 'pgcursus_internal' AND s.n_dead_tup > 50000 AND s.n_dead_tup > s.n_live_tup / 2);
  END CASE;
EXCEPTION WHEN OTHERS THEN
  error := SQLERRM;
END
$$;

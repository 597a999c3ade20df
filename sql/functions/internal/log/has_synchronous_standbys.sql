-- has_synchronous_standbys: whether this database is meant to have synchronous standbys.
--
-- Returns:   true if synchronous_standby_names is set, or if check_standbys() has ever seen such a standby. Failover
--            managers clear the setting when the last standby fails, which must not lift min.insync.replicas.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_synchronous_standbys()
RETURNS boolean
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT current_setting('synchronous_standby_names') <> ''
         OR coalesce(pg_sequence_last_value('synchronous_standby_seen'), 0) = 1
$$;

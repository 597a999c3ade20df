-- begin_durable_appends: the first call of a broker's transaction that appends with acks=all.
--
-- Arguments: none.
-- Returns:   true: the commit will wait for the synchronous standbys, also if all records are duplicates;
--            false: a synchronous standby is missing. The commit will not wait, append() stores nothing, and the broker
--            must acknowledge nothing.
-- Errors:    none.
-- Tables:    as force_synchronous_commit().
--
-- Unlike begin_durable_change() it lets the transaction continue, so that append() can report too few in-sync replicas.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_durable_appends()
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF current_setting('synchronous_standby_names') = '' THEN
    RETURN true;
  END IF;
  PERFORM check_standbys();
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    PERFORM set_config('synchronous_commit', 'local', true);
    RETURN false;
  END IF;
  PERFORM force_synchronous_commit();
  RETURN true;
END
$$;

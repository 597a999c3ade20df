-- check_standbys: checks whether this transaction's commit would wait for an unavailable synchronous standby.
--
-- Arguments: none.
-- Returns:   nothing. Sets pgcursus.standby_is_missing to 'on' for the transaction if fewer standbys are streaming than
--            synchronous_standby_names requires. Does nothing if the owner lacks pg_read_all_stats.
-- Errors:    none.
-- Tables:    synchronous_standby_seen (read, written).
--
-- It runs once per append batch. With a check per row, a producer's second record could be appended after its first was
-- rejected.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_standbys()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _names pg_catalog.text := current_setting('synchronous_standby_names');
BEGIN
  IF _names = '' OR NOT pg_has_role('pg_read_all_stats', 'USAGE') THEN
    RETURN;
  END IF;
  IF in_sync_replicas() - 1 < required_standbys(_names) THEN
    PERFORM set_config('pgcursus.standby_is_missing', 'on', true);
  ELSIF pg_sequence_last_value('synchronous_standby_seen') IS DISTINCT FROM 1 THEN
    PERFORM setval('synchronous_standby_seen', 1);
  END IF;
END
$$;

-- check_log_epoch: starts a new log epoch if the current one is over. Every broker connection calls it first, in its
-- own transaction, so no broker reads or appends in an epoch that is over.
--
-- Arguments: none.
-- Returns:   nothing. It stores the log epoch in the setting pgcursus.log_epoch, for append().
-- Errors:    none.
-- Tables:    log_epoch_marker (locked), and as begin_log_epoch().
--
-- The commit does not wait for a standby. A standby that has any later commit has this one too.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_log_epoch()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  IF log_epoch_is_over() THEN
    PERFORM set_config('synchronous_commit', 'local', true);
    LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
    IF log_epoch_is_over() THEN
      PERFORM begin_log_epoch();
    END IF;
  END IF;
  PERFORM set_config('pgcursus.log_epoch', log_epoch()::text, false);
END
$$;

-- begin_durable_change: the first call of a broker's transaction whose result may acknowledge a change to a client.
--
-- Arguments: none.
-- Returns:   nothing. The commit will wait for the synchronous standbys, whatever else the transaction does.
-- Errors:    lock_not_available while a synchronous standby is missing; the broker retries until the request's
--            deadline.
-- Tables:    as force_synchronous_commit().
--
-- Without the error the commit would block inside PostgreSQL, holding its locks and a connection that reads and appends
-- with acks=1 need.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_durable_change()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM check_standbys();
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    RAISE EXCEPTION USING ERRCODE = 'lock_not_available', MESSAGE = 'a synchronous standby is missing';
  END IF;
  PERFORM force_synchronous_commit();
END
$$;

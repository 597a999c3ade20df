-- earliest_due_time: a lower bound for the due times of the delayed records that the calling statement can see.
--
-- Returns:   the relay's floor, or an earlier time that it has not learned yet; -infinity if it is far behind, and in
--            a SERIALIZABLE transaction.
-- Tables:    as delivery_position() and uncounted_delayed_changes().
--
-- A search that starts there passes none of the delivered records that an old snapshot keeps. Call it in the statement
-- that searches, so that both have one snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.earliest_due_time()
RETURNS timestamptz
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_changes CONSTANT int := 1000;
  _from        pgcursus_internal.delivery_progress;
BEGIN
  -- A predicate lock on the newest changes would conflict with every transaction that delays or cancels a record.
  IF current_setting('transaction_isolation') = 'serializable' THEN
    RETURN '-infinity'::timestamptz;
  END IF;
  _from := delivery_position();
  RETURN (SELECT CASE WHEN count(*) < _max_changes THEN least(_from.floor_at, min(c.due_at)) ELSE '-infinity' END
            FROM uncounted_delayed_changes(_from.horizon, _max_changes) c);
END
$$;

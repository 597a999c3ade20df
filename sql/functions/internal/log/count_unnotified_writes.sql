-- count_unnotified_writes: tells a broker's poll whether a log or bucket may have grown without a notification.
--
-- Arguments: _known  the previous result.
-- Returns:   a positive number that changes with each such write; 0 while the transaction of one may be open. If two
--            successive results are equal and positive, no such write has become visible in between.
-- Errors:    none.
-- Tables:    unnotified_writes, pg_locks (read).
--
-- nextval() locks the sequence before it increments it, and the lock is held until the transaction's commit is visible.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_unnotified_writes(_known bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _count CONSTANT bigint := (SELECT w.last_value + w.is_called::int FROM unnotified_writes w);
BEGIN
  IF _count = _known THEN
    RETURN _count;
  END IF;
  RETURN CASE WHEN lock_holders('unnotified_writes') = '{}' THEN _count ELSE 0 END;
END
$$;

-- expire_srwv_transactions: a housekeeping step that deletes expired SRWV cross-topic transactions and their writes.
--
-- Arguments: none.
-- Returns:   done  rows removed; more  whether there may be others.
-- Errors:    none.
-- Tables:    srwv_transactions, srwv_transaction_writes (read, written).
--
-- It waits a minute past the deadline, so that a late client gets the timeout error. An open transaction is first
-- marked as timed out, under its lock: a commit that is still running, or that follows a clock step, must not find only
-- some of its writes.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_srwv_transactions(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _limit     CONSTANT int := 1000;
  _max_locks CONSTANT int := 50;
  _from      CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.srwv_sweep');
  _before    CONSTANT pg_catalog.timestamptz := now() - interval '1 minute';
  _over      pg_catalog.text[];
  _id        pg_catalog.text;
  _marked    int := 0;
  _removed   bigint;
BEGIN
  FOR _id IN
    SELECT t.transaction_id
      FROM srwv_transactions t
     WHERE t.deadline >= _from AND t.deadline < _before AND t.state = 'open'
     LIMIT _max_locks
  LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(transaction_lock_key(_id));
    PERFORM srwv_transaction_state(_id);
    _marked := _marked + 1;
  END LOOP;
  _over := ARRAY(SELECT t.transaction_id
                   FROM srwv_transactions t
                  WHERE t.deadline >= _from AND t.deadline < _before AND t.state <> 'open'
                  ORDER BY t.deadline
                  LIMIT _limit);
  DELETE FROM srwv_transaction_writes w
   WHERE w.ctid = ANY (ARRAY(SELECT o.ctid  -- not a join; see expire_producers()
                               FROM srwv_transaction_writes o
                              WHERE o.transaction_id = ANY (_over)
                              LIMIT _limit));
  GET DIAGNOSTICS done = ROW_COUNT;
  more := done = _limit;
  IF NOT more THEN
    DELETE FROM srwv_transactions t WHERE t.transaction_id = ANY (_over);
    GET DIAGNOSTICS _removed = ROW_COUNT;
    done := done + _removed;
    more := _removed = _limit OR _marked = _max_locks;
  END IF;
  PERFORM end_sweep('pgcursus.srwv_sweep', CASE WHEN more THEN _from ELSE _before END);
END
$$;

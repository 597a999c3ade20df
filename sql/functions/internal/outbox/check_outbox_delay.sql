-- check_outbox_delay: measures the age of the oldest outbox record, and makes sure that the relay will find it.
--
-- Arguments: none.
-- Returns:   delay_us    microseconds since the oldest committed record was published; 0 if there is none;
--            was_missed  the relay's position had passed a record and has been reset. This happens when rows are loaded
--              into outbox_records with the transaction ids of another server.
-- Errors:    none.
-- Tables:    outbox_records (read), outbox_progress (written if was_missed).
--
-- It reads the table by id and so does not depend on transaction ids. Unlike the relay, it has to step over every
-- deleted row that an old snapshot keeps, so the caller limits how often it runs.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_outbox_delay(OUT delay_us bigint, OUT was_missed boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _from   CONSTANT pgcursus_internal.outbox_progress := relay_position();
  _oldest pg_catalog.record;
BEGIN
  SELECT s.id, s.staged_at INTO _oldest FROM outbox_records s ORDER BY s.id LIMIT 1;
  delay_us := greatest((extract(epoch FROM clock_timestamp() - _oldest.staged_at) * 1000000)::bigint, 0);
  SELECT s.id, s.xid INTO _oldest
    FROM outbox_records s
   WHERE s.id >= _oldest.id AND NOT s.is_held AND s.id NOT IN (SELECT k.id FROM skipped_outbox_records k)
   ORDER BY s.id
   LIMIT 1;
  -- newly_committed_records() finds the transactions that are visible now and were not visible in `seen`.
  was_missed := coalesce(_oldest.id <= _from.position
                         AND (pg_visible_in_snapshot(_oldest.xid, _from.seen)
                              OR NOT pg_visible_in_snapshot(_oldest.xid, pg_current_snapshot())), false);
  IF NOT was_missed THEN
    RETURN;
  ELSIF pg_try_advisory_xact_lock(1885823843, 4) THEN
    PERFORM set_config('synchronous_commit', 'off', true);  -- a lost reset is repeated by the next check
    UPDATE outbox_progress SET (seen, position) = (pg_current_snapshot(), 0);
  END IF;
END
$$;

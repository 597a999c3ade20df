-- check_outbox_delay: measures the age of the oldest outbox record, and makes sure that the relay will find it.
--
-- Arguments: none.
-- Returns:   delay_us    microseconds since the oldest committed record was published; 0 if there is none;
--            was_missed  the relay's polls do not find a record, so its position has been reset. This happens when rows are
--              loaded into outbox_records with the transaction ids of another server.
-- Errors:    none.
-- Tables:    outbox_records, record_ids (read), and as store_relay_position().
--
-- It reads the records beyond the relay's position by id, and so does not depend on their transaction ids. It also moves
-- the position past the records that flush_outbox() has appended, which the relay never sees.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_outbox_delay(OUT delay_us bigint, OUT was_missed boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _may_advance CONSTANT boolean := pg_current_xact_id_if_assigned() IS NULL;  -- see relay_outbox_records()
  _is_relay    CONSTANT boolean := pg_try_advisory_xact_lock(1885823843, 4);
  _from        pgcursus_internal.outbox_progress := relay_position();
  _found       pg_catalog.record;
BEGIN
  PERFORM set_config('pgcursus.outbox_snapshot', '', false);  -- the next poll reads the stored position
  SELECT pg_current_snapshot() AS seen, n.xid AS next_xid,
         least(n.staged_at, (SELECT min(l.staged_at) FROM (SELECT * FROM newly_committed_records(_from.seen) LIMIT 1000) l))
           AS pending_since,
         (SELECT min(s.staged_at) FROM unnest(_from.holds) h, held_outbox_records(h, 1) s) AS held_since,
         (SELECT min(s.staged_at)
            FROM outbox_records s
           WHERE s.id = ANY (ARRAY(SELECT (SELECT min(k.id)
                                             FROM skipped_outbox_records k
                                            WHERE k.log_id = h.log_id AND k.partition = h.partition AND k.id >= h.first_id)
                                     FROM unnest(_from.holds) h))) AS skipped_since,
         (SELECT i.max_id FROM record_ids i WHERE i.max_id > _from.position ORDER BY i.max_id DESC LIMIT 1) AS flushed_id
    INTO _found
    FROM (SELECT) one
    LEFT JOIN (SELECT s.xid, s.staged_at
                 FROM outbox_records s
                WHERE s.id > _from.position AND s.is_held IS FALSE
                ORDER BY s.id
                LIMIT 1) n ON true;
  delay_us := greatest((extract(epoch FROM clock_timestamp() - least(_found.pending_since, _found.held_since, _found.skipped_since))
                        * 1000000)::bigint, 0);
  -- newly_committed_records() finds the transactions that are visible now and were not visible in `seen`.
  was_missed := _from.backlog_since IS NULL AND _found.next_xid IS NOT NULL
                AND (pg_visible_in_snapshot(_found.next_xid, _from.seen) OR NOT pg_visible_in_snapshot(_found.next_xid, _found.seen));
  IF _is_relay AND was_missed THEN
    PERFORM set_config('synchronous_commit', 'off', true);  -- a lost change is repeated by the next check
    UPDATE outbox_progress p SET server_started_at = '-infinity' WHERE p.id = _from.id;  -- see relay_position()
  ELSIF _is_relay AND _may_advance AND _found.pending_since IS NULL AND _found.flushed_id IS NOT NULL THEN
    PERFORM set_config('synchronous_commit', 'off', true);
    _from.seen := _found.seen;
    _from.position := _found.flushed_id;
    PERFORM store_relay_position(_from);
  END IF;
END
$$;

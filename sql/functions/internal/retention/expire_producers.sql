-- expire_producers: a housekeeping step that deletes the state of expired producers with generated ids.
--
-- Arguments: _ttl_ms  how long the state is kept after the producer's last record was removed.
-- Returns:   done  rows deleted; more  whether the pass continues.
-- Errors:    none.
-- Tables:    housekeeping_progress, producer_states (written), record_batches, producers (read).
--
-- Generated ids ("producer N" from a broker, and those of pgcursus produce) are never reused. A producer that was idle
-- for that long must restart its sequence. An id chosen by a client is kept as long as its log, because its sequence
-- must continue. The state that delay_records() has saved is kept while the log has older rows of the producer, whose
-- sequences would make the next batch look like a gap.
--
-- The state of a transactional producer is also kept until its transactional id expires. After that, the id can only
-- return with a new epoch, which restarts the sequence.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_producers(_ttl_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit CONSTANT int := 500;
  _deadline pg_catalog.timestamptz := clock_timestamp() + interval '20 ms';
  _before   pg_catalog.timestamptz := clock_timestamp() - least(_ttl_ms, 3153600000000) * interval '1 millisecond';
  _pass     pgcursus_internal.housekeeping_progress;
  _removed  bigint;
BEGIN
  done := 0;
  more := false;
  SELECT p.* INTO _pass FROM housekeeping_progress p WHERE p.task = 'producers' FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  LOOP
    SELECT s.log_id, s.partition INTO _pass.log_id, _pass.partition
      FROM producer_states s
     WHERE (s.log_id, s.partition) >= (_pass.log_id, _pass.partition)
     ORDER BY s.log_id, s.partition
     LIMIT 1;
    more := FOUND;
    EXIT WHEN NOT more;
    -- A join could rescan the subquery for each row if the statistics show an empty table.
    DELETE FROM producer_states d
     WHERE d.ctid = ANY (ARRAY(
             SELECT s.ctid
               FROM (VALUES ('producer ', 'producer!'), ('pgcursus-cli-', 'pgcursus-cli.'), ('txn-', 'txn.')) AS r (low, high)
              CROSS JOIN LATERAL (
                    SELECT p.ctid
                      FROM producer_states p
                     WHERE p.log_id = _pass.log_id AND p.partition = _pass.partition
                       AND p.producer_id > r.low AND p.producer_id < r.high AND p.kept_at < _before
                       AND (p.producer_id ~ '^(producer [0-9]+|pgcursus-cli-[0-9a-f]{16})$'
                            OR EXISTS (SELECT FROM producers t WHERE t.producer_id = p.producer_id AND t.expired OFFSET 0))
                       AND (p.first_delayed_sequence IS NULL
                            OR NOT EXISTS (SELECT
                                             FROM record_batches b
                                            WHERE b.log_id = _pass.log_id AND b.partition = _pass.partition
                                              AND b.producer_id = p.producer_id AND b.idempotent
                                           OFFSET 0))) s  -- index lookups, not hashes of all rows
              LIMIT _limit))
       AND d.kept_at < _before;
    GET DIAGNOSTICS _removed = ROW_COUNT;
    done := done + _removed;
    IF _removed < _limit THEN
      _pass.partition := _pass.partition + 1;
    END IF;
    EXIT WHEN clock_timestamp() > _deadline;
  END LOOP;
  PERFORM store_pass(_pass, more);
END
$$;

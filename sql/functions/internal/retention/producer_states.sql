-- Producer state after the removal of records: saving it and letting it expire.
--
-- Problem
--   An append finds an idempotent producer's last sequence number in the producer's stored rows. Retention and
--   compaction delete those rows, and the producer's next batch would then look like a gap. Keeping the state of every
--   producer forever fails too, because clients receive a new producer ID at each start.
--
-- Design
--   save_producer_states() copies the sequence numbers and offsets of rows into producer_states before the rows are
--   deleted. The housekeeping step expire_producers() walks that table by partition, and deletes the states that are
--   older than producer_state_ttl_ms.
--
-- Invariants
--   * expire_producers() deletes only the states of generated producer IDs and of expired transactional producers. An
--     ID that a client has chosen keeps its state as long as its log exists.
--   * expire_producers() keeps a state while the partition has a row of that producer with a lower epoch or sequence
--     number, and no row that has reached the state.

-- expire_producers: a housekeeping step that deletes the state of expired producers with generated ids.
--
-- Arguments: _ttl_ms  how long the state is kept after the producer's last record was removed.
-- Returns:   done  rows deleted; more  whether the pass continues.
-- Errors:    none.
-- Tables:    housekeeping_progress, producer_states (written), record_batches, producers (read).
--
-- An id that is not generated is kept as long as its log, because its sequence must continue.
--
-- A producer's rows do not leave the log in order: compaction can remove its last row and keep an older one, and a batch
-- with delayed records has no row at all. Without the state, the older row would make the next batch look like a gap.
-- Such a state is therefore kept for another _ttl_ms.
--
-- The state of a transactional producer is also kept until its transactional id expires.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_producers(_ttl_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit CONSTANT int := 500;
  _deadline pg_catalog.timestamptz := clock_timestamp() + step_duration();
  _before   pg_catalog.timestamptz := clock_timestamp() - least(_ttl_ms, 3153600000000) * interval '1 millisecond';
  _pass     pgcursus_internal.housekeeping_progress;
  _due      pg_catalog.tid[];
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
    _due := ARRAY(
      SELECT s.ctid
        FROM (VALUES ('producer ', 'producer!'), ('pgcursus-', 'pgcursus.'), ('txn-', 'txn.')) AS r (low, high)
       CROSS JOIN LATERAL (
             SELECT p.ctid
               FROM producer_states p
              WHERE p.log_id = _pass.log_id AND p.partition = _pass.partition
                AND p.producer_id > r.low AND p.producer_id < r.high AND p.kept_at < _before
                AND (is_generated_producer_id(p.producer_id)
                     -- An index lookup, not a hash of all rows.
                     OR EXISTS (SELECT FROM producers t WHERE t.producer_id = p.producer_id AND t.expired OFFSET 0))) s
       LIMIT _limit);
    -- A join could rescan the subquery for each row if the statistics show an empty table.
    UPDATE producer_states s
       SET kept_at = clock_timestamp()
     WHERE s.ctid = ANY (_due)
       AND (s.producer_epoch, s.last_sequence) > (
             SELECT b.producer_epoch, b.last_sequence
               FROM record_batches b
              WHERE b.log_id = s.log_id AND b.partition = s.partition AND b.producer_id = s.producer_id
                AND is_in_producer_index(b.idempotent)
              ORDER BY b.producer_epoch DESC, b.last_sequence DESC
              LIMIT 1);
    DELETE FROM producer_states s WHERE s.ctid = ANY (_due) AND s.kept_at < _before;
    GET DIAGNOSTICS _removed = ROW_COUNT;
    done := done + _removed;
    IF cardinality(_due) < _limit THEN
      _pass.partition := _pass.partition + 1;
    END IF;
    EXIT WHEN clock_timestamp() > _deadline;
  END LOOP;
  PERFORM store_pass(_pass, more);
END
$$;

-- save_producer_states: store_producer_states() for rows of one partition that are about to be deleted.
--
-- Arguments: _log_id, _partition; _bases  the base offsets of the rows to be deleted.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    record_batches (read), producer_states (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.save_producer_states(_log_id bigint, _partition int, _bases bigint[])
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT store_producer_states(array_agg(ROW(b.log_id, b.partition, b.producer_id, b.producer_epoch, b.first_sequence,
                                             b.last_sequence, b.last_offset)::producer_batch))
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = ANY (_bases) AND b.idempotent
$$;

-- is_generated_producer_id (private): whether a producer ID was generated, and not chosen by an application.
--
-- Returns:   true for "producer N" from a broker, and for a random ID of libpgcursus.
-- Errors:    none.
-- Tables:    none.
--
-- Such an ID is never reused, and its producer can continue in a partition that does not know it.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_generated_producer_id(_id text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _id ~ '^(producer [0-9]+|pgcursus-lib-[0-9a-f]{16})$'
$$;

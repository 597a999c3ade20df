-- relay_outbox_records: one step of the outbox relay: moves committed outbox records to the log.
--
-- Arguments: none.
-- Returns:   a relay_result per partition, and one without a partition for duplicates. is_held without a partition
--            means that prepare_relay() returned false, or that records were skipped.
-- Errors:    as prepare_relay().
-- Tables:    outbox_progress, skipped_outbox_records (written), outbox_records, and as append_outbox_records().
--
-- Each record is appended exactly once: the delete and the append share a transaction, and one session relays at a
-- time. Order is preserved: committed records move in id order, and a transaction that has seen a record publishes with
-- a greater id. The step waits only about 5 ms for partition locks and is bounded by records, bytes and partitions, so
-- it delays appends only briefly.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_outbox_records()
RETURNS SETOF pgcursus_internal.relay_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _everything     CONSTANT bigint := 9223372036854775807;
  _max_records    CONSTANT int := 2000;
  _max_bytes      CONSTANT int := 1048576;
  _max_partitions CONSTANT int := 256;  -- each takes an advisory lock
  -- A transaction that has already written must not save the position: the relay would miss any records that it
  -- publishes afterwards.
  _may_save       CONSTANT boolean := pg_current_xact_id_if_assigned() IS NULL;
  _from           pgcursus_internal.outbox_progress;
  _poll           pg_catalog.record;
  _chunk          pg_catalog.record;
  _more           boolean;
  _locked         bigint[];
  _keyed          bigint[];  -- those with an idempotency key
BEGIN
  _from := relay_position();
  IF _from.position = _everything THEN
    SELECT pg_current_snapshot() AS seen, EXISTS (SELECT FROM newly_committed_records(_from.seen, _everything)) AS found
      INTO _poll;
    IF NOT _poll.found THEN
      PERFORM set_config('pgcursus.outbox_snapshot', _poll.seen::text, false) WHERE _may_save;
      RETURN;
    END IF;
  END IF;
  IF NOT prepare_relay() THEN
    RETURN NEXT ROW(NULL, NULL, NULL, 0, true, false, NULL, 0, 0, NULL)::relay_result;
    RETURN;
  ELSIF NOT pg_try_advisory_xact_lock(1885823843, 4) THEN
    RETURN;
  END IF;
  _from := relay_position();  -- reread under the lock
  LOOP
    WITH late AS MATERIALIZED (
      SELECT l.* FROM newly_committed_records(_from.seen, _from.position) l LIMIT _max_records + 1
    ), found AS (
      SELECT l.* FROM late l
       UNION ALL
      (SELECT s.id, s.log_id, s.partition, s.byte_count
         FROM outbox_records s
        WHERE s.id > _from.position AND NOT s.is_held
        ORDER BY s.id
        LIMIT _max_records + 1)
    ), numbered AS (
      SELECT f.id, f.byte_count,
             row_number() OVER (PARTITION BY f.log_id, f.partition ORDER BY f.id) = 1 AS is_first
        FROM found f
    ), measured AS (
      SELECT n.id, row_number() OVER w AS ordinal, sum(n.byte_count) OVER w - n.byte_count AS bytes_before,
             count(*) FILTER (WHERE n.is_first) OVER w AS partitions
        FROM numbered n
      WINDOW w AS (ORDER BY n.id)
    )
    SELECT pg_current_snapshot() AS seen, (SELECT count(*) FROM late) > _max_records AS has_backlog,
           count(*) AS found_count, array_agg(m.id) FILTER (WHERE m.is_taken) AS ids,
           max(m.id) FILTER (WHERE m.is_taken) AS last_id
      INTO _chunk
      FROM (SELECT m.id, m.ordinal <= _max_records AND m.bytes_before < _max_bytes
                         AND m.partitions <= _max_partitions AS is_taken
              FROM measured m) m;
    EXIT WHEN NOT _chunk.has_backlog;
    -- There is a backlog: switch to reading in id order, from the lowest id.
    SELECT pg_current_snapshot(),
           (SELECT s.id - 1 FROM outbox_records s WHERE NOT s.is_held ORDER BY s.id LIMIT 1)
      INTO _from.seen, _from.position;
  END LOOP;

  PERFORM pg_advisory_xact_lock(1885823843, 5);  -- for spin_for_partition_lock()
  _more := _chunk.found_count > coalesce(cardinality(_chunk.ids), 0);
  IF _may_save THEN
    INSERT INTO outbox_progress (server_started_at, seen, position)
    VALUES (_from.server_started_at, _chunk.seen, CASE WHEN _more THEN _chunk.last_id ELSE _everything END);
    DELETE FROM outbox_progress p WHERE p.id = _from.id;
    PERFORM set_config('pgcursus.outbox_snapshot', _chunk.seen::text, false);
  END IF;
  -- An application's transaction that has flushed a record, or another with its key, must not stop the relay.
  SELECT coalesce(array_agg(l.id), '{}'), array_agg(l.id) FILTER (WHERE l.idempotency_key IS NOT NULL) INTO _locked, _keyed
    FROM (SELECT s.id, s.idempotency_key FROM outbox_records s WHERE s.id = ANY (_chunk.ids) FOR UPDATE SKIP LOCKED) l;
  IF NOT try_claim_published_keys(_keyed) THEN
    _locked := ARRAY(SELECT unnest(_locked) EXCEPT SELECT unnest(_keyed));
  END IF;
  IF cardinality(_locked) < cardinality(_chunk.ids) THEN
    INSERT INTO skipped_outbox_records (log_id, partition, id)
    SELECT s.log_id, s.partition, s.id
      FROM outbox_records s
     WHERE s.id = ANY (ARRAY(SELECT unnest(_chunk.ids) EXCEPT SELECT unnest(_locked)))
        ON CONFLICT DO NOTHING;
    RETURN NEXT ROW(NULL, NULL, NULL, 0, true, _more, NULL, 0, 0, NULL)::relay_result;
  END IF;

  RETURN QUERY
  SELECT m.log_id, m.partition, max(m.end_offset), sum(m.record_count)::int, bool_or(m.is_held), _more,
         min(m.topic), sum(m.dropped_count)::int, sum(m.duplicate_count)::int, max(m.append_status)
    FROM append_outbox_records(_locked, false) m
   GROUP BY m.log_id, m.partition;
END
$$;

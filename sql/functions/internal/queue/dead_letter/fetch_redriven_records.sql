-- fetch_redriven_records: returns a queue's redriven records from _first to _last as one batch, for a share consumer.
--
-- Returns:   columns as in record_batches; no row if the records have been settled meanwhile.
-- Tables:    group_definitions, redriven_records (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_redriven_records(
  _group text, _log_id bigint, _partition int, _first bigint, _last bigint)
RETURNS TABLE (
  record_count int, end_offset bigint, offset_deltas int[], payloads bytea[], keys bytea[], timestamps bigint[],
  event_types text[], schema_versions bigint[], aggregate_versions bigint[], metadata text[], event_ids text[],
  payload_digests text[], headers bytea[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT count(*)::int, partition_end(_log_id, _partition), array_agg((r.record_offset - _first)::int),
         array_agg(r.payload), array_agg(r.key), array_agg(r.unix_ms), array_agg(r.event_type),
         array_agg(r.schema_version), array_agg(r.aggregate_version), array_agg(r.metadata), array_agg(r.event_id),
         array_agg(r.payload_digest), array_agg(r.headers)
    FROM (SELECT c.*
            FROM redriven_records c
           WHERE c.log_id = _log_id AND c.partition = _partition AND c.record_offset BETWEEN _first AND _last
             AND c.group_id = (SELECT g.group_id FROM group_definitions g WHERE g.name = _group)
           ORDER BY c.record_offset) r
  HAVING count(*) > 0
$$;

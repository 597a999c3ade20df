-- survey_topics: what topics are and how much they hold, for metrics and for people.
--
-- Arguments: none.
-- Returns:   a row a topic, ordered by name;
--            records   the span of offsets: an upper bound;
--            bytes     payloads and keys: what retention has counted, and an estimate of what came since;
--            appended  the sum of its partitions' next offsets;
--            record_bytes  the size of the latest records, on the average;
--            retention_ms, retention_bytes  NULL: the broker's own; below 0: no limit.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, log_upkeep, record_batches (read).
--
-- Looks at the last row of each partition only. It says how large the records are that retention has not counted yet.
CREATE OR REPLACE FUNCTION pgcursus.survey_topics()
RETURNS TABLE (
  topic text, partitions int, records bigint, bytes bigint, appended bigint, record_bytes float8, cleanup_policy text,
  auth_policy text, read_acl text, retention_ms bigint, retention_bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET jit = off
AS $$
  SELECT t.name, t.partition_count, s.records, s.bytes, s.appended, s.record_bytes, t.cleanup_policy, t.auth_policy,
         array_to_string(t.read_acl, ','), coalesce(t.retention_ms, nullif(least(t.retention_hours, 2562047788015), 0) * 3600000),
         CASE WHEN t.retention_bytes <> 0 OR t.retention_bytes_is_floor THEN t.retention_bytes END
    FROM topic_definitions t
   CROSS JOIN LATERAL (
      SELECT sum(tail.end_offset - p.earliest_offset)::bigint AS records,
             sum(coalesce(u.closed_bytes + u.active_bytes, 0)
                 + greatest(tail.end_offset - coalesce(u.measured_offset, p.earliest_offset), 0)
                   * coalesce(tail.record_bytes, 0))::bigint AS bytes,
             sum(tail.end_offset)::bigint AS appended,
             coalesce(avg(tail.record_bytes), 0) AS record_bytes
        FROM partition_states p
        LEFT JOIN log_upkeep u USING (log_id, partition)
       CROSS JOIN LATERAL partition_tail(p.log_id, p.partition) tail
       WHERE p.log_id = t.log_id) s
   ORDER BY t.name
$$;

-- topic_ages: returns the append times of the oldest and newest record of each topic in a comma-separated list.
--
-- Tables:    topic_definitions, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_ages(_topics text)
RETURNS TABLE (topic text, oldest_at timestamptz, newest_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, min(coalesce(ends.offloaded_at, ends.oldest_at)), max(ends.newest_at)
    FROM topic_definitions t
    JOIN partition_states p USING (log_id)
   CROSS JOIN LATERAL (
      SELECT (SELECT a.appended_at FROM append_time_at(p.log_id, p.partition, p.remote_start_offset) a
               WHERE p.remote_start_offset IS NOT NULL) AS offloaded_at,
             (SELECT append_time(b.appended_at, b.append_delays[1])
                FROM record_batches b
               WHERE b.log_id = p.log_id AND b.partition = p.partition AND b.last_offset >= p.earliest_offset
                 AND b.base_offset >= coalesce((SELECT f.base_offset
                                                  FROM record_batches f
                                                 WHERE f.log_id = p.log_id AND f.partition = p.partition
                                                   AND f.base_offset <= p.earliest_offset
                                                 ORDER BY f.base_offset DESC
                                                 LIMIT 1), 0)
               ORDER BY b.base_offset
               LIMIT 1) AS oldest_at,
             (SELECT append_time(b.appended_at, b.append_delays[b.record_count])
                FROM record_batches b
               WHERE b.log_id = p.log_id AND b.partition = p.partition
               ORDER BY b.base_offset DESC
               LIMIT 1) AS newest_at) ends
   WHERE t.name = ANY (string_to_array(_topics, ','))
   GROUP BY t.name
$$;

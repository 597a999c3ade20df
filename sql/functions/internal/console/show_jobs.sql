-- show_jobs: lists some of the unsettled jobs of a queue's topic, for the console and the CLI.
--
-- Arguments: _state  as in the view jobs; NULL: any; _characters  the length to which keys and payloads are truncated.
-- Returns:   columns of the view jobs, and member as in lease_holder(). Jobs in the log are sorted by partition and
--            offset, and followed by the others in the order in which they are due.
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as unsettled_jobs() and lease_holder().
--
-- The rows are chosen before they are sorted, so the cost does not depend on the backlog. No index has a topic's
-- scheduled jobs by their due time, so those that are due first are chosen among 10,000.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_jobs(_group text, _topic text, _state text, _max_count int, _characters int)
RETURNS TABLE (
  id bigint, state text, attempts int, error text, until timestamptz, partition int, "offset" bigint, member text,
  is_redriven boolean, "timestamp" timestamptz, event_type text, key json, payload json, payload_bytes int)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET plan_cache_mode = force_custom_plan
AS $$
DECLARE
  _group_id CONSTANT bigint := (existing_queue(_group, _topic)).group_id;
  _log_id   CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
BEGIN
  RETURN QUERY
  SELECT j.id, j.state, j.attempts, left(j.error, 4096), j.until, j.partition, j."offset", lease_holder(d),
         d.is_redriven IS TRUE, j."timestamp", left(j.event_type, _characters), bytes_to_json(j.key, _characters),
         bytes_to_json(j.payload, _characters), octet_length(j.payload)
    FROM (SELECT c.*
            FROM (SELECT u.id, u.state, u.attempts, u.error, u.until, u.partition, u."offset", u."timestamp", u.event_type,
                         u.key, u.payload
                    FROM unsettled_jobs(_group_id, _log_id) u
                   WHERE _state IS NULL OR u.state = _state
                   LIMIT CASE _state WHEN 'scheduled' THEN 10000 ELSE _max_count END) c
           ORDER BY c.until, c.id
           LIMIT _max_count) j
    LEFT JOIN LATERAL delivery_at(_group_id, _log_id, j.partition, j."offset") d ON true
   ORDER BY CASE WHEN j."offset" IS NOT NULL THEN j.partition END, j."offset", j.until NULLS FIRST, j.id;
END
$$;

-- show_job: describes one job of a queue, for the console and the CLI.
--
-- Arguments: _letters  the result of find_dead_letter_topic(); NULL if the client may not read it;
--            _characters  the length to which the key and the payload are truncated.
-- Returns:   no row for an unknown job. Otherwise the members of show_jobs(), metadata and headers. The record's columns
--            are NULL, timestamp included, if it is no longer stored.
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as find_job_details() and lease_holder().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_job(_group text, _topic text, _id bigint, _letters text, _characters int)
RETURNS TABLE (
  id bigint, state text, attempts int, error text, until timestamptz, partition int, "offset" bigint, member text,
  is_redriven boolean, "timestamp" timestamptz, event_type text, key json, payload json, payload_bytes int, metadata text,
  headers json)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _queue  CONSTANT pgcursus_internal.group_definitions := existing_queue(_group, _topic);
  _log_id CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
BEGIN
  RETURN QUERY
  SELECT j.id, j.state, j.attempts, j.error, j.until, j.partition, j."offset", lease_holder(d), d.is_redriven IS TRUE,
         j."timestamp", j.event_type, bytes_to_json(j.key, _characters), bytes_to_json(j.payload, _characters), j.payload_bytes,
         j.metadata, j.headers::json
    FROM find_job_details(_queue, _log_id, _id, _letters) j
    LEFT JOIN LATERAL delivery_at(_queue.group_id, _log_id, j.partition, j."offset") d ON true
   WHERE j.state <> 'unknown';
END
$$;

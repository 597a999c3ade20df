-- show_jobs: returns a page of the unsettled jobs of a queue's topic, for the console and the CLI.
--
-- Arguments: _characters  the length to which keys and payloads are truncated; the others as in list_jobs().
-- Returns:   jobs  a JSON array with columns of the view jobs, and member as in lease_holder(); next_page  as in list_jobs().
-- Errors:    PC001 invalid_page {page}, and as existing_queue().
-- Tables:    topic_definitions (read), and as page_of_jobs() and lease_holder().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_jobs(
  _group text, _topic text, _state text, _event_type text, _page text, _max_count int, _characters int)
RETURNS TABLE (jobs json, next_page text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _queue  CONSTANT pgcursus_internal.group_definitions := existing_queue(_group, _topic);
  _log_id CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
  _found  CONSTANT pg_catalog.record := page_of_jobs(
    _group => _queue, _log_id => _log_id, _letters => NULL, _state => _state, _event_type => _event_type, _max_jobs => _max_count,
    _page => _page, _max_bytes => 4 * _characters);
BEGIN
  IF _found.jobs IS NULL THEN
    PERFORM raise_error('invalid_page', jsonb_build_object('page', left(_page, 100)));
  END IF;
  RETURN QUERY
  SELECT (SELECT coalesce(json_agg(json_build_object(
                   'id', j.id, 'state', j.state, 'attempts', j.attempts, 'error', left(j.error, 4096), 'until', j.until,
                   'partition', j.partition, 'offset', j."offset", 'member', lease_holder(d), 'is_redriven', d.is_redriven IS TRUE,
                   'timestamp', j."timestamp", 'event_type', left(j.event_type, _characters),
                   'key', bytes_to_json(j.key, _characters), 'payload', bytes_to_json(j.payload, _characters),
                   'payload_bytes', j.payload_bytes) ORDER BY j.ordinality), '[]')
            FROM unnest(_found.jobs) WITH ORDINALITY j
            LEFT JOIN LATERAL delivery_at(_queue.group_id, _log_id, j.partition, j."offset") d ON true),
         _found.next_page;
END
$$;

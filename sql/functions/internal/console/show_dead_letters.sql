-- show_dead_letters: returns a page of a queue's dead letters, newest first.
--
-- Arguments: _letters  the result of find_dead_letter_topic(); _event_type  NULL: any;
--            _before  older from the previous page, of at most 18 digits, or NULL; see scan_dead_letters();
--            _characters  the length to which keys and payloads are truncated.
-- Returns:   dead_letters  a JSON array with columns of the view dead_letters; older  NULL on the last page. A page can
--            be empty without being the last.
-- Errors:    as existing_queue().
-- Tables:    as page_of_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_dead_letters(
  _group text, _letters text, _event_type text, _before bigint, _max_count int, _characters int)
RETURNS TABLE (dead_letter_topic text, dead_letters json, older bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT _letters,
         (SELECT coalesce(json_agg(json_build_object(
                   'id', j.id, 'state', j.state, 'dead_letter_offset', j.dead_letter_offset, 'failed_at', j.failed_at,
                   'partition', j.partition, 'offset', j."offset", 'attempts', j.attempts, 'error', left(j.error, 4096),
                   'event_type', left(j.event_type, _characters), 'key', bytes_to_json(j.key, _characters),
                   'payload', bytes_to_json(j.payload, _characters), 'payload_bytes', j.payload_bytes) ORDER BY j.ordinality), '[]')
            FROM unnest(p.jobs) WITH ORDINALITY j),
         split_part(p.next_page, ':', 3)::bigint
    FROM page_of_jobs(_group => existing_queue(_group, NULL), _log_id => NULL, _letters => _letters, _state => 'dead',
                      _event_type => _event_type, _max_jobs => _max_count, _page => 'dead:0:' || _before,
                      _max_bytes => 4 * _characters) p
$$;

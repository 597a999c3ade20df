-- show_dead_letters: returns a page of a queue's dead letters, newest first.
--
-- Arguments: _letters  the result of find_dead_letter_topic(); _before  older from the previous page, or NULL;
--            _characters  the length to which keys and payloads are truncated.
-- Returns:   dead_letters  a JSON array with columns of the view dead_letters; older  NULL on the last page. A page can
--            be empty without being the last.
-- Tables:    as dead_letter_offsets() and the view record_rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_dead_letters(
  _group text, _letters text, _before bigint, _max_count int, _characters int)
RETURNS TABLE (dead_letter_topic text, dead_letters json, older bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH found AS MATERIALIZED (
    SELECT d.* FROM dead_letter_offsets(_group, _letters, _before) d
  ), page AS MATERIALIZED (
    SELECT generate_series(upper(r.r) - 1, lower(r.r), -1) AS letter_offset
      FROM found f, unnest(f.offsets) AS r (r)
     ORDER BY 1 DESC
     LIMIT _max_count
  )
  SELECT _letters,
         (SELECT coalesce(json_agg(json_build_object(
                   'id', dead_letter_id(r.headers), 'dead_letter_offset', r."offset", 'failed_at', r.appended_at,
                   'partition', substring(r.headers ->> '__dlq.errors.partition' FROM '^[0-9]{1,9}$')::int,
                   'offset', substring(r.headers ->> '__dlq.errors.offset' FROM '^[0-9]{1,18}$')::bigint,
                   'attempts', substring(r.headers ->> '__dlq.errors.delivery.count' FROM '^[0-9]{1,9}$')::int,
                   'error', left(r.headers ->> '__dlq.errors.message', 4096),
                   'event_type', left(r.event_type, _characters),
                   'key', bytes_to_json(r.key, _characters), 'payload', bytes_to_json(r.payload, _characters),
                   'payload_bytes', octet_length(r.payload)) ORDER BY r."offset" DESC), '[]')
            FROM topic_definitions t
           CROSS JOIN page p
           CROSS JOIN LATERAL (
              SELECT x.*
                FROM record_rows x
               WHERE x.log_id = t.log_id AND x.partition = 0 AND x."offset" = p.letter_offset
                 AND x.base_offset = (SELECT batch_start(t.log_id, 0, p.letter_offset))
               LIMIT 1) r
           WHERE t.name = _letters
             AND is_dead_letter(_letters, r.headers ->> '__dlq.errors.topic', r.key, r.payload, r.event_type, r.metadata,
                                r.header_block, r.stored_schema_version, r.aggregate_version, r.event_id, r.payload_digest)),
         CASE WHEN count_offsets(f.offsets) > _max_count THEN (SELECT min(p.letter_offset) FROM page p) ELSE f.stopped_at END
    FROM found f
$$;

-- show_remote_files: returns a page of a topic's rows of the view remote_files; no row if the topic does not exist.
--
-- Arguments: _topic; _partition, _offset  the page starts with the file that contains this offset, or else with the next one;
--            _max_count.
-- Returns:   files  a JSON array, ordered by partition and offset.
-- Tables:    topic_definitions, partition_states, remote_objects, remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_remote_files(_topic text, _partition int, _offset bigint, _max_count int)
RETURNS TABLE (files json)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET TimeZone = 'UTC'
AS $$
  SELECT (SELECT coalesce(json_agg(json_build_object(
                   'url', (SELECT s.url FROM remote_store s) || '/' || o.key, 'partition', o.partition,
                   'start_offset', greatest(o.base_offset, p.log_start_offset), 'end_offset', o.end_offset, 'bytes', o.size,
                   'last_appended_at', o.last_appended_at) ORDER BY o.partition, o.end_offset), '[]')
            FROM (SELECT r.*
                    FROM remote_objects r
                   WHERE r.log_id = t.log_id AND r.state = 'stored' AND (r.partition, r.end_offset) > (_partition, _offset)
                   ORDER BY r.partition, r.end_offset
                   LIMIT _max_count) o
            JOIN partition_states p USING (log_id, partition))
    FROM topic_definitions t
   WHERE t.name = _topic
$$;

-- show_audit_events: returns a page of the audit log, newest first, for the management API.
--
-- Arguments: _before     only events with a lower event_id; NULL: from the newest;
--            _principal, _outcome  exact values, or NULL;
--            _search     case-insensitive substring of the operation, object type, object name or address, or NULL.
-- Returns:   events  rows of the view audit_log, with the time in UTC;
--            older   the _before of the next page, or NULL at the end.
-- Tables:    audit_events (read).
--
-- A call examines at most 50,000 events, so a filtered page can be short or empty before the end.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_audit_events(
  _before bigint, _principal text, _outcome text, _search text, _limit int, OUT events json, OUT older bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _end   CONSTANT bigint := coalesce(_before, 9223372036854775807);
  _first CONSTANT bigint := (SELECT min(w.event_id)
                               FROM (SELECT e.event_id FROM audit_events e
                                      WHERE e.event_id < _end ORDER BY e.event_id DESC LIMIT 50000) w);
BEGIN
  SELECT coalesce(json_agg(p ORDER BY p.event_id DESC), '[]'),
         CASE WHEN count(*) = _limit THEN min(p.event_id) ELSE _first END
    INTO events, older
    FROM (SELECT a.event_id, to_char(a.time AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS time, a.principal,
                 a.address, a.protocol, a.operation, a.object_type, a.object_name, a.outcome, a.details, a.occurrences,
                 a.database_user
            FROM audit_log a
           WHERE a.event_id >= _first AND a.event_id < _end
             AND (_principal IS NULL OR a.principal = _principal) AND (_outcome IS NULL OR a.outcome = _outcome)
             AND (_search IS NULL
                  OR strpos(lower(concat_ws(' ', a.operation, a.object_type, a.object_name, a.address) COLLATE "C"),
                            lower(_search COLLATE "C")) > 0)
           ORDER BY a.event_id DESC
           LIMIT _limit) p;
  IF NOT EXISTS (SELECT FROM audit_events e WHERE e.event_id < older) THEN
    older := NULL;
  END IF;
END
$$;

-- show_subject: describes a subject for the console.
--
-- Returns:   its effective settings, and its newest 1,000 versions, including soft-deleted ones, as a JSON array of
--            {version, id, type, is_deleted, registered_at}. No row if it has no version.
-- Tables:    subject_versions, schema_texts, subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_subject(_subject text)
RETURNS TABLE (subject text, compatibility text, is_compatibility_inherited boolean, mode text, versions json)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT _subject, s.compatibility, s.own_compatibility IS NULL, s.mode, json_agg(v ORDER BY v.version DESC)
    FROM (SELECT v.version, v.schema_id AS id, t.schema_type AS type, v.is_deleted,
                 to_char(v.registered_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS registered_at
            FROM subject_versions v
            JOIN schema_texts t USING (schema_id)
           WHERE v.subject = _subject
           ORDER BY v.version DESC
           LIMIT 1000) v
   CROSS JOIN read_subject_settings(_subject) s
   GROUP BY s.compatibility, s.own_compatibility, s.mode
$$;

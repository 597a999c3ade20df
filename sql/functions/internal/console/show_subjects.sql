-- show_subjects: lists the subjects that are not deleted, with their latest versions, in bytewise order.
--
-- Arguments: _search  a case-insensitive substring of the name; NULL: all.
-- Returns:   versions is their number, and compatibility the effective level.
-- Tables:    subject_versions, schema_texts, subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_subjects(_search text)
RETURNS TABLE (
  subject text, type text, version int, id int, versions bigint, compatibility text, registered_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT v.subject, t.schema_type, v.version, v.schema_id, s.count, r.compatibility, v.registered_at
    FROM (SELECT v.subject, max(v.version) AS latest, count(*) AS count
            FROM subject_versions v
           WHERE NOT v.is_deleted AND strpos(lower(v.subject COLLATE "C"), lower(coalesce(_search, '') COLLATE "C")) > 0
           GROUP BY v.subject) s
    JOIN subject_versions v ON v.subject = s.subject AND v.version = s.latest
    JOIN schema_texts t USING (schema_id)
   CROSS JOIN subject_rules(v.subject) r
   ORDER BY v.subject
$$;

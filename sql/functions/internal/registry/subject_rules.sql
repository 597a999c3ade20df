-- subject_rules: returns a subject's effective compatibility and mode; '' means the global settings.
--
-- Returns:   compatibility, mode, and a revision. A compatibility check remains valid while the revision is unchanged.
-- Tables:    subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.subject_rules(
  _subject text, OUT compatibility text, OUT mode text, OUT revision bigint)
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(s.compatibility, a.compatibility), coalesce(s.mode, a.mode), a.revision + coalesce(s.revision, 0)
    FROM subject_settings a
    LEFT JOIN subject_settings s ON s.subject = _subject
   WHERE a.subject = ''
$$;

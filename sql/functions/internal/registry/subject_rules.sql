-- subject_rules: returns a subject's effective settings; '' means the global settings.
--
-- Returns:   the columns of subject_settings. A compatibility check remains valid while the revision is unchanged.
--            The global mode READONLY_OVERRIDE takes precedence over a subject's mode.
-- Tables:    subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.subject_rules(
  _subject text, OUT compatibility text, OUT mode text, OUT revision bigint, OUT normalizes boolean, OUT validates boolean)
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(s.compatibility, a.compatibility),
         CASE a.mode WHEN 'READONLY_OVERRIDE' THEN a.mode ELSE coalesce(s.mode, a.mode) END,
         a.revision + coalesce(s.revision, 0), coalesce(s.normalizes, a.normalizes), coalesce(s.validates, a.validates)
    FROM subject_settings a
    LEFT JOIN subject_settings s ON s.subject = _subject
   WHERE a.subject = ''
$$;

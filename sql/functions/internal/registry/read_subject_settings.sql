-- read_subject_settings: returns a subject's effective settings and its own overrides; '' means the global settings.
--
-- Tables:    subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.read_subject_settings(
  _subject text, OUT compatibility text, OUT mode text, OUT own_compatibility text, OUT own_mode text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT r.compatibility, r.mode, s.compatibility, s.mode
    FROM subject_rules(_subject) r
    LEFT JOIN subject_settings s ON s.subject = _subject
$$;

-- read_subject_settings: returns a subject's effective settings and its own overrides; '' means the global settings.
--
-- Returns:   effective and own are JSON objects with all settings, named as the columns of subject_settings.
-- Tables:    subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.read_subject_settings(
  _subject text, OUT compatibility text, OUT mode text, OUT own_compatibility text, OUT own_mode text,
  OUT effective text, OUT own text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT r.compatibility, r.mode, s.compatibility, s.mode, to_json(r)::text,
         json_build_object('compatibility', s.compatibility, 'mode', s.mode, 'normalizes', s.normalizes,
                           'validates', s.validates)::text
    FROM subject_rules(_subject) r
    LEFT JOIN subject_settings s ON s.subject = _subject
$$;

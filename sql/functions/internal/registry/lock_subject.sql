-- lock_subject: locks the registry for changes and checks that the subject's mode is one of _modes (NULL: any).
--
-- Returns:   as in subject_rules().
-- Errors:    PC001 mode_forbids {subject, mode}.
-- Tables:    subject_settings (locked, written).
--
-- All subjects share one lock, because changes are rare and schemas may reference other subjects.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_subject(
  _subject text, _modes text[], OUT compatibility text, OUT mode text, OUT revision bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  PERFORM FROM subject_settings s WHERE s.subject = '' FOR UPDATE;
  INSERT INTO subject_settings (subject) VALUES (_subject) ON CONFLICT DO NOTHING;
  SELECT r.compatibility, r.mode, r.revision INTO compatibility, mode, revision FROM subject_rules(_subject) r;
  IF mode <> ALL (_modes) THEN
    PERFORM raise_error('mode_forbids', jsonb_build_object('subject', _subject, 'mode', mode));
  END IF;
END
$$;

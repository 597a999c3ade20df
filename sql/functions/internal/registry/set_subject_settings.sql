-- set_subject_settings: changes the compatibility or mode of a subject; '' means the global settings.
--
-- Arguments: _settings  an object with the keys to change; null removes an override, or restores the global defaults
--              BACKWARD and READWRITE.
-- Returns:   the subject's previous overrides.
-- Errors:    check_violation for an invalid value; as charge_subject().
-- Tables:    subject_settings (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.set_subject_settings(
  _subject text, _settings jsonb, OUT compatibility text, OUT mode text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _changed subject_settings;
BEGIN
  PERFORM FROM subject_settings s WHERE s.subject = '' FOR UPDATE;
  INSERT INTO subject_settings (subject) VALUES (_subject) ON CONFLICT DO NOTHING;
  SELECT s.* INTO _changed FROM subject_settings s WHERE s.subject = _subject;
  compatibility := _changed.compatibility;
  mode := _changed.mode;
  _changed := jsonb_populate_record(_changed, _settings);
  UPDATE subject_settings s
     SET compatibility = CASE WHEN _subject = '' THEN coalesce(_changed.compatibility, 'BACKWARD') ELSE _changed.compatibility END,
         mode = CASE WHEN _subject = '' THEN coalesce(_changed.mode, 'READWRITE') ELSE _changed.mode END,
         revision = s.revision + 1
   WHERE s.subject = _subject;
  PERFORM charge_subject(_subject);
  PERFORM audit('alter_subject_settings', 'subject', nullif(_subject, ''), _settings);
END
$$;

-- topic_choice_setting: reads a topic setting that has one of several values.
--
-- Arguments: _settings, _name; _choices  the allowed values. The first is the default.
-- Returns:   the value; the default if it is null; NULL if it is omitted.
-- Errors:    PC001 invalid_topic_policy {field, reason}.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_choice_setting(_settings jsonb, _name text, _choices text[])
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _settings ->> _name <> ALL (_choices) THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object('field', _name, 'reason', format(
      'invalid value "%s" for topic setting "%s": expected one of %s', left(_settings ->> _name, 100), _name,
      array_to_string(_choices, ', '))));
  END IF;
  RETURN CASE WHEN _settings ? _name THEN coalesce(_settings ->> _name, _choices[1]) END;
END
$$;

-- reject_topic_setting: rejects the value of a topic's setting or config.
--
-- Arguments: _name; _format, _values  the reason, as for format().
-- Errors:    PC001 invalid_topic_policy {field, reason}.
CREATE OR REPLACE FUNCTION pgcursus_internal.reject_topic_setting(
  _name text, _format text, VARIADIC _values text[] DEFAULT '{}')
RETURNS void
LANGUAGE sql STABLE
AS $$
  SELECT raise_error('invalid_topic_policy',
                     jsonb_build_object('field', left(_name, 249), 'reason', format(_format, VARIADIC _values)))
$$;

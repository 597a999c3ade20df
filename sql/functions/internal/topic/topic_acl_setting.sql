-- topic_acl_setting: reads the topic setting read_acl or write_acl.
--
-- Arguments: _settings, _name.
-- Returns:   the principals; none if the setting is null; NULL if it is omitted.
-- Errors:    PC001 invalid_topic_policy {field, reason}.
--
-- Brokers receive the list separated by commas, so a name that contains one would grant access to other principals.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_acl_setting(_settings jsonb, _name text)
RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _list CONSTANT jsonb := CASE WHEN _settings -> _name = 'null' THEN '[]' ELSE _settings -> _name END;
BEGIN
  IF _list IS NULL THEN
    RETURN NULL;
  ELSIF jsonb_typeof(_list) <> 'array'
        OR jsonb_path_exists(_list, 'strict $[*] ? (@.type() != "string" || @ == "" || @ like_regex ",")', silent => true) THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object('field', _name, 'reason', format(
      'invalid value %s for topic setting "%s": expected an array of names without commas', left(_list::text, 100), _name)));
  END IF;
  RETURN ARRAY(SELECT jsonb_array_elements_text(_list));
END
$$;

-- not_appended: the result of an append that has stored nothing. append() describes the fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.not_appended(
  _status pgcursus_internal.append_status, _current_value bigint DEFAULT NULL, _expected_value bigint DEFAULT NULL,
  _last_offset bigint DEFAULT NULL, _reason text DEFAULT NULL)
RETURNS pgcursus_internal.append_result
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_status, NULL, _last_offset, 0, NULL, _current_value, _expected_value, NULL, NULL,
             NULL, _reason)::pgcursus_internal.append_result
$$;

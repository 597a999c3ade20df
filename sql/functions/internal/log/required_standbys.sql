-- required_standbys: the number of standbys for which a commit waits.
--
-- Arguments: _names  a non-empty value of synchronous_standby_names: 'FIRST 2 (a, b, c)', 'ANY 2 (a, b, c)',
--              '2 (a, b, c)', or a plain list, which requires one.
-- Returns:   that number.
CREATE OR REPLACE FUNCTION pgcursus_internal.required_standbys(_names text)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce(substring(_names COLLATE "C" FROM E'^\\s*(?:(?:[Ff][Ii][Rr][Ss][Tt]|[Aa][Nn][Yy])\\s+)?(\\d+)\\s*\\(')::int, 1)
$$;

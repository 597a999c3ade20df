-- matches_pattern: whether a topic's name matches a pattern.
--
-- Arguments: _name; _pattern  `*` is any run of characters, `?` exactly one, everything else itself.
-- Returns:   true or false.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.matches_pattern(_name text, _pattern text)
RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT _name LIKE translate(regexp_replace(_pattern, E'([\\\\%_])', E'\\\\\\1', 'g'), '*?', '%_')
$$;

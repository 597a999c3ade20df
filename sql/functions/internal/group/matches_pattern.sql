-- matches_pattern: matches a topic name against a pattern with the wildcards `*` and `?`.
CREATE OR REPLACE FUNCTION pgcursus_internal.matches_pattern(_name text, _pattern text)
RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT _name LIKE translate(regexp_replace(_pattern, E'([\\\\%_])', E'\\\\\\1', 'g'), '*?', '%_')
$$;

-- topic_config_default: the default of a numeric topic config. The planner evaluates it once for a constant name.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_default(_name text)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT r.initial::bigint FROM topic_config_rules() r WHERE r.name = _name
$$;

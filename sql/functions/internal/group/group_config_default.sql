-- group_config_default: returns the default of a group config; NULL for an unknown name.
--
-- The planner evaluates a call with a constant name once.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_config_default(_name text)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT r.initial FROM pgcursus_internal.group_config_rules() r WHERE r.name = _name
$$;

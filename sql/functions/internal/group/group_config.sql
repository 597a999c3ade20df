-- group_config: returns the value of a group's config, or its default. The group need not exist.
--
-- Returns:   text that can be cast to the config's type; see group_config_rules().
-- Tables:    group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_config(_group text, _name text)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN coalesce((SELECT btrim(c.configs ->> _name) FROM group_configs c WHERE c.group_name = _group),
                  (SELECT r.initial FROM group_config_rules() r WHERE r.name = _name));
END
$$;

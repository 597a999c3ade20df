-- has_acl_entries: whether acl_entries say something of a topic: then its policy does not decide.
--
-- Arguments: _topic.
-- Returns:   true or false.
-- Errors:    none.
-- Tables:    acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.has_acl_entries(_topic text)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT EXISTS (SELECT
                   FROM pgcursus.acl_entries e
                  WHERE e.resource_type = 'topic'
                    AND CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_topic, e.resource_name)
                             ELSE e.resource_name IN ('*', _topic) END)
$$;

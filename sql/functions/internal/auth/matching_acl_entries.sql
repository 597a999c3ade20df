-- matching_acl_entries: returns the ACL entries whose resource pattern matches a resource.
-- Tables:    acl_entries (read).
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.matching_acl_entries(_type text, _name text)
RETURNS SETOF pgcursus_internal.acl_entries
LANGUAGE sql STABLE
AS $$
  SELECT e.*
    FROM pgcursus_internal.acl_entries e
   WHERE e.resource_type = _type
     AND CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_name, e.resource_name)
              ELSE e.resource_name IN ('*', _name) END
$$;

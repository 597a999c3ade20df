-- matching_acl_entries: returns the ACL entries whose resource pattern matches a resource.
-- Returns:   the entries; those for every resource appear twice if the name begins with an asterisk.
-- Tables:    acl_entries (read).
-- There is no SET clause, so that it can be inlined. Each prefix of the name costs one index lookup, however many
-- entries there are. OFFSET 0 keeps those lookups if the table has no statistics. The subquery for the length hides it
-- from the planner, which would otherwise plan every call again.
CREATE OR REPLACE FUNCTION pgcursus_internal.matching_acl_entries(_type text, _name text)
RETURNS SETOF pgcursus_internal.acl_entries
LANGUAGE sql STABLE
AS $$
  SELECT e.*
    FROM unnest('*'::text || ARRAY(SELECT left(_name, generate_series(1, (SELECT least(length(_name), 1000)))))) AS n (name)
   CROSS JOIN LATERAL (
     SELECT a.*
       FROM pgcursus_internal.acl_entries a
      WHERE a.resource_type = _type COLLATE "default"  -- that of the index; callers may pass on the "C" of a name
        AND a.resource_name = n.name COLLATE "C"
     OFFSET 0) e
   WHERE CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_name, e.resource_name)
              ELSE e.resource_name IN ('*', _name) END
$$;

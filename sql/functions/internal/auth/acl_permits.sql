-- acl_permits: what acl_entries say of a role of the database and a topic.
--
-- Arguments: _topic; _operation  read or write; _role.
-- Returns:   whether it may; NULL when nothing is said of the topic, which leaves it to its policy.
-- Errors:    none.
-- Tables:    acl_entries, pg_namespace (read), and as acl_names_role().
--
-- As nodes judge a principal (broker/auth/acls.c). The role NAME is the principal `User:role:NAME`. Entries for one
-- address are about clients of the nodes. Members of the schema's owner are administrators, who are above entries.
CREATE OR REPLACE FUNCTION pgcursus.acl_permits(_topic text, _operation text, _role name)
RETURNS boolean
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT CASE WHEN pg_has_role(_role, (SELECT n.nspowner FROM pg_namespace n WHERE n.nspname = 'pgcursus'), 'USAGE')
              THEN NULL
              WHEN count(*) > 0
              THEN coalesce(bool_and(e.permission = 'allow')
                              FILTER (WHERE e.host = '*' AND e.operation IN ('all', _operation)
                                        AND e.principal LIKE 'User:%'
                                        AND pgcursus.acl_names_role(ARRAY[substr(e.principal, 6)], _role)), false)
         END
    FROM pgcursus.acl_entries e
   WHERE e.resource_type = 'topic'
     AND CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_topic, e.resource_name)
              ELSE e.resource_name IN ('*', _topic) END
$$;

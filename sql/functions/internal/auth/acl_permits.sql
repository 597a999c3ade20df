-- acl_permits: evaluates acl_entries for a database role and a topic.
--
-- Arguments: _operation  read or write.
-- Returns:   whether it is allowed; NULL if no entry matches the topic, in which case its auth_policy applies.
--            False instead of NULL if the cluster requires ACLs; see require_acls().
-- Tables:    acl_entries, cluster_settings, pg_namespace (read), and as acl_names_role().
--
-- The rules are those of broker/auth/acls.c. Role NAME is the principal `User:role:NAME`. Host-specific entries do not
-- apply to SQL clients. Members of the schema's owner role are exempt from ACL entries: the result is NULL for them.
CREATE OR REPLACE FUNCTION pgcursus_internal.acl_permits(_topic text, _operation text, _role name)
RETURNS boolean
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT CASE WHEN pg_has_role(_role, (SELECT n.nspowner FROM pg_namespace n WHERE n.nspname = 'pgcursus'), 'USAGE')
              THEN NULL
              WHEN count(*) > 0
                   OR (SELECT s.requires_acls AND s.requires_authentication FROM pgcursus_internal.cluster_settings s)
              THEN coalesce(bool_and(e.permission = 'allow')
                              FILTER (WHERE e.host = '*' AND e.operation IN ('all', _operation)
                                        AND e.principal LIKE 'User:%'
                                        AND pgcursus_internal.acl_names_role(ARRAY[substr(e.principal, 6)], _role)), false)
         END
    FROM pgcursus_internal.acl_entries e
   WHERE e.resource_type = 'topic'
     AND CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_topic, e.resource_name)
              ELSE e.resource_name IN ('*', _topic) END
$$;

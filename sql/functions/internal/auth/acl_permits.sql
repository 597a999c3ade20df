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
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED
AS $$
BEGIN
  -- Most topics have no entries, and this query is much cheaper to start than the next.
  PERFORM FROM pgcursus_internal.topic_acl_entries(_topic)
    UNION ALL SELECT FROM pgcursus_internal.cluster_settings s WHERE s.is_only AND s.requires_acls AND s.requires_authentication
    LIMIT 1;
  IF NOT FOUND THEN
    RETURN NULL;
  ELSIF pg_has_role(_role, (SELECT n.nspowner FROM pg_namespace n WHERE n.nspname = 'pgcursus'), 'USAGE') THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT coalesce(bool_and(e.permission = 'allow'), false)
            FROM pgcursus_internal.topic_acl_entries(_topic) e
           WHERE e.host = '*' AND e.operation IN ('all', _operation) AND e.principal LIKE 'User:%'
             AND pgcursus_internal.acl_names_role(ARRAY[substr(e.principal, 6)], _role));
END
$$;

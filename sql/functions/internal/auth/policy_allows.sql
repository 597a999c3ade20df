-- policy_allows: tests whether a topic's auth_policy allows a database role to read or to write.
-- Arguments: _access  read, write, or either: reading, or writing if the role may publish.
CREATE OR REPLACE FUNCTION pgcursus_internal.policy_allows(_topic pgcursus_internal.topic_definitions, _access text, _role name)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _access = 'either' THEN
    RETURN policy_allows(_topic, 'read', _role)
        OR (has_function_privilege(_role, 'publish_rows()', 'EXECUTE') AND policy_allows(_topic, 'write', _role));
  ELSIF _topic.auth_policy = 'acl' THEN
    RETURN EXISTS (SELECT
                     FROM unnest(CASE _access WHEN 'read' THEN _topic.read_acl ELSE _topic.write_acl END) AS a (name)
                    WHERE is_principal_of(a.name, _role));
  END IF;
  RETURN _topic.auth_policy <> 'deny_' || _access;
END
$$;

-- find_denial: decides an operation on a resource for a caller. It is the only authorizer in SQL.
-- Arguments: _caller; _operation, _resource  as in operation_rights(); _name  the resource need not exist;
--            _topic  the definition of the topic _name, if it is at hand.
-- Returns:   NULL if the operation is allowed, or else the message and the hint of the error.
-- Tables:    acl_entries, cluster_settings, topic_definitions, group_definitions (read).
-- The decision is that of broker/auth/authorizer.c for the principal `role:NAME`, with GRANT in place of permissions.
-- Members of the schema's owner role are restricted only by write policies.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_denial(
  _caller pgcursus_internal.sql_caller, _operation text, _resource text, _name text,
  _topic pgcursus_internal.topic_definitions DEFAULT NULL)
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _right         CONSTANT jsonb := operation_rights() -> _operation -> _resource;
  _is_open       CONSTANT boolean :=  -- only ACLs can deny the operation
    _right ->> 'policy' = 'none' OR is_unrestricted(_name, _topic.auth_policy);
  _type          text;
  _acl_name      text;
  _access        text;  -- what the topic's policy must allow
  _has_entries   boolean;
  _is_restricted boolean;
  _role          name;
  _is_admin      boolean;
  _denial        text[];
BEGIN
  IF _is_open AND NOT _caller.may_have_acls THEN
    RETURN NULL;
  ELSIF _right IS NULL THEN
    RAISE EXCEPTION 'operation "%" needs no right on a resource of kind "%"', _operation, _resource;
  END IF;
  _type := _right ->> 'acl_resource';
  _acl_name := (_right ->> 'acl_name_prefix') || _name;
  _access := CASE WHEN _right ->> 'policy' IN ('read', 'write', 'either') THEN _right ->> 'policy' END;
  IF _resource = 'subject' THEN  -- without entries of their own, TOPIC-key and TOPIC-value follow their topic
    IF _name ~ '.-(key|value)$'
       AND NOT EXISTS (SELECT FROM matching_acl_entries(_type, _acl_name) e WHERE e.resource_name <> '*') THEN
      _acl_name := regexp_replace(_name, '-(key|value)$', '');
    ELSE
      _access := NULL;
    END IF;
  END IF;
  SELECT s.requires_acls AND s.requires_authentication, EXISTS (SELECT FROM matching_acl_entries(_type, _acl_name))
    INTO _is_restricted, _has_entries
    FROM cluster_settings s
   WHERE s.is_only;
  IF NOT FOUND THEN
    PERFORM check_initial_rows();
    RAISE no_data_found;
  END IF;
  IF _is_open AND NOT (_is_restricted OR _has_entries) THEN
    RETURN NULL;
  END IF;
  FOREACH _role IN ARRAY _caller.roles LOOP
    _is_admin := pg_has_role(_role, current_user, 'USAGE');
    CONTINUE WHEN _is_admin AND _access IS DISTINCT FROM 'write';
    IF (_is_restricted OR _has_entries) AND NOT _is_admin THEN
      IF NOT entries_allow(_type, _acl_name, _right ->> 'acl_operation', _role) THEN
        RETURN ARRAY[format('the ACL of %s "%s" denies %s access to role "%s"', replace(_resource, 'store', 'object store'),
                            _name, _right ->> 'acl_operation', _role),
                     format('Add an ACL entry for principal "User:role:%s" on %s "%s" with kafka-acls or add_acl_entry().',
                            _role, _type, _acl_name)];
      END IF;
    ELSIF _access IS NOT NULL THEN
      IF _topic.name IS NULL THEN
        SELECT t.* INTO _topic FROM topic_definitions t WHERE t.name = _acl_name;
      END IF;
      IF NOT policy_allows(_topic, _access, _role) THEN  -- NULL if the topic does not exist
        _access := replace(_access, 'either', 'read');
        RETURN ARRAY[format('the auth_policy %s of topic "%s" denies %s access to role "%s"', _topic.auth_policy, _acl_name,
                            _access, _role),
                     CASE _topic.auth_policy WHEN 'acl' THEN format('Add "role:%s" to the topic''s %s_acl.', _role, _access)
                                             ELSE 'The policy applies to all roles. An administrator can change it.' END];
      END IF;
    END IF;
    -- As in Kafka, the group's own entries suffice if ACLs are required.
    IF _right ->> 'policy' = 'group_topics' AND NOT _is_restricted THEN
      PERFORM FROM group_definitions g, unnest(g.topics) AS t (name)
        WHERE g.name = _name AND g.registered
          AND find_denial(caller_with_roles(ARRAY[_role]), 'fetch', 'topic', t.name) IS NOT NULL;
      IF FOUND THEN
        RETURN ARRAY[format('group "%s" consumes a topic that role "%s" may not read', _name, _role),
                     'Choose another group name.'];
      END IF;
    END IF;
  END LOOP;
  IF _access = 'read' AND _right ->> 'acl_operation' = 'read' AND is_dead_letter_topic(_name) THEN
    SELECT find_denial(_caller, _operation, _resource, s.name, s) INTO _denial FROM dead_letter_source(_name) s;
  END IF;
  RETURN _denial;
END
$$;

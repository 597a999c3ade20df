-- Authorization of SQL clients by ACLs and topic policies.
--
-- Problem
--   SQL clients reach topics, groups and buckets without a broker, and must get the same decisions as a broker's
--   clients. GRANT cannot express those decisions, because all topics share the same tables and functions. The check
--   also runs in nearly every call, so it must be cheap where nothing is restricted.
--
-- Design
--   find_denial() decides one operation on one resource, as broker/auth/authorizer.c does for the principal role:NAME.
--   It looks up the required right in operation_rights(). If ACL entries match the resource, or ACLs are required,
--   entries_allow() decides. Otherwise policy_allows() applies the topic's auth_policy. authorize() raises the denial
--   as an error, and is_authorized() filters the public views.
--
--   open_topic() and the fast paths of take(), acknowledge() and decode_payload() skip the authorizer if is_open_to_all() is
--   true. require_acls() and waive_acls_as() set whether a resource without entries is closed. See
--   docs/operations/security.md#acls.
--
-- Invariants
--   * is_open_to_all() is true only if find_denial() would allow every caller. A new reason for denial must be added
--     to both.
--   * Every role of the caller must be allowed (find_denial()), and a matching deny entry overrides all allow entries
--     (entries_allow()).
--   * Reading a dead-letter topic also requires the right to read its source topic, so is_unrestricted() is false for
--     every topic that could be one.
--   * A broker can set cluster_settings.requires_acls with require_acls(), but only waive_acls_as() clears it.

-- find_denial: decides an operation on a resource for a caller. It is the only authorizer in SQL.
-- Arguments: _caller; _operation, _resource  as in operation_rights(); _name  the resource need not exist;
--            _topic  the definition of the topic _name, if it is at hand.
-- Returns:   NULL if the operation is allowed, or else the message and the hint of the error.
-- Tables:    acl_entries, cluster_settings, topic_definitions, group_definitions (read).
-- The decision is that of broker/auth/authorizer.c for the principal `role:NAME`, with GRANT in place of permissions.
-- A role is not a user, so every entry closes a resource to it.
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
  _entries       acl_entries[];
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
    IF topic_of_subject(_name) IS NOT NULL
       AND NOT EXISTS (SELECT FROM matching_acl_entries(_type, _acl_name) e WHERE e.resource_name <> '*') THEN
      _acl_name := topic_of_subject(_name);
    ELSE
      _access := NULL;
    END IF;
  END IF;
  SELECT s.requires_acls AND s.requires_authentication, ARRAY(SELECT e FROM matching_acl_entries(_type, _acl_name) e)
    INTO _is_restricted, _entries
    FROM cluster_settings s
   WHERE s.is_only;
  IF NOT FOUND THEN
    PERFORM check_initial_rows();
    RAISE no_data_found;
  END IF;
  IF _is_open AND NOT _is_restricted AND cardinality(_entries) = 0 THEN
    RETURN NULL;
  END IF;
  FOREACH _role IN ARRAY _caller.roles LOOP
    _is_admin := pg_has_role(_role, current_user, 'USAGE');
    CONTINUE WHEN _is_admin AND _access IS DISTINCT FROM 'write';
    IF (_is_restricted OR cardinality(_entries) > 0) AND NOT _is_admin THEN
      IF NOT entries_allow(_entries, _right ->> 'acl_operation', _role => _role) THEN
        RETURN ARRAY[format('the ACL of %s "%s" denies %s access to role "%s"', replace(_resource, 'store', 'object store'),
                            _name, _right ->> 'acl_operation', _role),
                     format('Principal "User:role:%s" needs an allow entry on %s "%s", and no deny entry. See add_acl_entry().',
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
  IF _access = 'read' AND _right ->> 'acl_operation' = 'read' AND has_dead_letter_suffix(_name) THEN
    SELECT find_denial(_caller, _operation, _resource, s.name, s) INTO _denial FROM dead_letter_source(_name) s;
  END IF;
  RETURN _denial;
END
$$;

-- authorize: raises an error unless a caller may perform an operation on a resource.
-- Arguments: as find_denial().
-- Errors:    insufficient_privilege.
-- Tables:    as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.authorize(
  _caller pgcursus_internal.sql_caller, _operation text, _resource text, _name text,
  _topic pgcursus_internal.topic_definitions DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _denial CONSTANT text[] := find_denial(_caller, _operation, _resource, _name, _topic);
BEGIN
  IF _denial IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = _denial[1], HINT = _denial[2];
  END IF;
END
$$;

-- is_authorized: the filter of the public views.
-- Arguments: _role  current_user, which needs no ticket because only the view acts on the result; otherwise as
--            find_denial().
-- Tables:    as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.is_authorized(_role name, _operation text, _resource text, _name text)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN find_denial(caller_with_roles(acting_roles(_role)), _operation, _resource, _name) IS NULL;
END
$$;

-- may_publish: tests whether a caller has both the privilege to publish and write access to a topic.
-- Tables:    as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.may_publish(
  _caller pgcursus_internal.sql_caller, _topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _role name;
BEGIN
  FOREACH _role IN ARRAY _caller.roles LOOP
    IF NOT has_function_privilege(_role, 'pgcursus_internal.enqueue_record'::regproc, 'EXECUTE') THEN
      RETURN false;
    END IF;
  END LOOP;
  RETURN find_denial(_caller, 'produce', 'topic', _topic.name, _topic) IS NULL;
END
$$;

-- may_read_records: tests whether a role has the privilege that GRANT gives to readers. Topics may restrict it further.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_read_records(_role name)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT has_function_privilege(_role, 'pgcursus.read(text, int, bigint, int, text)'::regprocedure, 'EXECUTE')
$$;

-- open_to_all: returns a row only if find_denial() would let every caller use a topic, and with _uses_group any group.
--
-- With _uses_group there is no ACL entry at all, so every caller may also describe a subject whose topic has this policy.
--
-- Returns:   the installation's secret for tickets.
-- Tables:    cluster_settings, acl_entries (read).
--
-- The fast paths inline it into their first statement, and leave every other case to the authorizer.
CREATE OR REPLACE FUNCTION pgcursus_internal.open_to_all(_topic text, _auth_policy text, _uses_group boolean)
RETURNS TABLE (signing_secret uuid)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT s.signing_secret
    FROM cluster_settings s
   WHERE is_open_to_all(_topic, _auth_policy, _uses_group, s.requires_acls, _has_entries => EXISTS (SELECT FROM acl_entries))
$$;

-- is_open_to_all: the condition of open_to_all(), given cluster_settings.requires_acls and whether there is any ACL entry.
--
-- Tables:    as is_restore_complete() and has_acl_entries().
--
-- _has_entries occurs once, so that the function can be inlined with a subquery for it.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_open_to_all(
  _topic text, _auth_policy text, _uses_group boolean, _requires_acls boolean, _has_entries boolean)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT is_restore_complete() AND is_unrestricted(_topic, _auth_policy) AND NOT _requires_acls
     AND NOT (_has_entries AND (_uses_group OR has_acl_entries(_topic)))
$$;

-- has_acl_entries: tests whether any ACL entry matches a topic. If so, its auth_policy does not apply.
--
-- Tables:    acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.has_acl_entries(_topic text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (SELECT FROM pgcursus_internal.matching_acl_entries('topic', _topic));
END
$$;

-- matching_acl_entries: returns the ACL entries whose resource pattern matches a resource.
-- Returns:   the entries; those for every resource appear twice if the name begins with an asterisk.
-- Tables:    acl_entries (read).
-- There is no SET clause, so that it can be inlined. Each prefix of the name costs one index lookup, however many
-- entries there are. OFFSET 0 keeps those lookups if the table has no statistics. If a prefix has an entry, the last
-- entry that does not sort after the name begins with that prefix too, so one lookup excludes all longer prefixes. That
-- subquery also hides the length from the planner, which would otherwise plan every call again.
CREATE OR REPLACE FUNCTION pgcursus_internal.matching_acl_entries(_type text, _name text)
RETURNS SETOF pgcursus_internal.acl_entries
LANGUAGE sql STABLE
AS $$
  SELECT e.*
    FROM (SELECT generate_series(0, coalesce((
            SELECT pgcursus_internal.common_prefix_length(a.resource_name, _name COLLATE "C")
              FROM pgcursus_internal.acl_entries a
             WHERE a.resource_type = _type COLLATE "default"
               AND a.resource_name >= left(_name, 1) COLLATE "C" AND a.resource_name <= _name COLLATE "C"
             ORDER BY a.resource_name DESC
             LIMIT 1), 0))) AS n (length)
   CROSS JOIN LATERAL (
     SELECT a.*
       FROM pgcursus_internal.acl_entries a
      WHERE a.resource_type = _type COLLATE "default"  -- that of the index; callers may pass on the "C" of a name
        AND a.resource_name = CASE n.length WHEN 0 THEN '*' ELSE left(_name, n.length) END COLLATE "C"
     OFFSET 0) e
   WHERE CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_name, e.resource_name)
              ELSE e.resource_name IN ('*', _name) END
$$;

-- require_acls: returns whether a resource without ACL entries is closed. A broker calls it before it serves clients.
--
-- Arguments: _by_broker  true if the broker has allow_everyone_if_no_acl_found: false.
-- Tables:    cluster_settings (written).
--
-- Once one broker has required ACLs, all brokers and SQL clients need them until waive_acls(). A client therefore gains
-- nothing by connecting to a misconfigured broker.
CREATE OR REPLACE FUNCTION pgcursus_internal.require_acls(_by_broker boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF _by_broker THEN
    UPDATE cluster_settings s SET requires_acls = true WHERE NOT s.requires_acls;
    IF FOUND THEN
      PERFORM audit('require_acls', 'cluster', NULL);
      PERFORM notify_brokers('control', 'acls');
    END IF;
  END IF;
  RETURN (SELECT s.requires_acls FROM cluster_settings s);
END
$$;

-- waive_acls_as: implements waive_acls() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.waive_acls_as(_ticket text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.waive_acls');
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET requires_acls = false WHERE s.requires_acls;
  IF FOUND THEN
    PERFORM audit('waive_acls', 'cluster', NULL);
    PERFORM notify_brokers('control', 'acls');
  END IF;
END
$$;

-- is_unrestricted: tests whether a topic's own settings let every caller read it.
-- While sql_caller.may_have_acls is false, find_denial() then allows that.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_unrestricted(_topic text, _auth_policy text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _auth_policy = 'open' AND NOT pgcursus_internal.has_dead_letter_suffix(_topic)
$$;

-- topic_of_subject: returns TOPIC for the subjects TOPIC-key and TOPIC-value, and NULL for any other.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_of_subject(_subject text)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _subject LIKE '_%-value' THEN left(_subject, -6) WHEN _subject LIKE '_%-key' THEN left(_subject, -4) END
$$;

-- entries_allow: tests whether the ACL entries of a resource allow an ACL operation to a database role or to a broker's user.
-- Arguments: _entries  from matching_acl_entries(); _operation;
--            _role  role NAME is the principal `User:role:NAME`; _user, _address  a broker's client instead.
-- The rules are those of broker/auth/acls.c. For a role, an entry with a host can only deny, because the address may be that of a
-- pooler. A Unix-domain socket counts as 127.0.0.1. Starting a query would take longer than this loop over a few entries.
CREATE OR REPLACE FUNCTION pgcursus_internal.entries_allow(
  _entries pgcursus_internal.acl_entries[], _operation text, _role name DEFAULT NULL, _user text DEFAULT NULL,
  _address inet DEFAULT NULL)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _implied_by CONSTANT text[] := CASE _operation WHEN 'describe' THEN '{read,write,delete,alter}'
                                                 WHEN 'describe_configs' THEN '{alter_configs}' END::text[];
  _entry      acl_entries;
  _is_allowed boolean := false;
BEGIN
  FOREACH _entry IN ARRAY _entries LOOP
    IF _entry.principal LIKE 'User:%'
       AND (_entry.operation IN ('all', _operation) OR (_entry.permission = 'allow' AND _entry.operation = ANY (_implied_by)))
       AND (substr(_entry.principal, 6) = _user OR is_principal_of(substr(_entry.principal, 6), _role))
       AND (CASE WHEN _entry.host = '*' THEN true
                 WHEN _role IS NULL THEN acl_host_range(_entry.host) >>= _address
                 WHEN _entry.permission = 'deny' THEN acl_host_range(_entry.host) >>= coalesce(inet_client_addr(), '127.0.0.1') END)
    THEN
      IF _entry.permission <> 'allow' THEN
        RETURN false;
      END IF;
      _is_allowed := true;
    END IF;
  END LOOP;
  RETURN _is_allowed;
END
$$;

-- acl_host_range: returns the addresses that the host of an ACL entry stands for; NULL for * and for an invalid host.
CREATE OR REPLACE FUNCTION pgcursus_internal.acl_host_range(_host text)
RETURNS inet
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN nullif(_host, '*')::inet;
EXCEPTION WHEN invalid_text_representation THEN
  RETURN NULL;
END
$$;

-- is_principal_of (private): tests whether a name in an ACL stands for a database role.
-- Returns:   true for `*`, and for `role:NAME` if NAME is _role or a role from which it inherits.
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_principal_of(_name text, _role name)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT _name = '*'
      OR (CASE WHEN _name LIKE 'role:_%' AND octet_length(_name) <= 68  -- to_regrole() would truncate a longer one
               THEN pg_has_role(_role, to_regrole(quote_ident(substr(_name, 6)))::oid, 'USAGE') END) IS TRUE
$$;

-- common_prefix_length (private): returns the number of characters with which two strings both begin.
CREATE OR REPLACE FUNCTION pgcursus_internal.common_prefix_length(_a text, _b text)
RETURNS int
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _length int := 0;
BEGIN
  WHILE _length < length(_a) AND starts_with(_b, left(_a, _length + 1)) LOOP
    _length := _length + 1;
  END LOOP;
  RETURN _length;
END
$$;

-- policy_allows (private): tests whether a topic's auth_policy allows a database role to read or to write.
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

-- The resources about which a preview of rights asks the authorizers, and the answers for database roles.
--
-- Problem
--   A change of rights can affect principals that it does not name, and resources that do not exist yet. The first entry of a
--   prefix, for example, closes all future topics with that prefix to everyone else. Asking about every principal, resource and
--   operation takes too long for thousands of topics.
--
-- Design
--   rights_probes() returns one probe for all resources that the authorizers cannot tell apart, and one for a future name of each
--   pattern. broker/auth/rights_diff.c asks the broker's authorizer about them, before and after the change. role_access() asks
--   find_denial(). rights_snapshot() collects all that a broker needs, and makes a change of entries in a subtransaction that it
--   rolls back.
--
-- Invariants
--   * Resources share a probe only if they, and the topics on which they depend, match the same patterns and have the same policy.
--   * rights_snapshot() changes nothing.

-- rights_snapshot: returns the input of broker/auth/rights_diff.c.
--
-- Arguments: _configured  as in show_users();
--            _entries     the ACL entries to add, as an array of objects, or to delete if _removes; NULL for a change of a user;
--            _user        the user to change, or to delete if _removes; the others as in user_after_change().
-- Returns:   requires_acls, requires_authentication; entries, with is_legacy and with before and after, which tell when each
--            exists; users, with principal, the hosts of its entries, and the kind and permissions before and after; probes, as from
--            rights_probes() and with roles, from role_changes(); roles, the principals among those.
-- Errors:    as user_after_change().
-- Tables:    cluster_settings, users, acl_entries (read), and as rights_probes() and role_changes().
CREATE OR REPLACE FUNCTION pgcursus_internal.rights_snapshot(
  _configured jsonb, _removes boolean, _entries jsonb,
  _user text DEFAULT NULL, _kind text DEFAULT NULL, _permissions text[] DEFAULT NULL, _granted text DEFAULT NULL, _revoked text DEFAULT NULL)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _changed   CONSTANT pgcursus_internal.acl_entries[] := ARRAY(
    SELECT ROW(e.resource_type, e.resource_name, e.pattern_type, e.principal, e.host, e.operation, e.permission, false)::acl_entries
      FROM jsonb_populate_recordset(NULL::acl_entries, _entries) e);
  _probes    CONSTANT pg_catalog.jsonb := rights_probes(CASE WHEN _entries IS NOT NULL THEN _changed END);
  _roles     CONSTANT pg_catalog.jsonb := role_changes(_probes, _changed, _removes);
  _users     pg_catalog.jsonb;
  _with_host CONSTANT pgcursus_internal.acl_entries[] := ARRAY(
    SELECT e FROM acl_entries e WHERE e.host <> '*' UNION ALL SELECT e FROM unnest(_changed) e WHERE e.host <> '*');
BEGIN
  IF _entries IS NULL THEN
    _users := jsonb_build_array(jsonb_build_object(
      'principal', _user,
      'before', (SELECT jsonb_build_object('kind', u.kind, 'permissions', u.permissions) FROM users u WHERE u.principal = _user),
      'after', (SELECT to_jsonb(a) FROM user_after_change(_user, _kind, _permissions, _granted, _revoked) a WHERE NOT _removes)));
  ELSE
    _users := (SELECT jsonb_agg(jsonb_build_object('principal', p.name, 'before', r.rights, 'after', r.rights) ORDER BY p.name COLLATE "C")
                 FROM (SELECT u.principal COLLATE "default" FROM users u
                        UNION SELECT jsonb_object_keys(_configured)
                        UNION SELECT substr(e.principal, 6) COLLATE "default"
                                FROM (SELECT * FROM acl_entries UNION ALL SELECT * FROM unnest(_changed)) e
                               WHERE e.principal LIKE 'User:%' AND e.principal NOT LIKE 'User:role:%'
                        UNION VALUES ('ANONYMOUS'), ('*')) p (name),
                      coalesce(_configured -> p.name, (SELECT jsonb_build_object('kind', u.kind, 'permissions', u.permissions)
                                                         FROM users u WHERE u.principal = p.name COLLATE "C")) r (rights));
  END IF;
  RETURN (
    SELECT json_build_object(
      'requires_acls', s.requires_acls, 'requires_authentication', s.requires_authentication,
      'users', (SELECT json_agg(u."user" || jsonb_build_object('hosts', h.hosts) ORDER BY u.n)
                  FROM jsonb_array_elements(_users) WITH ORDINALITY AS u ("user", n),
                       LATERAL (SELECT array_agg(DISTINCT e.host) AS hosts
                                  FROM unnest(_with_host) e
                                 WHERE e.principal IN ('User:*', 'User:' || (u."user" ->> 'principal'))) h),
      'roles', (SELECT json_agg(DISTINCT r.name COLLATE "C") FROM jsonb_each(_roles) p, jsonb_object_keys(p.value) AS r (name)),
      'entries', (SELECT json_agg(e)
                    FROM (SELECT resource_type, resource_name, pattern_type, principal, host, operation, permission,
                                 bool_or(a.is_legacy) AS is_legacy, bool_or(a.is_stored) AS before,
                                 bool_and(a.is_stored) OR NOT _removes AS after
                            FROM (SELECT *, true AS is_stored FROM acl_entries UNION ALL SELECT *, false FROM unnest(_changed)) a
                           GROUP BY 1, 2, 3, 4, 5, 6, 7) e),
      'probes', (SELECT json_agg(p.probe || jsonb_build_object('roles', _roles -> p.n::text) ORDER BY p.n)
                   FROM jsonb_array_elements(_probes) WITH ORDINALITY AS p (probe, n)))::text
      FROM cluster_settings s);
END
$$;

-- rights_probes: returns the resources whose rights a change can affect, as an array of probes.
--
-- Arguments: _changed  the entries that are added or deleted; NULL: all resources.
-- Returns:   resource  as in broker/auth/operations.c; stands_for  existing, future_name or future_prefix; names, in bytewise order;
--            name  the one to ask about, which entries know as acl_type and acl_name; topics, with name, auth_policy, read_acl and
--            write_acl: a topic itself and then the source of its dead letters, a subject's topic, or the topics of a group.
-- Tables:    acl_entries, topic_definitions, kv_buckets, object_stores, subject_versions, group_definitions, transaction_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.rights_probes(_changed pgcursus_internal.acl_entries[])
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _changed_patterns CONSTANT jsonb := acl_patterns(_changed);
  _patterns         CONSTANT jsonb := acl_patterns(ARRAY(SELECT e FROM acl_entries e) || _changed);
  -- An entry of the cluster can also allow creating any topic, and listing any group.
  _affects_all      CONSTANT boolean := _changed IS NULL OR _changed_patterns ? 'cluster';
BEGIN
  RETURN (
    WITH kinds (ordinal, resource, type, prefix) AS MATERIALIZED (
      VALUES (1, 'topic', 'topic', ''), (2, 'group', 'group', ''), (3, 'transactional_id', 'transactional_id', ''),
             (4, 'bucket', 'topic', '_kv_'), (5, 'store', 'topic', '_obj_'), (6, 'subject', 'topic', '_schema_'),
             (7, 'user', 'user', 'User:'), (8, 'delegation_token', 'delegation_token', ''), (9, 'cluster', 'cluster', 'kafka-cluster')
    ), existing (resource, name, topics) AS (
      SELECT 'topic', t.name COLLATE "C", ARRAY[t.name::text COLLATE "C"] FROM topic_definitions t
       UNION ALL SELECT 'group', g.name, g.topics COLLATE "C" FROM group_definitions g WHERE g.registered
       UNION ALL SELECT DISTINCT 'transactional_id', s.transactional_id, '{}'::text[] FROM transaction_states s
       UNION ALL SELECT 'bucket', b.name, '{}' FROM kv_buckets b
       UNION ALL SELECT 'store', o.name, '{}' FROM object_stores o
       UNION ALL SELECT DISTINCT 'subject', v.subject, ARRAY[topic_of_subject(v.subject)] FROM subject_versions v
       UNION ALL SELECT 'cluster', '', '{}'
    ), future (resource, name, stands_for) AS (
      SELECT k.resource, '' COLLATE "C", 'future_prefix' FROM kinds k WHERE k.resource <> 'cluster'
       UNION
      SELECT k.resource, substr(n.name, length(k.prefix) + 1), CASE p.pattern WHEN 'literal' THEN 'future_name' ELSE 'future_prefix' END
        FROM jsonb_each(_patterns - 'cluster') AS t (type, patterns), jsonb_each(t.patterns) AS p (pattern, names),
             jsonb_object_keys(p.names) AS n (name),
             LATERAL (SELECT * FROM kinds k WHERE k.type = t.type AND starts_with(n.name, k.prefix) ORDER BY length(k.prefix) DESC LIMIT 1) k
    ), resources AS (
      SELECT r.resource, r.name, min(r.stands_for) AS stands_for, max(r.topics) AS topics  -- 'existing' is the least
        FROM (SELECT e.resource, e.name, 'existing' AS stands_for, e.topics FROM existing e
               UNION ALL
              SELECT f.resource, f.name, f.stands_for, CASE WHEN f.resource = 'subject' AND f.stands_for = 'future_name'
                                                            THEN ARRAY[topic_of_subject(f.name)] END
                FROM future f) r
       GROUP BY r.resource, r.name, r.stands_for = 'future_prefix'
    ), described AS MATERIALIZED (
      -- No real name continues with U+0001, so a probe matches no longer pattern than its own.
      SELECT k.ordinal, k.type, k.prefix, r.resource, r.stands_for, r.name, r.topics AS topic_names,
             r.name || CASE r.stands_for WHEN 'future_prefix' THEN chr(1) ELSE '' END AS asked,
             (SELECT coalesce(jsonb_agg(jsonb_build_object('name', t.name, 'auth_policy', t.auth_policy,
                                                           'read_acl', array_to_string(t.read_acl, ','),
                                                           'write_acl', array_to_string(t.write_acl, ',')) ORDER BY t.is_source, t.name), '[]')
                FROM (SELECT d.name, d.auth_policy, d.read_acl, d.write_acl, false AS is_source
                        FROM topic_definitions d WHERE d.name = ANY (r.topics)
                       UNION ALL
                      SELECT s.name, s.auth_policy, s.read_acl, s.write_acl, true
                        FROM dead_letter_source(r.name) s WHERE r.resource = 'topic' AND has_dead_letter_suffix(r.name)) t) AS topics
        FROM resources r
        JOIN kinds k USING (resource)
    ), affected AS MATERIALIZED (
      SELECT d.*
        FROM described d
       WHERE _affects_all OR longest_acl_pattern(_changed_patterns, d.type, d.prefix || d.asked) IS NOT NULL
          OR EXISTS (SELECT FROM unnest(d.topic_names || (d.topics -> 1 ->> 'name')) AS t (name)
                      WHERE longest_acl_pattern(_changed_patterns, 'topic', t.name) IS NOT NULL)
    )
    SELECT jsonb_agg(jsonb_build_object('resource', p.resource, 'stands_for', p.stands_for, 'names', p.names, 'name', p.asked,
                                        'acl_type', p.type, 'acl_name', p.prefix || p.asked, 'topics', p.topics) ORDER BY p.ordinal, p.asked)
      FROM (SELECT a.ordinal, a.type, a.prefix, a.resource, a.stands_for, array_agg(a.name ORDER BY a.name) AS names, min(a.asked) AS asked,
                   (array_agg(a.topics ORDER BY a.name))[1] AS topics
              FROM affected a
             GROUP BY a.ordinal, a.type, a.prefix, a.resource, a.stands_for, longest_acl_pattern(_patterns, a.type, a.prefix || a.asked),
                      CASE a.resource WHEN 'subject' THEN longest_acl_pattern(_patterns, 'topic', a.topic_names[1]) END,
                      a.resource = 'subject' AND a.topic_names[1] IS NULL,
                      ARRAY(SELECT (t.topic - 'name') || jsonb_build_object('pattern', longest_acl_pattern(_patterns, 'topic', t.topic ->> 'name'))
                              FROM jsonb_array_elements(a.topics) AS t (topic))) p);
END
$$;

-- role_access: returns what the database roles may do, apart from administrators and the roles of the installation.
--
-- Arguments: _probes  from rights_probes().
-- Returns:   probe  its number, from 1; principal  role:NAME; operation  as in broker/auth/operations.c.
-- Tables:    pg_roles (read), and as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.role_access(_probes jsonb)
RETURNS TABLE (probe bigint, principal text, operation text)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  WITH granted AS MATERIALIZED (
    SELECT r.rolname, o.resource, o.operation
      FROM pg_roles r,
           (VALUES ('topic', 'fetch', false), ('topic', 'produce', true), ('group', 'consume', false), ('group', 'join_group', false),
                   ('bucket', 'read_bucket', false), ('bucket', 'write_bucket', true), ('store', 'read_store', false),
                   ('store', 'write_store', true), ('subject', 'describe_subject', false)) AS o (resource, operation, writes)
     WHERE CASE WHEN r.rolname ~ '^pg_|^pgcursus(_.+)?_(broker|reader|writer)$' OR pg_has_role(r.oid, current_user, 'USAGE') THEN false
                WHEN o.writes THEN has_function_privilege(r.oid, 'pgcursus_internal.enqueue_record'::regproc, 'EXECUTE')
                ELSE may_read_records(r.rolname) END)
  SELECT p.n, 'role:' || g.rolname COLLATE "default", g.operation
    FROM granted g
    JOIN jsonb_array_elements(_probes) WITH ORDINALITY AS p (probe, n) ON p.probe ->> 'resource' = g.resource
   WHERE CASE WHEN p.probe ->> 'resource' = g.resource  -- the planner must not ask before it has joined
              THEN find_denial(caller_with_roles(ARRAY[g.rolname]), g.operation, g.resource, p.probe ->> 'name') IS NULL END;
END
$$;

-- role_changes (private): returns the difference that adding or deleting entries makes to role_access().
--
-- Returns:   nested objects: the number of a probe, and the principal. Each has an array of objects with operation and is_gain.
-- Tables:    acl_entries (written, and rolled back), and as role_access().
CREATE OR REPLACE FUNCTION pgcursus_internal.role_changes(_probes jsonb, _changed pgcursus_internal.acl_entries[], _removes boolean)
RETURNS jsonb
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _before  jsonb;
  _changes jsonb;
BEGIN
  IF cardinality(_changed) = 0 THEN
    RETURN NULL;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);  -- nothing remains to be committed
  _before := (SELECT jsonb_agg(a) FROM role_access(_probes) a);
  BEGIN
    IF _removes THEN
      DELETE FROM acl_entries a
       USING unnest(_changed) c
       WHERE (a.resource_type, a.resource_name, a.pattern_type, a.principal, a.host, a.operation, a.permission)
             = (c.resource_type, c.resource_name, c.pattern_type, c.principal, c.host, c.operation, c.permission);
    ELSE
      INSERT INTO acl_entries SELECT * FROM unnest(_changed) ON CONFLICT DO NOTHING;
    END IF;
    _changes := (
      WITH differences AS (
        SELECT a.probe, a.principal, a.operation, bool_or(a.is_after) AS is_gain
          FROM (SELECT *, true AS is_after FROM role_access(_probes)
                 UNION ALL
                SELECT *, false FROM jsonb_to_recordset(_before) AS b (probe bigint, principal text, operation text)) a
         GROUP BY a.probe, a.principal, a.operation
        HAVING count(*) = 1)
      SELECT jsonb_object_agg(p.probe, p.changes)
        FROM (SELECT r.probe, jsonb_object_agg(r.principal, r.changes) AS changes
                FROM (SELECT d.probe, d.principal, jsonb_agg(jsonb_build_object('operation', d.operation, 'is_gain', d.is_gain)) AS changes
                        FROM differences d
                       GROUP BY d.probe, d.principal) r
               GROUP BY r.probe) p);
    RAISE SQLSTATE 'PC999';  -- rolls the change back
  EXCEPTION WHEN SQLSTATE 'PC999' THEN
    RETURN _changes;
  END;
END
$$;

-- acl_patterns (private): returns the patterns of some entries, as nested objects: resource type, pattern type, name.
--
-- The name * is the empty prefix.
CREATE OR REPLACE FUNCTION pgcursus_internal.acl_patterns(_entries pgcursus_internal.acl_entries[])
RETURNS jsonb
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce(jsonb_object_agg(t.resource_type, t.patterns), '{}')
    FROM (SELECT p.resource_type, jsonb_object_agg(p.pattern, p.names) AS patterns
            FROM (SELECT e.resource_type, CASE WHEN w.is_any THEN 'prefixed' ELSE e.pattern_type END AS pattern,
                         jsonb_object_agg(CASE WHEN w.is_any THEN '' ELSE e.resource_name END, true) AS names
                    FROM unnest(_entries) e, LATERAL (SELECT e.resource_name = '*' AND e.pattern_type = 'literal' AS is_any) w
                   GROUP BY 1, 2) p
           GROUP BY 1) t
$$;

-- longest_acl_pattern (private): returns a text that identifies the most specific pattern that matches a name, or NULL.
--
-- Arguments: _patterns  from acl_patterns().
--
-- That pattern determines all the others that match.
CREATE OR REPLACE FUNCTION pgcursus_internal.longest_acl_pattern(_patterns jsonb, _type text, _name text)
RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
BEGIN
  IF _patterns #> ARRAY[_type, 'literal', _name] IS NOT NULL THEN
    RETURN '=' || _name;
  END IF;
  FOR _length IN REVERSE length(_name) .. 0 LOOP
    IF _patterns #> ARRAY[_type, 'prefixed', left(_name, _length)] IS NOT NULL THEN
      RETURN '^' || left(_name, _length);
    END IF;
  END LOOP;
  RETURN NULL;
END
$$;

-- The findings of `pgcursus doctor` about access rules that do not have the effect that they seem to have.
--
-- Problem
--   Kafka's protocol and `import` accept ACL entries that no request can match, as Kafka does. Users without authentication
--   restrict no client. And a database that has passed through release 0.5.0 may have topics that its upgrade has opened.
--
-- Design
--   check_access() names all three. unmatchable_reason() decides about one entry.
--
-- Invariants
--   * Advice never puts a name into a shell command, because a client has chosen that name.

-- check_access: returns findings, as check_installation().
--
-- Tables:    acl_entries, topic_definitions, schema_migrations, users, cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_access()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  -- Check acl_matches_nothing (warning): No request can match an ACL entry.
  SELECT 'acl_matches_nothing', 'warning',
         format('The ACL entry that %s %s to %s on %s %s from host %s matches no request, because %s.',
                CASE e.permission WHEN 'deny' THEN 'denies' ELSE 'allows' END, e.operation, e.principal, e.resource_type, e.resource_name,
                e.host, r.reason),
         format('Create the entry that was meant, and then: SELECT pgcursus.drop_acl_entry(%L, %L, %L, %L, %L, %L, %L);',
                e.resource_type, e.resource_name, e.principal, e.operation, e.permission, e.pattern_type, e.host)
    FROM acl_entries e, unmatchable_reason(e) AS r (reason)
   WHERE r.reason IS NOT NULL
   ORDER BY e.permission DESC, e.resource_type, e.resource_name, e.principal
   LIMIT 20;

  RETURN QUERY
  -- Check topic_opened (warning): A topic `NAME.dlq` is open to all readers, although the rules of `NAME` protected it
  --   before an upgrade.
  SELECT 'topic_opened', 'warning',
         format('Topic %s is open to all readers. Release 0.4.0 protected it by the rules of topic %s.', t.name, s.name),
         'Give it ACL entries or a policy of its own. If it is meant to be open, allow Read and Write to the principal *.'
    FROM topic_definitions t
    JOIN topic_definitions s ON s.name = left(t.name, -4)
    JOIN schema_migrations m ON m.version = 63 AND t.created_at < m.applied_at
   WHERE has_dead_letter_suffix(t.name) AND t.dead_letters_of IS NULL AND t.deleted_source IS NULL
     AND (has_acl_entries(s.name) OR s.auth_policy IN ('acl', 'deny_read'))
     AND CASE WHEN has_acl_entries(t.name)
              THEN NOT EXISTS (SELECT FROM acl_entries e WHERE e.resource_type = 'topic' AND e.resource_name = t.name)
                   AND EXISTS (SELECT e.* FROM matching_acl_entries('topic', s.name) e
                               EXCEPT
                               SELECT e.* FROM matching_acl_entries('topic', t.name) e)
              ELSE t.auth_policy NOT IN ('acl', 'deny_read') END
   ORDER BY t.name
   LIMIT 20;

  RETURN QUERY
  -- Check users_unchecked (warning): The database has users, but authentication is disabled.
  SELECT 'users_unchecked', 'warning', 'The database has users, but clients do not have to log in.', 'Start the brokers with enable_sasl.'
    FROM cluster_settings s
   WHERE NOT s.requires_authentication AND EXISTS (SELECT FROM users);
END
$$;

-- show_acl_entries: list_acl_entries() for brokers, which cache the result and reload it on an `acls` notification.
--
-- Returns:   is_legacy  as in the table; problem  from entry_problem(), if _explains.
-- Tables:    acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_acl_entries(_explains boolean)
RETURNS TABLE (
  resource_type text, resource_name text, pattern_type text, principal text, host text, operation text, permission text,
  is_legacy boolean, problem text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT a.*, CASE WHEN _explains THEN entry_problem(a) END
    FROM acl_entries a
   ORDER BY a.resource_type COLLATE "C", a.resource_name, a.pattern_type COLLATE "C", a.principal, a.host,
            a.operation COLLATE "C", a.permission COLLATE "C"
$$;

-- acl_entry_problems: returns entry_problem() for each element of an array of objects, which need not be stored.
--
-- Tables:    as entry_problem().
CREATE OR REPLACE FUNCTION pgcursus_internal.acl_entry_problems(_entries jsonb)
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT entry_problem(e) FROM jsonb_populate_recordset(NULL::acl_entries, _entries) e
$$;

-- entry_problem (private): tells why an entry has no effect on its principal, as far as that does not depend on a broker's users.
--
-- Tables:    acl_entries, pg_roles (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.entry_problem(_entry pgcursus_internal.acl_entries)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _reason CONSTANT text := unmatchable_reason(_entry);
  _role   CONSTANT name := substring(_entry.principal FROM '^User:role:(.*)$')::name;
BEGIN
  IF _reason IS NOT NULL OR _role IS NULL THEN
    RETURN _reason;
  ELSIF pg_has_role(_role, current_user, 'USAGE') THEN
    RETURN 'the role is an administrator';
  ELSIF _entry.permission = 'deny' THEN
    RETURN NULL;
  ELSIF NOT entries_allow(
          ARRAY(SELECT e FROM matching_acl_entries(_entry.resource_type, _entry.resource_name) e
                 WHERE e.host = '*' AND (_entry.pattern_type = 'literal' OR e.pattern_type = 'prefixed' OR e.resource_name = '*')) || _entry,
          _entry.operation, _role => _role) THEN
    RETURN 'a deny entry overrides it';
  END IF;
  RETURN CASE WHEN _entry.operation = 'write' AND _entry.resource_type = 'topic' AND NOT EXISTS (
                SELECT FROM pg_roles m
                 WHERE pg_has_role(m.oid, _role, 'USAGE') AND NOT pg_has_role(m.oid, current_user, 'USAGE')
                   AND has_function_privilege(m.oid, 'pgcursus_internal.enqueue_record'::regproc, 'EXECUTE'))
              THEN 'the role is not a writer' END;
END
$$;

-- unmatchable_reason (private): tells why no request can match an ACL entry; NULL if one can.
CREATE OR REPLACE FUNCTION pgcursus_internal.unmatchable_reason(_entry pgcursus_internal.acl_entries)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _role       CONSTANT text := substring(_entry.principal FROM '^User:role:(.*)$');
  _operations CONSTANT text[] := CASE _entry.resource_type
    WHEN 'topic' THEN '{read,write,create,delete,alter,describe,describe_configs,alter_configs}'
    WHEN 'group' THEN '{read,delete,describe,describe_configs,alter_configs}'
    WHEN 'transactional_id' THEN '{write,describe}'
    WHEN 'cluster' THEN '{create,alter,describe,describe_configs,alter_configs,idempotent_write,cluster_action}'
    WHEN 'user' THEN '{create_tokens,describe_tokens}'
    ELSE '{describe}' END::text[];
BEGIN
  PERFORM check_acl_entry_can_match(_entry.resource_type, _entry.resource_name, _entry.principal, _entry.host);
  RETURN CASE
    WHEN _entry.resource_name = '*' AND _entry.pattern_type = 'prefixed' THEN 'the prefix * is not a wildcard'
    WHEN _entry.operation <> ALL (_operations || text 'all')
         AND (_entry.permission = 'deny' OR _entry.operation NOT IN ('read', 'write', 'delete', 'alter'))  -- those imply describe
      THEN 'no request performs that operation on such a resource'
    WHEN _role IS NOT NULL AND NOT EXISTS (SELECT FROM pg_roles r WHERE r.rolname = _role) THEN 'the role does not exist'
    WHEN _role IS NOT NULL AND _entry.host <> '*' AND _entry.permission = 'allow' THEN 'only a deny entry for a role can have a host' END;
EXCEPTION WHEN check_violation THEN
  RETURN 'it has an ' || SQLERRM;
END
$$;

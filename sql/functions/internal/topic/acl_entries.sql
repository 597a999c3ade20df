-- Adding and removing ACL entries.
--
-- Problem
--   An ACL change can take away a table owner's right to publish. The table's outbox trigger would then fail, and with
--   it every write of the application to that table.
--
-- Design
--   add_acl_entries() and remove_acl_entries() change acl_entries for brokers, and add_acl_entry_as() and
--   drop_acl_entry_as() call them for SQL clients. They compare the working outboxes before and after the change, which
--   is why they are in this layer and not with auth/authorizer.sql. See docs/operations/security.md#acls.
--
-- Invariants
--   * A change after which a working outbox could no longer publish is rejected (check_outboxes_work()).
--   * Each added or removed entry has an audit event, and brokers are notified of every change.
--   * A call that changes nothing still waits for the synchronous standbys (force_synchronous_commit()).

-- add_acl_entries: adds ACL entries, given as one array per column of list_acl_entries().
--
-- Returns:   the number of new entries; duplicates are ignored.
-- Errors:    check_violation for an invalid entry; topic_in_use if an outbox() table could no longer publish.
-- Tables:    acl_entries (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.add_acl_entries(
  _resource_types text[], _resource_names text[], _pattern_types text[], _principals text[], _hosts text[],
  _operations text[], _permissions text[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _outboxes CONSTANT pg_catalog.oid[] := working_outboxes();
  _added    bigint := 0::bigint;
  _entry    pgcursus_internal.acl_entries;
BEGIN
  FOR _entry IN
    INSERT INTO acl_entries (resource_type, resource_name, pattern_type, principal, host, operation, permission)
    SELECT * FROM unnest(_resource_types, _resource_names, _pattern_types, _principals, _hosts, _operations,
                         _permissions)
        ON CONFLICT DO NOTHING
    RETURNING *
  LOOP
    PERFORM audit('create_acl', 'acl', _entry.resource_name, to_jsonb(_entry) - 'resource_name');
    _added := _added + 1;
  END LOOP;
  IF _added > 0 THEN
    PERFORM check_outboxes_work(_outboxes), keep_anonymous_administrator();
    PERFORM notify_brokers('control', 'acls');
  ELSE
    PERFORM force_synchronous_commit();
  END IF;
  RETURN _added;
END
$$;

-- add_acl_entry_as: implements add_acl_entry() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_acl_entry_as(
  _ticket text, resource_type text, resource_name text, principal text, operation text, permission text,
  pattern_type text, host text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _probes pg_catalog.jsonb;
  _before pg_catalog.text[];
  _losers pg_catalog.text;
  _is_new boolean;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.add_acl_entry');
  PERFORM check_acl_entry_can_match(resource_type, resource_name, principal, host);
  _probes := open_probes(rights_probes(ARRAY[
    ROW(resource_type, coalesce(resource_name, ''), pattern_type, principal, host, operation, permission, false)::acl_entries]));
  _before := ARRAY(SELECT h.probe || ' ' || h.holder FROM access_holders(_probes) h);
  BEGIN
    _is_new := add_acl_entries(
      _resource_types => ARRAY[resource_type], _resource_names => ARRAY[resource_name],
      _pattern_types => ARRAY[pattern_type], _principals => ARRAY[principal], _hosts => ARRAY[host],
      _operations => ARRAY[operation], _permissions => ARRAY[permission]) > 0;
  EXCEPTION WHEN check_violation OR not_null_violation THEN
    RAISE EXCEPTION USING ERRCODE = 'check_violation',
      MESSAGE = format('invalid ACL entry (%L, %L, %L, %L, %L, %L, %L)',
                       resource_type, resource_name, principal, operation, permission, pattern_type, host),
      HINT = 'The function''s reference lists the values, which are lowercase. '
             'The resource name must have 1 to 1000 bytes, the principal 1 to 500, and the host 1 to 100.';
  END;
  _losers := (SELECT string_agg(l.holder, ', ' ORDER BY l.holder)
                FROM (SELECT DISTINCT substr(d.access, strpos(d.access, ' ') + 1) COLLATE "C" AS holder
                        FROM (SELECT unnest(_before) EXCEPT SELECT h.probe || ' ' || h.holder FROM access_holders(_probes) h) d (access)) l
               WHERE l.holder <> format('%s (%s)', principal, operation));
  IF _losers IS NOT NULL THEN
    RAISE WARNING 'the ACL entry of % "%" takes access away from %', resource_type, resource_name, _losers
      USING HINT = 'To keep that access, add an entry for each of them in the same transaction.';
  END IF;
  RETURN _is_new;
END
$$;

-- remove_acl_entries: deletes ACL entries, given as one array per column of list_acl_entries().
--
-- Returns:   the 1-based array index of each entry that existed.
-- Errors:    topic_in_use if an outbox() table could no longer publish.
-- Tables:    acl_entries (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_acl_entries(
  _resource_types text[], _resource_names text[], _pattern_types text[], _principals text[], _hosts text[],
  _operations text[], _permissions text[])
RETURNS SETOF int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _outboxes CONSTANT pg_catalog.oid[] := working_outboxes();
  _removed  pg_catalog.record;
BEGIN
  FOR _removed IN
    DELETE FROM acl_entries a
     USING unnest(_resource_types, _resource_names, _pattern_types, _principals, _hosts, _operations, _permissions)
           WITH ORDINALITY AS r (resource_type, resource_name, pattern_type, principal, host, operation, permission, ordinal)
     WHERE (a.resource_type, a.resource_name, a.pattern_type, a.principal, a.host, a.operation, a.permission)
           = (r.resource_type, r.resource_name, r.pattern_type, r.principal, r.host, r.operation, r.permission)
    RETURNING r.ordinal::int, a.resource_name, to_jsonb(a) - 'resource_name' AS details
  LOOP
    PERFORM audit('delete_acl', 'acl', _removed.resource_name, _removed.details);
    RETURN NEXT _removed.ordinal;
  END LOOP;
  IF FOUND THEN
    PERFORM check_outboxes_work(_outboxes), keep_anonymous_administrator();
    PERFORM notify_brokers('control', 'acls');
  ELSE
    PERFORM force_synchronous_commit();
  END IF;
END
$$;

-- drop_acl_entry_as: implements drop_acl_entry() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_acl_entry_as(
  _ticket text, resource_type text, resource_name text, principal text, operation text, permission text,
  pattern_type text, host text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.drop_acl_entry');
  IF (SELECT count(*) = 0 FROM remove_acl_entries(
        _resource_types => ARRAY[resource_type], _resource_names => ARRAY[resource_name],
        _pattern_types => ARRAY[pattern_type], _principals => ARRAY[principal], _hosts => ARRAY[host],
        _operations => ARRAY[operation], _permissions => ARRAY[permission])) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', HINT = 'list_acl_entries() returns the entries.',
      MESSAGE = format('ACL entry (%L, %L, %L, %L, %L, %L, %L) does not exist', resource_type, resource_name, principal, operation,
                       permission, pattern_type, host);
  END IF;
  RETURN true;
END
$$;

-- check_acl_entry_can_match: rejects an entry that no request could match, as acl_change_add_named() does in the
-- broker. Such an entry would be listed, but deny nothing.
-- Errors:    check_violation.
-- It is not a constraint of acl_entries, because Kafka stores such entries, and so do its protocol and `import`.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_acl_entry_can_match(
  _resource_type text, _resource_name text, _principal text, _host text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _principal NOT LIKE 'User:_%' THEN
    RAISE check_violation USING MESSAGE = format('invalid ACL principal "%s": expected the form User:NAME', _principal),
      HINT = 'A database role is User:role:NAME, and any principal is User:*.';
  ELSIF _resource_type = 'cluster' AND _resource_name <> 'kafka-cluster' THEN
    RAISE check_violation USING
      MESSAGE = format('invalid ACL resource name "%s": the cluster must be named kafka-cluster', _resource_name);
  ELSIF _resource_type = 'topic' AND _resource_name <> '*' AND _resource_name ~ '[*,]'
        AND NOT starts_with(_resource_name, '_schema_') THEN  -- a subject may have any name
    RAISE check_violation USING
      MESSAGE = format('invalid ACL resource name "%s": expected *, or one topic or prefix', _resource_name),
      HINT = 'Pass a prefix without *, and with pattern_type => ''prefixed''.';
  ELSIF _host <> '*' AND acl_host_range(_host) IS NULL THEN
    RAISE check_violation USING
      MESSAGE = format('invalid ACL host "%s": expected *, an address or a range such as 10.0.0.0/8', _host);
  END IF;
END
$$;

-- open_probes (private): keeps the probes that an entry can still close to a principal.
--
-- Returns:   elements of the result of rights_probes(). One whose entries all name one principal has that as only_for.
-- Tables:    acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.open_probes(_probes jsonb)
RETURNS jsonb
LANGUAGE sql STABLE
AS $$
  SELECT jsonb_agg(p.probe || jsonb_build_object('only_for', e.principal))
    FROM jsonb_array_elements(_probes) AS p (probe),
         LATERAL (SELECT min(a.principal) AS principal
                    FROM pgcursus_internal.matching_acl_entries(p.probe ->> 'acl_type', p.probe ->> 'acl_name') a
                  HAVING count(DISTINCT a.principal) <= 1) e
$$;

-- access_holders (private): returns who may read or write the resources of open_probes(), such as `User:shop (write)`.
--
-- Tables:    users, cluster_settings (read), and as role_access() and user_is_allowed().
--
-- A session has no broker to ask about users, so this covers only their topics, groups and transactional IDs.
CREATE OR REPLACE FUNCTION pgcursus_internal.access_holders(_probes jsonb)
RETURNS TABLE (probe bigint, holder text)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT a.probe, format('User:%s (%s)', a.principal,
                         operation_rights() -> a.operation -> (_probes -> (a.probe::int - 1) ->> 'resource') ->> 'acl_operation')
    FROM role_access(_probes) a
   UNION
  SELECT p.n, format('User:%s (%s)', coalesce(u.name, 'ANONYMOUS'), o.operation) COLLATE "default"
    FROM jsonb_array_elements(_probes) WITH ORDINALITY AS p (probe, n)
    JOIN (VALUES ('topic', 'read'), ('topic', 'write'), ('group', 'read'), ('transactional_id', 'write')) AS o (type, operation)
      ON o.type = p.probe ->> 'resource'
   CROSS JOIN (SELECT s.principal::text, s.permissions || s.kind FROM users s WHERE s.permissions <> '{}'
                UNION ALL
               SELECT NULL, NULL FROM cluster_settings s WHERE NOT s.requires_authentication) u (name, permissions)
   WHERE CASE WHEN coalesce(p.probe ->> 'only_for' = 'User:' || u.name, true)
              THEN user_is_allowed(u.name, u.permissions, NULL, o.type, p.probe ->> 'name', o.operation) END;
END
$$;

-- keep_anonymous_administrator (private): fails if a broker's client without a login could no longer manage the entries.
--
-- Errors:    PC001 user_rejected {reason}.
-- Tables:    cluster_settings, acl_entries (read).
--
-- While authentication is disabled, that client is the last administrator. An SQL session can undo its own change.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_anonymous_administrator()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _client  CONSTANT jsonb := current_client();
  _entries CONSTANT acl_entries[] := ARRAY(SELECT e FROM matching_acl_entries('cluster', 'kafka-cluster') e);
BEGIN
  IF _client IS NOT NULL AND NOT (SELECT s.requires_authentication FROM cluster_settings s)
     AND cardinality(_entries) > 0
     AND NOT entries_allow(_entries, 'alter', _user => 'ANONYMOUS', _address => acl_host_range(_client ->> 'address')) THEN
    PERFORM raise_error('user_rejected', jsonb_build_object('reason',
      'no client could manage ACLs afterwards; while authentication is disabled, the entries of the cluster must allow alter to ANONYMOUS'));
  END IF;
END
$$;

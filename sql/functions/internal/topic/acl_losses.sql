-- Who loses access through a new ACL entry.
--
-- Problem
--   The first entry of a resource closes it to every principal that has no entry. Giving one team access can therefore stop the
--   application of another.
--
-- Design
--   acl_entry_losses() finds the resources that the entry would be the first of, and asks the authorizers which database roles
--   and users can read or write them now. Those that the entry does not name lose that access.
--
-- Invariants
--   * An allow entry for each row of the result, on its resource alone, restores exactly the access that was lost.

-- acl_entry_losses: returns the access that principals would lose through a new ACL entry, although it does not deny it to them.
--
-- Arguments: as in acl_entries, but _operations is comma-separated; _configured  as in show_users();
--            _per_resource  a row for each resource. Otherwise one row has all resources of a principal and operation.
-- Returns:   resource_name  the first of the resources; resource_count  their number.
-- Tables:    users, cluster_settings, pg_roles (read), and as unprotected_resources(), find_denial() and user_is_allowed().
--
-- Resources with equal policies are asked about only once, because a prefix can cover thousands.
CREATE OR REPLACE FUNCTION pgcursus_internal.acl_entry_losses(
  _type text, _name text, _pattern text, _principal text, _host text, _operations text,
  _configured jsonb DEFAULT '{}', _per_resource boolean DEFAULT false)
RETURNS TABLE (principal text, operation text, resource_name text, resource_count bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _has_logins CONSTANT boolean := (SELECT s.requires_authentication FROM cluster_settings s);
  _named      CONSTANT pg_catalog.text[] := string_to_array(replace(_operations, ' ', ''), ',');
BEGIN
  RETURN QUERY
  WITH kinds AS MATERIALIZED (
    SELECT min(r.name) AS example, array_agg(r.name) AS names
      FROM unprotected_resources(_type, _name, _pattern) AS r (name)
      LEFT JOIN topic_definitions t ON _type = 'topic' AND t.name = r.name
     GROUP BY t.auth_policy, t.read_acl, t.write_acl, CASE WHEN has_dead_letter_suffix(t.name) THEN t.name END
  ), uses AS MATERIALIZED (
    SELECT k.example, k.names, u.operation, u.sql_operation
      FROM kinds k
      JOIN (VALUES ('topic', 'read', 'fetch'), ('topic', 'write', 'produce'), ('group', 'read', 'consume'),
                   ('transactional_id', 'write', NULL)) AS u (type, operation, sql_operation) ON u.type = _type
  ), holders AS (
    SELECT 'role:' || r.rolname AS name, r.rolname AS role, u.operation, u.names
      FROM pg_roles r, uses u
     WHERE CASE WHEN u.sql_operation IS NULL OR r.rolname ~ '^pg_|^pgcursus(_.+)?_(broker|reader|writer)$'
                     OR pg_has_role(r.oid, current_user, 'USAGE') THEN false
                WHEN u.operation = 'write' AND NOT has_function_privilege(r.oid, 'pgcursus_internal.enqueue_record'::regproc, 'EXECUTE') THEN false
                WHEN u.operation = 'read' AND NOT may_read_records(r.rolname) THEN false
                ELSE find_denial(caller_with_roles(ARRAY[r.rolname]), u.sql_operation, _type, u.example) IS NULL END
     UNION ALL
    SELECT p.name, NULL, u.operation, u.names
      FROM (SELECT s.principal::text AS name, s.permissions FROM users s WHERE NOT _configured ? s.principal
             UNION ALL
            SELECT c.key, ARRAY(SELECT jsonb_array_elements_text(c.value)) FROM jsonb_each(_configured) c) p, uses u
     WHERE NOT p.permissions && '{admin,*}' AND user_is_allowed(p.name, p.permissions, NULL, _type, u.example, u.operation)
     UNION ALL
    SELECT 'ANONYMOUS', NULL, 'all', k.names FROM kinds k WHERE NOT _has_logins
  )
  SELECT 'User:' || h.name COLLATE "default", h.operation, min(n.name COLLATE "C") COLLATE "default", count(*)
    FROM holders h, unnest(h.names) AS n (name)
   WHERE NOT ((_principal = 'User:' || h.name OR is_principal_of(substr(_principal, 6), h.role))
              AND _named && ARRAY['all', h.operation] AND _host = '*')
   GROUP BY h.name, h.operation, CASE WHEN _per_resource THEN n.name END
   ORDER BY h.name COLLATE "C", h.operation, 3;
END
$$;

-- unprotected_resources (private): returns the names of the resources that a pattern matches, and that have no ACL entry.
--
-- Tables:    topic_definitions, kv_buckets, object_stores, subject_settings, group_definitions (read), and as matching_acl_entries().
--
-- A literal name need not exist yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.unprotected_resources(_type text, _name text, _pattern text)
RETURNS SETOF text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _prefix CONSTANT text := CASE WHEN _pattern = 'prefixed' THEN _name WHEN _name = '*' THEN '' END;
BEGIN
  RETURN QUERY
  SELECT r.name
    FROM (SELECT _name COLLATE "default" AS name WHERE _prefix IS NULL
           UNION
          SELECT e.name COLLATE "default"
            FROM (SELECT 'topic' AS type, t.name FROM topic_definitions t
                   UNION ALL SELECT 'topic', '_kv_' || b.name FROM kv_buckets b
                   UNION ALL SELECT 'topic', '_obj_' || o.name FROM object_stores o
                   UNION ALL SELECT 'topic', '_schema_' || s.subject FROM subject_settings s WHERE s.subject !~ '^$|.-(key|value)$'
                   UNION ALL SELECT 'group', g.name FROM group_definitions g WHERE g.registered) e
           WHERE _prefix IS NOT NULL AND e.type = _type AND starts_with(e.name, _prefix)) r
   WHERE NOT EXISTS (SELECT FROM matching_acl_entries(_type, r.name));
END
$$;

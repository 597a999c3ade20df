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
    PERFORM check_outboxes_work(_outboxes);
    PERFORM notify_brokers('control', 'acls');
  ELSE
    PERFORM force_synchronous_commit();
  END IF;
END
$$;

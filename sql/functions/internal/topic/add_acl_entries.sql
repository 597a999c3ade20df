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
    PERFORM check_outboxes_work(_outboxes);
    PERFORM notify_brokers('control', 'acls');
  ELSE
    PERFORM force_synchronous_commit();
  END IF;
  RETURN _added;
END
$$;

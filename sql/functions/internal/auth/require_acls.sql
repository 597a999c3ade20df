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

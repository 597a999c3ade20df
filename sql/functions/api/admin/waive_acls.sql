-- waive_acls: lets permissions and topic policies govern the resources without ACL entries again.
--
-- Example:   SELECT pgcursus.waive_acls();
-- Tables:    cluster_settings (written).
--
-- For administrators. Remove allow_everyone_if_no_acl_found: false from all brokers first, or one will require ACLs again.
CREATE OR REPLACE FUNCTION pgcursus.waive_acls()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET requires_acls = false WHERE s.requires_acls;
  IF FOUND THEN
    PERFORM audit('waive_acls', 'cluster', NULL);
    PERFORM notify_brokers('control', 'acls');
  END IF;
END
$$;

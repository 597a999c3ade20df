-- waive_acls: lets permissions and topic policies govern the resources without ACL entries again.
--
-- Example:   SELECT pgcursus.waive_acls();
-- Tables:    cluster_settings (written).
--
-- For administrators. Remove allow_everyone_if_no_acl_found: false from all brokers first, or one will require ACLs again.
CREATE OR REPLACE FUNCTION pgcursus.waive_acls()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pgcursus_internal.waive_acls_as(pgcursus_internal.caller_ticket());
END
$$;

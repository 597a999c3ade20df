-- drop_acl_entry: deletes an ACL entry.
--
-- Arguments: as add_acl_entry(). All must equal those of the entry; they are not filters.
-- Returns:   false if the entry does not exist.
-- Example:   SELECT pgcursus.drop_acl_entry('topic', 'orders', 'User:role:analyst', 'read');
-- Errors:    topic_in_use if an outbox() table could no longer publish.
-- Tables:    as remove_acl_entries().
CREATE OR REPLACE FUNCTION pgcursus.drop_acl_entry(
  resource_type text, resource_name text, principal text, operation text,
  permission text DEFAULT 'allow', pattern_type text DEFAULT 'literal', host text DEFAULT '*')
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.drop_acl_entry_as(
    pgcursus_internal.caller_ticket(), resource_type, resource_name, principal, operation, permission, pattern_type,
    host);
END
$$;

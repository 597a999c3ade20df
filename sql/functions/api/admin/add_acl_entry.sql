-- add_acl_entry: allows or denies a principal an operation on a resource.
--
-- Arguments: resource_type  topic, group, cluster, transactional_id, delegation_token or user;
--            resource_name  a name, a prefix, or '*' for any;
--            principal      User:NAME, User:role:NAME for a database role, or User:* for any;
--            operation      a Kafka ACL operation in lowercase, such as read, write, describe_configs or all;
--            permission     allow or deny;
--            pattern_type   literal or prefixed;
--            host           the client's address, a range in CIDR notation, or '*' for any.
-- Returns:   false if the entry already exists.
-- Example:   SELECT pgcursus.add_acl_entry('topic', 'orders', 'User:role:analyst', 'read');
-- Errors:    check_violation for an invalid entry; topic_in_use if an outbox() table could no longer publish.
-- Tables:    as add_acl_entries().
CREATE OR REPLACE FUNCTION pgcursus.add_acl_entry(
  resource_type text, resource_name text, principal text, operation text,
  permission text DEFAULT 'allow', pattern_type text DEFAULT 'literal', host text DEFAULT '*')
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.add_acl_entry_as(
    pgcursus_internal.caller_ticket(), resource_type, resource_name, principal, operation, permission, pattern_type,
    host);
END
$$;

-- Administering users, ACLs, quotas and the audit log from SQL.
--
-- Problem
--   The first user has to be created before any client can authenticate. Some changes, such as turning authentication
--   off or shortening the audit log, must also be impossible for a broker, which may be misconfigured or compromised.
--
-- Design
--   These functions are authorized by PostgreSQL's privileges. set_user() and drop_user() are implemented in
--   auth/authentication.sql, add_acl_entry() and drop_acl_entry() in topic/acl_entries.sql, and the quota functions in
--   auth/quotas.sql. waive_authentication() and waive_acls() lift the requirements that a broker has set for the whole
--   cluster. See docs/operations/security.md#authentication and docs/operations/security.md#acls.
--
-- Invariants
--   * A function that changes something runs as its caller and passes a ticket, so that audit() can name the role.
--   * sql/grants.sql does not grant waive_authentication(), waive_acls() or set_audit_retention() to brokers.
--   * set_user() receives SCRAM credentials and never a password, and list_users() returns no credential.

-- set_user: creates a user, or replaces its password and permissions.
--
-- Arguments: principal    at most 249 bytes, without control characters; not '*', and not starting with 'role:', which
--              denotes a database role;
--            permissions  any of admin, topic.read, topic.write, group, transaction and *; NULL keeps an existing
--              user's permissions and gives a new user none;
--            scram_sha256, scram_sha512  the password's SCRAM credentials in the format of RFC 5803,
--              SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY; one may be NULL; both NULL keeps the password;
--            replace      whether an existing user may be replaced;
--            kind         acl, for which allow entries need no permission, or permissions; NULL keeps an existing user's
--              kind, and chooses acl for a new user without permissions.
-- Returns:   true if the user was created.
-- Example:   SELECT pgcursus.set_user('billing', '{topic.read,group}', NULL, NULL, true);
-- Errors:    invalid_parameter_value; check_violation for a malformed credential; unique_violation if the user exists and
--            replace is false; no_data_found if a new user has no password.
-- Tables:    users, delegation_tokens, console_sessions (written).
--
-- For administrators. `pgcursus user add` computes the credentials, so the password never reaches the server.
CREATE OR REPLACE FUNCTION pgcursus.set_user(
  principal text, permissions text[], scram_sha256 text, scram_sha512 text, replace boolean DEFAULT false,
  kind text DEFAULT NULL)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.set_user_as(
    pgcursus_internal.caller_ticket(), principal, permissions, scram_sha256, scram_sha512, replace, kind);
END
$$;

-- list_users: lists the users and their permissions, without credentials.
--
-- Arguments: none.
-- Returns:   one row per user, ordered bytewise by principal.
-- Example:   SELECT * FROM pgcursus.list_users();
-- Tables:    users (read).
--
-- For administrators.
CREATE OR REPLACE FUNCTION pgcursus.list_users()
RETURNS TABLE (principal text, permissions text[], changed_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT u.principal, u.permissions, u.changed_at FROM users u ORDER BY u.principal
$$;

-- drop_user: removes a user, with its delegation tokens and console sessions.
--
-- Arguments: principal  the user name.
-- Returns:   true.
-- Example:   SELECT pgcursus.drop_user('billing');
-- Errors:    undefined_object for an unknown user; object_not_in_prerequisite_state for the last administrator.
-- Tables:    users, delegation_tokens, console_sessions (written).
--
-- For administrators. Open connections of the user are rejected at their next request.
CREATE OR REPLACE FUNCTION pgcursus.drop_user(principal text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.drop_user_as(pgcursus_internal.caller_ticket(), principal);
END
$$;

-- waive_authentication: lets brokers without enable_sasl accept unauthenticated clients, as administrators, again.
--
-- Example:   SELECT pgcursus.waive_authentication();
-- Tables:    cluster_settings (written).
--
-- For administrators. Disable enable_sasl on all brokers first, or one will require authentication again.
CREATE OR REPLACE FUNCTION pgcursus.waive_authentication()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pgcursus_internal.waive_authentication_as(pgcursus_internal.caller_ticket());
END
$$;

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
-- Errors:    check_violation for an invalid entry, or one that could match no request, such as a principal without
--            User: or the topic 'order*'; topic_in_use if an outbox() table could no longer publish.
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

-- list_acl_entries: lists all ACL entries in key order.
--
-- Example:   SELECT * FROM pgcursus.list_acl_entries();
-- Tables:    acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.list_acl_entries()
RETURNS TABLE (
  resource_type text, resource_name text, pattern_type text, principal text, host text, operation text,
  permission text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT a.resource_type, a.resource_name, a.pattern_type, a.principal, a.host, a.operation, a.permission
    FROM acl_entries a
   ORDER BY a.resource_type COLLATE "C", a.resource_name, a.pattern_type COLLATE "C", a.principal, a.host,
            a.operation COLLATE "C", a.permission COLLATE "C"
$$;

-- drop_acl_entry: deletes an ACL entry.
--
-- Arguments: as add_acl_entry(). All must equal those of the entry; they are not filters.
-- Returns:   true.
-- Example:   SELECT pgcursus.drop_acl_entry('topic', 'orders', 'User:role:analyst', 'read');
-- Errors:    undefined_object if the entry does not exist; topic_in_use if an outbox() table could no longer publish.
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

-- set_client_quota: changes the rates and limits of a client quota.
--
-- Arguments: principal, client_id  the quota entity; '' omits that part, and '*' is the default for all;
--            rates  an object with any of producer_byte_rate, consumer_byte_rate and request_rate, and for a user also
--              max_groups, max_group_members, max_transactional_ids, max_subjects and max_topics; null removes a value, so
--              that a less specific quota or the brokers' setting applies.
-- Example:   SELECT pgcursus.set_client_quota('billing', '', '{"producer_byte_rate": 1000000}');
-- Errors:    check_violation for an invalid name or value; invalid_parameter_value for an unknown key.
-- Tables:    client_quotas (written).
CREATE OR REPLACE FUNCTION pgcursus.set_client_quota(principal text, client_id text, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_client_quota_as(pgcursus_internal.caller_ticket(), principal, client_id, rates);
END
$$;

-- set_quota_config: enables or disables quotas and changes the default rates.
--
-- Arguments: enforces  NULL: unchanged;
--            rates     as in set_client_quota().
-- Example:   SELECT pgcursus.set_quota_config(false, '{}');
-- Errors:    check_violation for an invalid rate.
-- Tables:    cluster_settings (written), and as set_client_quota().
CREATE OR REPLACE FUNCTION pgcursus.set_quota_config(enforces boolean, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_quota_config_as(pgcursus_internal.caller_ticket(), enforces, rates);
END
$$;

-- set_audit_retention: sets how long the audit log keeps its events. The initial value is 90 days.
--
-- Arguments: retention  from 1 day to 100 years.
-- Example:   SELECT pgcursus.set_audit_retention('1 year');
-- Errors:    22023 invalid_parameter_value.
-- Tables:    cluster_settings, audit_events (written).
--
-- Only the schema's owner may call it. It is not a broker setting, because a broker could then erase the log.
CREATE OR REPLACE FUNCTION pgcursus.set_audit_retention(retention interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_audit_retention_as(pgcursus_internal.caller_ticket(), retention);
END
$$;

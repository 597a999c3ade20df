-- set_user: creates a user, or replaces its password and permissions.
--
-- Arguments: principal    at most 249 bytes, without control characters; not '*', and not starting with 'role:', which
--              denotes a database role;
--            permissions  any of admin, topic.read, topic.write, group, transaction and *; a user with none is
--              restricted to what ACLs allow; NULL keeps an existing user's permissions and gives a new user none;
--            scram_sha256, scram_sha512  the password's SCRAM credentials in the format of RFC 5803,
--              SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY; one may be NULL; both NULL keeps the password;
--            replace      whether an existing user may be replaced.
-- Returns:   true if the user was created.
-- Example:   SELECT pgcursus.set_user('billing', '{topic.read,group}', NULL, NULL, true);
-- Errors:    invalid_parameter_value; check_violation for a malformed credential; unique_violation if the user exists and
--            replace is false; no_data_found if a new user has no password.
-- Tables:    users, delegation_tokens, console_sessions (written).
--
-- For administrators. `pgcursus user add` computes the credentials, so the password never reaches the server.
CREATE OR REPLACE FUNCTION pgcursus.set_user(
  principal text, permissions text[], scram_sha256 text, scram_sha512 text, replace boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.set_user_as(
    pgcursus_internal.caller_ticket(), principal, permissions, scram_sha256, scram_sha512, replace);
END
$$;

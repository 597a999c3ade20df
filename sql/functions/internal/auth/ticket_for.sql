-- ticket_for: computes the ticket of a role for the current statement; see verified_caller().
-- Returns:   64 hexadecimal digits, followed by the role's name.
-- The body is parsed when the function is created, so the caller's search_path cannot intercept the secret.
CREATE OR REPLACE FUNCTION pgcursus_internal.ticket_for(_role text, _secret uuid)
RETURNS text
LANGUAGE sql STABLE
RETURN encode(sha256(convert_to(_role, 'UTF8') || int4send(pg_backend_pid()) || timestamptz_send(statement_timestamp())
                     || uuid_send(_secret)), 'hex') || _role;

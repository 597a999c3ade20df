-- Identifying the caller: the database role of SQL code, or the client of a broker.
--
-- Problem
--   The functions that access the tables are SECURITY DEFINER, and cannot see which role has called them. The session's
--   role is not the answer: PostgreSQL often runs one role's code in another role's session, as in triggers, and that
--   code would borrow the session's rights. A custom setting is no answer either, because any role can change it.
--
-- Design
--   A public function runs as its caller and obtains caller_ticket(), a hash that proves current_user. The SECURITY
--   DEFINER function passes the ticket to verified_caller(), which returns the roles to authorize. Administrative
--   functions use authorize_administrator() instead, and functions that change a table's triggers use owns_table().
--
--   A broker names its client with set_client(), and the audit log and the quotas read current_client(). That setting
--   is signed by signed_setting() and checked by verified_setting(). See
--   docs/operations/threat-model.md#hostile-sql-sessions.
--
-- Invariants
--   * A ticket is valid for one role, one backend and one statement, because ticket_for() hashes all three with the
--     secret. The role's name starts at character 65.
--   * Code has only the rights that both its own role and the role of the session have. If the role of the code is a
--     member of the owner role, only the role of the session counts (acting_roles()).
--   * caller_ticket() locks schema_gate before any other table, so that a migration can pause all calls.
--   * verified_caller() clears the settings that mark a broker's connection, unless the caller's roles may act as a
--     broker.
--   * No ticket is accepted during a restore (verified_caller()).

-- verified_caller: verifies a ticket from caller_ticket(), and returns the caller to authorize.
-- Returns:   a caller with acting_roles().
-- Errors:    insufficient_privilege for an invalid ticket; as check_initial_rows().
-- Tables:    cluster_settings, acl_entries (read).
-- PostgreSQL often runs one role's code in another role's session: in SECURITY DEFINER functions and triggers, foreign
-- key actions, ANALYZE, REINDEX and REFRESH. A SECURITY DEFINER function cannot see which role has called it. A public
-- function therefore runs as its caller, and passes a ticket to an internal one that runs as the owner. A role can obtain
-- only its own ticket, which is valid for one statement.
CREATE OR REPLACE FUNCTION pgcursus_internal.verified_caller(_ticket text)
RETURNS pgcursus_internal.sql_caller
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _role          CONSTANT text := substr(_ticket, 65);
  _roles         name[];
  _may_have_acls boolean;
BEGIN
  SELECT s.requires_acls OR EXISTS (SELECT FROM acl_entries) INTO _may_have_acls
    FROM cluster_settings s
   WHERE is_restore_complete() AND ticket_for(_role, s.signing_secret) = _ticket;
  IF NOT FOUND THEN
    PERFORM check_initial_rows();
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = 'invalid caller ticket',
      HINT = 'Call the functions in schema pgcursus instead.';
  END IF;
  _roles := acting_roles(_role::name);
  IF cardinality(_roles) > 1 OR current_setting('pgcursus.acting_role', true) <> '' THEN  -- for audit()
    PERFORM set_config('pgcursus.acting_role', signed_setting('pgcursus.acting_role', _roles[2], statement_timestamp()), true);
  END IF;
  IF claims_to_be_broker() THEN
    PERFORM set_config('pgcursus.log_epoch', '', true), set_config('pgcursus.busy_partition', '', true)
       FROM unnest(_roles) r WHERE NOT has_function_privilege(r, 'pgcursus_internal.check_log_epoch'::regproc, 'EXECUTE');
  END IF;
  RETURN ROW(_roles, _may_have_acls)::sql_caller;
END
$$;

-- caller_ticket: returns the proof of current_user that a public function passes on; see verified_caller().
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.caller_ticket()
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  -- An unused WITH query locks its table first, and needs neither time nor a privilege; see sql/lock.sql.
  RETURN (WITH gate AS (SELECT FROM pgcursus_internal.schema_gate)
          SELECT coalesce((SELECT t.ticket FROM pgcursus_internal.caller_tickets t), ''));
END
$$;

-- claims_to_be_broker: whether the session has a setting that tells prepare_append() that a broker does part of its work.
-- Any role can set them, so a call that appends needs verified_caller() while this is true.
CREATE OR REPLACE FUNCTION pgcursus_internal.claims_to_be_broker()
RETURNS boolean
LANGUAGE sql STABLE
RETURN concat(current_setting('pgcursus.log_epoch', true), current_setting('pgcursus.busy_partition', true)) <> '';

-- omitted: the default of an argument for which NULL does not mean that it was omitted.
-- A fixed text could be the key that an application's user has chosen. A default of another type would need a new function,
-- and so stop an upgrade at every view that calls the old one.
CREATE OR REPLACE FUNCTION pgcursus_internal.omitted()
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.caller_ticket();
END
$$;

-- ticket_for: computes the ticket of a role for the current statement; see verified_caller().
-- Returns:   64 hexadecimal digits, followed by the role's name.
-- The body is parsed when the function is created, so the caller's search_path cannot intercept the secret.
CREATE OR REPLACE FUNCTION pgcursus_internal.ticket_for(_role text, _secret uuid)
RETURNS text
LANGUAGE sql STABLE
RETURN encode(sha256(convert_to(_role, 'UTF8') || int4send(pg_backend_pid()) || timestamptz_send(statement_timestamp())
                     || uuid_send(_secret)), 'hex') || _role;

-- acting_roles: returns the roles whose rights limit code that PostgreSQL runs as _role.
-- Returns:   sql_role(), and also _role unless it is that role or a member of the schema's owner role.
-- Code gets only the rights that both have. A SECURITY DEFINER function of an application thus neither lends its owner's
-- rights nor borrows those of the session.
CREATE OR REPLACE FUNCTION pgcursus_internal.acting_roles(_role name)
RETURNS name[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _session CONSTANT name := sql_role();
BEGIN
  IF _role = _session OR pg_has_role(_role, current_user, 'USAGE') THEN
    RETURN ARRAY[_session];
  END IF;
  RETURN ARRAY[_session, _role];
END
$$;

-- sql_role: returns the role set by SET ROLE, or else the session user.
-- session_user would be wrong for connection pools that log in as one role and switch with SET ROLE. The session may be
-- running another role's code, so this role alone must not authorize anything; see verified_caller().
-- A connector's step runs in a broker's session, but acts as the owner of its table or function.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_role()
RETURNS name
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT coalesce(CASE WHEN pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL THEN pgcursus_internal.connector_role() END,
                  nullif(pg_catalog.current_setting('role'), 'none')::name, session_user)
$$;

-- caller_with_roles: returns the caller for work that is done on behalf of known roles, such as a table's owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.caller_with_roles(_roles name[])
RETURNS pgcursus_internal.sql_caller
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_roles, true)::pgcursus_internal.sql_caller
$$;

-- authorize_administrator: raises an error unless the role that a ticket proves may execute an administrative function.
-- Arguments: _function  the public function, such as pgcursus.create_topic.
-- Errors:    insufficient_privilege; as verified_caller().
-- Tables:    as verified_caller().
-- The public function runs as its caller, so that audit() can name that role. Every reader and writer can execute the
-- function that implements it, so that a grant on the public function is enough for them. This check is what keeps
-- the others out. As with any GRANT, only the role of the calling code counts, and not that of the session.
CREATE OR REPLACE FUNCTION pgcursus_internal.authorize_administrator(_ticket text, _function regproc)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM verified_caller(_ticket);
  IF has_function_privilege(substr(_ticket, 65), _function, 'EXECUTE') IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('permission denied for function %s', _function);
  END IF;
END
$$;

-- owns_table: tests whether the role that a ticket proves has the privileges of a table's owner, as DDL on it requires.
-- Errors:    as verified_caller().
-- Tables:    pg_class (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.owns_table(_ticket text, _table regclass)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM verified_caller(_ticket);
  RETURN EXISTS (SELECT FROM pg_class c WHERE c.oid = _table AND pg_has_role(substr(_ticket, 65), c.relowner, 'USAGE'));
END
$$;

-- has_privileges_of: tests whether all roles of a caller have the privileges of a role.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_privileges_of(_caller pgcursus_internal.sql_caller, _role name)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT bool_and(pg_has_role(r, _role, 'USAGE')) FROM unnest(_caller.roles) r
$$;

-- set_client: names the client for which a broker makes the calls that follow in this transaction; see current_client().
--
-- Arguments: _principal, _address, _protocol  as in the view audit_log; a NULL protocol: the broker's own work;
--            _user  the user whose limits apply, which for a delegation token is its owner; NULL: unauthenticated;
--            _permissions  that user's, comma-separated, and acl for an ACL user that has any.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_client(
  _principal text, _user text, _address text, _protocol text, _permissions text DEFAULT '')
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _client CONSTANT pg_catalog.text := CASE WHEN _protocol IS NOT NULL THEN jsonb_build_object(
    'principal', _principal, 'user', nullif(_user, ''), 'address', _address, 'protocol', _protocol,
    'permissions', _permissions)::text END;
BEGIN
  PERFORM set_config('pgcursus.client', signed_setting('pgcursus.client', _client, now()), true),
          set_config('pgcursus.audit_events', '', true),
          set_config('pgcursus.audit_omitted', '0', true);
END
$$;

-- current_client: returns the client for which a broker makes the current call. The audit log and the limits use it.
--
-- Returns:   an object with the arguments of set_client(): principal, user, address, protocol and permissions. NULL for
--            the broker's own work and in SQL sessions.
CREATE OR REPLACE FUNCTION pgcursus_internal.current_client()
RETURNS jsonb
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus_internal.verified_setting('pgcursus.client', now())::jsonb
$$;

-- verified_setting: returns the value of a setting if it is a result of signed_setting() for _time, or else NULL.
-- Tables:    as signed_setting().
CREATE OR REPLACE FUNCTION pgcursus_internal.verified_setting(_name text, _time timestamptz)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _signed CONSTANT text := nullif(current_setting(_name, true), '');
  _value  CONSTANT text := substr(_signed, 65);
BEGIN
  RETURN CASE WHEN _signed = signed_setting(_name, _value, _time) THEN _value END;
END
$$;

-- signed_setting (private): signs the value of a setting, because any role can change a setting; see verified_setting().
-- Arguments: _name, _value; _time  the start of the transaction or statement for which the value is valid.
-- Returns:   64 hexadecimal digits, followed by the value; '' if the value is NULL.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.signed_setting(_name text, _value text, _time timestamptz)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _value IS NULL THEN
    RETURN '';
  END IF;
  RETURN (SELECT encode(sha256(convert_to(_value, 'UTF8') || int4send(pg_backend_pid()) || timestamptz_send(_time)
                               || uuid_send(s.signing_secret) || convert_to(_name, 'UTF8')), 'hex') || _value
            FROM cluster_settings s
           WHERE s.is_only);
END
$$;

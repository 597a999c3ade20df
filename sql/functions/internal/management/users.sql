-- Management API: console sessions, users and the audit log.
--
-- Problem
--   A user who logs in to the console at one broker may send the next request to another, so sessions must be in the
--   database. A copy of that table must not be enough to log in. Administrators also manage users and search the audit
--   log through a broker.
--
-- Design
--   The broker derives a verifier from the session cookie. begin_console_session() stores the verifier in
--   console_sessions, and console_session_exists() looks it up. save_user() and delete_user() call the public functions
--   for users, and convert their errors into errors that a broker can pass on. show_users() merges the stored users
--   with those in the broker's configuration. show_audit_events() pages backward by event ID.
--
-- Invariants
--   * console_sessions has only the verifier, which is a hash, and never the secret in the cookie.
--   * console_session_exists() tests the expiry time itself. No housekeeping task deletes sessions:
--     begin_console_session() deletes the expired ones, and all but the user's 100 newest.
--   * show_audit_events() examines at most 50,000 events per call, so only a NULL in older marks the end of the log.

-- begin_console_session: stores a console session.
--
-- Arguments: _verifier  a hash of the secret in the cookie; _seconds  the session's lifetime.
-- Tables:    console_sessions (written).
--
-- Also deletes expired sessions, and all but the user's 100 newest.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_console_session(_verifier bytea, _principal text, _seconds int)
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  DELETE FROM console_sessions s
   WHERE s.ctid = ANY (ARRAY(
     SELECT o.ctid FROM console_sessions o
      WHERE o.expires_at <= now()
         OR o.verifier = ANY (ARRAY(SELECT n.verifier FROM console_sessions n
                                     WHERE n.principal = _principal ORDER BY n.expires_at DESC OFFSET 99))
        FOR UPDATE SKIP LOCKED));
  INSERT INTO console_sessions (verifier, principal, expires_at)
  VALUES (_verifier, _principal, now() + _seconds * interval '1 second')
  ON CONFLICT DO NOTHING
$$;

-- console_session_exists: returns whether an unexpired console session has this verifier.
--
-- Tables:    console_sessions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.console_session_exists(_verifier bytea)
RETURNS boolean
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT EXISTS (SELECT FROM console_sessions s WHERE s.verifier = _verifier AND s.expires_at > now())
$$;

-- end_console_session: deletes the console session that has this verifier, if there is one.
--
-- Tables:    console_sessions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.end_console_session(_verifier bytea)
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  DELETE FROM console_sessions s WHERE s.verifier = _verifier
$$;

-- show_users: returns a page of the users, for the management API.
--
-- Arguments: _configured  a broker's sasl_users: an object with the kind and the permissions of each name;
--            _search      case-insensitive substring of the name, or NULL.
-- Returns:   users  ordered bytewise by principal; a configured user hides a stored one of the same name;
--            total  their number before paging.
-- Tables:    users (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_users(
  _configured jsonb, _search text, _limit bigint, _skip bigint, OUT users json, OUT total bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH found AS (
    SELECT *
      FROM (SELECT u.principal, to_jsonb(u.permissions) AS permissions, u.kind, 'database' AS source,
                   to_char(u.changed_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"') AS changed_at,
                   user_revision(u.changed_at) AS revision
              FROM pgcursus_internal.users u
             WHERE NOT _configured ? u.principal
            UNION ALL
            SELECT c.key, c.value -> 'permissions', c.value ->> 'kind', 'configuration', NULL, NULL FROM jsonb_each(_configured) c) a
     WHERE strpos(lower(a.principal COLLATE "C"), lower(coalesce(_search, '') COLLATE "C")) > 0)
  SELECT (SELECT coalesce(json_agg(p ORDER BY p.principal), '[]')
            FROM (SELECT * FROM found f ORDER BY f.principal LIMIT _limit OFFSET greatest(_skip, 0)) p),
         (SELECT count(*) FROM found)
$$;

-- save_user: set_user() for brokers, with errors that they can pass on to a client.
--
-- Arguments: as set_user(), but _permissions is comma-separated.
-- Returns:   true if the user was created.
-- Errors:    PC001 user_exists {user}, user_rejected {reason}.
-- Tables:    as set_user().
CREATE OR REPLACE FUNCTION pgcursus_internal.save_user(
  _principal text, _permissions text, _scram_sha256 text, _scram_sha512 text, _replace boolean, _kind text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _hint pg_catalog.text;
BEGIN
  RETURN set_user(_principal, string_to_array(replace(_permissions, ' ', ''), ','), _scram_sha256, _scram_sha512, _replace, _kind);
EXCEPTION
  WHEN unique_violation THEN
    PERFORM raise_error('user_exists', jsonb_build_object('user', _principal));
    RETURN NULL;
  WHEN check_violation THEN
    PERFORM raise_error('user_rejected', '{"reason": "invalid credential: expected the format of RFC 5803"}');
    RETURN NULL;
  WHEN invalid_parameter_value OR no_data_found THEN
    GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
    PERFORM reject_user_change(SQLERRM, _hint);
    RETURN NULL;
END
$$;

-- amend_user: changes only the given permissions and credentials of a user, so that it undoes no concurrent change.
--
-- Arguments: _granted, _revoked  comma-separated permissions, or NULL;
--            _expected  the revision that the user must have, as in show_users(), or NULL; the others as in save_user().
-- Errors:    PC001 user_not_found {user}, user_revision_conflict {user}, and as save_user().
-- Tables:    as save_user().
CREATE OR REPLACE FUNCTION pgcursus_internal.amend_user(
  _principal text, _granted text, _revoked text, _scram_sha256 text, _scram_sha512 text, _expected bigint, _kind text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current bigint;
  _hint    pg_catalog.text;
BEGIN
  SELECT user_revision(u.changed_at) INTO _current FROM pgcursus_internal.users u WHERE u.principal = _principal FOR UPDATE;
  IF NOT FOUND THEN
    PERFORM raise_error('user_not_found', jsonb_build_object('user', _principal));
  ELSIF _current <> _expected THEN
    PERFORM raise_error('user_revision_conflict', jsonb_build_object('user', _principal));
  END IF;
  PERFORM save_user(_principal, array_to_string(a.permissions, ','), _scram_sha256, _scram_sha512, true, _kind)
     FROM user_after_change(_principal, _kind, NULL, _granted, _revoked) a;
EXCEPTION WHEN invalid_parameter_value THEN
  GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
  PERFORM reject_user_change(SQLERRM, _hint);
END
$$;

-- user_change_snapshot: rights_snapshot() for a change of a user, with errors that a broker can pass on.
--
-- Errors:    PC001 user_not_found {user} for a deletion, user_rejected {reason}.
-- Tables:    as rights_snapshot().
CREATE OR REPLACE FUNCTION pgcursus_internal.user_change_snapshot(
  _principal text, _removes boolean, _kind text, _permissions text, _granted text, _revoked text)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _hint pg_catalog.text;
BEGIN
  IF _removes AND NOT EXISTS (SELECT FROM pgcursus_internal.users u WHERE u.principal = _principal) THEN
    PERFORM raise_error('user_not_found', jsonb_build_object('user', _principal));
  END IF;
  RETURN rights_snapshot('{}', _removes, NULL, _user => _principal, _kind => _kind,
                         _permissions => string_to_array(replace(_permissions, ' ', ''), ','), _granted => _granted, _revoked => _revoked);
EXCEPTION WHEN invalid_parameter_value THEN
  GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
  PERFORM reject_user_change(SQLERRM, _hint);
  RETURN NULL;
END
$$;

-- delete_user: drop_user() for brokers.
--
-- Errors:    PC001 user_not_found {user}, user_rejected {reason}.
-- Tables:    as drop_user().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_user(_principal text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM drop_user(_principal);
EXCEPTION WHEN undefined_object THEN
  PERFORM raise_error('user_not_found', jsonb_build_object('user', _principal));
END
$$;

-- show_audit_events: returns a page of the audit log, newest first, for the management API.
--
-- Arguments: _before     only events with a lower event_id; NULL: from the newest;
--            _principal, _outcome  exact values, or NULL;
--            _search     case-insensitive substring of the operation, object type, object name, address or details, or NULL.
-- Returns:   events  rows of the view audit_log, with the time in UTC;
--            older   the _before of the next page, or NULL at the end.
-- Tables:    audit_events (read).
--
-- A call examines at most 50,000 events, so a filtered page can be short or empty before the end.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_audit_events(
  _before bigint, _principal text, _outcome text, _search text, _limit int, OUT events json, OUT older bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _end   CONSTANT bigint := coalesce(_before, 9223372036854775807);
  _first CONSTANT bigint := (SELECT min(w.event_id)
                               FROM (SELECT e.event_id FROM audit_events e
                                      WHERE e.event_id < _end ORDER BY e.event_id DESC LIMIT 50000) w);
BEGIN
  SELECT coalesce(json_agg(p ORDER BY p.event_id DESC), '[]'),
         CASE WHEN count(*) = _limit THEN min(p.event_id) ELSE _first END
    INTO events, older
    FROM (SELECT a.event_id, to_char(a.time AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS time, a.principal,
                 a.address, a.protocol, a.operation, a.object_type, a.object_name, a.outcome, a.details, a.occurrences,
                 a.database_user
            FROM audit_log a
           WHERE a.event_id >= _first AND a.event_id < _end
             AND (_principal IS NULL OR a.principal = _principal) AND (_outcome IS NULL OR a.outcome = _outcome)
             AND (_search IS NULL
                  OR strpos(lower(concat_ws(' ', a.operation, a.object_type, a.object_name, a.address, a.details) COLLATE "C"),
                            lower(_search COLLATE "C")) > 0)
           ORDER BY a.event_id DESC
           LIMIT _limit) p;
  IF NOT EXISTS (SELECT FROM audit_events e WHERE e.event_id < older) THEN
    older := NULL;
  END IF;
END
$$;

-- reject_user_change (private): raises PC001 user_rejected with the message and the hint of an error.
CREATE OR REPLACE FUNCTION pgcursus_internal.reject_user_change(_message text, _hint text)
RETURNS void
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus_internal.raise_error('user_rejected', jsonb_build_object('reason', rtrim(left(_message, 400) || '. ' || _hint, '. ')))
$$;

-- user_revision (private): returns a number that changes with every change of a user, and reveals nothing of its credentials.
CREATE OR REPLACE FUNCTION pgcursus_internal.user_revision(_changed_at timestamptz)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT (extract(epoch FROM _changed_at) * 1000000)::bigint
$$;

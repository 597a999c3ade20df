-- role_settings: the assignments that give a broker's session the settings of a new session of a role.
--
-- Arguments: _role; _schema  is added to the end of the search_path.
-- Returns:   the assignments in the order in which to make them, since a DateStyle can be partial.
-- Tables:    pg_settings, pg_db_role_setting (read).
--
-- It omits the settings that only a superuser may change, and those of the connection and the transaction. A default of
-- the broker's login hides the server's value, so the built-in one replaces it.
CREATE OR REPLACE FUNCTION pgcursus_internal.role_settings(_role name, _schema regnamespace)
RETURNS TABLE (name text, value text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _role_id CONSTANT oid := quote_ident(_role)::regrole::oid;
BEGIN
  RETURN QUERY
  WITH known AS MATERIALIZED (
    SELECT s.name, s.context, s.source, s.reset_val, s.boot_val FROM pg_settings s
  ), assigned (name, value, priority) AS (
    SELECT k.name, k.reset_val, 0 FROM known k WHERE k.source = 'session'
     UNION ALL
    SELECT split_part(c, '=', 1), CASE WHEN r.setrole IN (0, _role_id) THEN substr(c, strpos(c, '=') + 1) END,
           CASE r.setrole WHEN _role_id THEN 5 WHEN 0 THEN 3 ELSE 1 END + (r.setdatabase <> 0)::int
      FROM pg_db_role_setting r, unnest(r.setconfig) c
     WHERE r.setdatabase IN (0, (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))
       AND r.setrole IN (0, _role_id, quote_ident(session_user)::regrole::oid)
  )
  SELECT a.name,
         CASE WHEN a.name = 'search_path' AND _schema::text <> ALL (string_to_array(v.value, ', '))
              THEN concat_ws(', ', nullif(v.value, ''), _schema) ELSE v.value END
    FROM assigned a
    LEFT JOIN known k ON k.name = a.name
   CROSS JOIN coalesce(a.value, k.boot_val, '') AS v (value)
   WHERE coalesce(k.context = 'user', strpos(a.name, '.') > 0)  -- pg_settings lacks an application's own settings
     AND a.name COLLATE "C" !~* '^(pgcursus[.]|tcp_|client_|transaction_|statement_timeout$|exit_on_error$|application_name$)'
   ORDER BY a.priority;
END
$$;

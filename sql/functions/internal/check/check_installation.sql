-- check_installation: the checks of `pgcursus doctor` that need PostgreSQL. The others are in
-- broker/http/console/warnings.c.
--
-- Arguments: _connections  the most connections that the live brokers may open.
-- Returns:   one row per finding:
--            check     a stable name, listed in docs/operations/doctor.md;
--            severity  error (failing now, or unsafe for data), warning or notice (a recommendation);
--            message   the problem; advice  the change that resolves it.
-- Tables:    pg_database, pg_namespace, pg_roles, pg_shdepend, the view connectors (read), and as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_installation(_connections int)
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET jit = off
AS $$
  SELECT * FROM check_server_settings()
   UNION ALL
  SELECT * FROM check_replication()
   UNION ALL
  SELECT * FROM check_retention()
   UNION ALL
  SELECT * FROM check_blockers()
   UNION ALL
  SELECT 'connection_limit', 'warning',
         format('The %s %s allows %s connections, but the brokers may open %s.', l.kind, l.name, l.maximum, _connections),
         format('Lower max_database_connections, or run: ALTER %s %I CONNECTION LIMIT -1;', upper(l.kind COLLATE "C"), l.name)
    FROM pg_roles r, pg_database d,
         LATERAL (VALUES ('role', r.rolname, r.rolconnlimit), ('database', d.datname, d.datconnlimit)) AS l (kind, name, maximum)
   WHERE r.rolname = session_user AND NOT r.rolsuper AND d.datname = current_database()
     AND l.maximum BETWEEN 0 AND _connections - 1
   UNION ALL
  SELECT 'shared_roles', 'warning',
         format('Database %s uses the same roles as this one, so their members have access to both.', d.datname),
         CASE s.deptype WHEN 'o' THEN format('If this one is to keep them, run: ALTER ROLE %I IN DATABASE %I RESET ALL; then', current_user, d.datname)
                        ELSE 'If that database is a copy,' END
         || format(' run pgcursusd migrate for database %s, and grant its own roles to its users.', d.datname)
    FROM pg_database d
   CROSS JOIN LATERAL (SELECT CASE WHEN current_user ~ '^pgcursus(_.+)?_owner$' THEN 'o' ELSE 'a' END::"char") AS s (deptype)
   WHERE d.datname <> current_database()
     AND EXISTS (SELECT FROM pg_namespace n, aclexplode(n.nspacl) a, pg_shdepend u
                  WHERE n.nspname = 'pgcursus_internal' AND pg_get_userbyid(a.grantee) ~ '^pgcursus(_.+)?_(owner|broker|reader|writer)$'
                    AND (u.refclassid, u.refobjid, u.deptype) = ('pg_authid'::regclass, a.grantee, s.deptype)
                    AND (u.dbid, u.classid) = (d.oid, 'pg_namespace'::regclass))
   UNION ALL
  SELECT 'connector_failed', 'warning', format('Connector %s has failed: %s', c.name, left(c.error, 300)),
         format('Fix the cause, then run: pgcursus connector restart %s', c.name)
    FROM pgcursus.connectors c
   WHERE c.state = 'failed'
   UNION ALL
  SELECT 'connector_retrying', 'warning',
         format('Connector %s has failed %s times in a row: %s', c.name, c.failures, left(c.error, 300)),
         'Fix the cause. The connector then continues by itself.'
    FROM pgcursus.connectors c
   WHERE c.state = 'running' AND c.failures >= 5
$$;

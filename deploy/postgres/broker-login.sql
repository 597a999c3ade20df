-- Creates or updates the login role pgcursusd, which has only the privileges of pgcursus_broker. The Compose files
-- run this file with psql at every start, after `pgcursusd migrate`.
--
-- Without BROKER_PASSWORD in the environment, the role has no password and cannot log in with one.
\set ON_ERROR_STOP on
\set password ''
\getenv password BROKER_PASSWORD

SELECT 'CREATE ROLE pgcursusd LOGIN' WHERE to_regrole('pgcursusd') IS NULL \gexec
SELECT format('ALTER ROLE pgcursusd PASSWORD %L', nullif(:'password', '')) \gexec
SELECT format('GRANT %I TO pgcursusd', r.rolname)
  FROM pg_namespace n
  JOIN pg_roles r ON r.rolname = regexp_replace(pg_get_userbyid(n.nspowner), '_owner$', '') || '_broker'
 WHERE n.nspname = 'pgcursus' AND NOT pg_has_role('pgcursusd', r.oid, 'USAGE') \gexec

-- Creates or updates the login role pgcursusd, which has only the privileges of pgcursus_broker. The Compose files
-- run this file with psql at every start, after `pgcursusd migrate`.
--
-- The role's password is random. The first run writes it to BROKER_SERVICE_FILE, a libpq connection service file in a
-- volume that only the brokers share. Unlike a password file, libpq also reads it if it belongs to another user.
\set ON_ERROR_STOP on
\getenv file BROKER_SERVICE_FILE
\set password `sed -n 's/^password=//p' :'file' 2>/dev/null`

SELECT :'password' = '' AS is_new, coalesce(nullif(:'password', ''), gen_random_uuid()::text) AS password \gset
\if :is_new
  SELECT E'[broker]\npassword=' || :'password' \g (format=unaligned tuples_only) :file
\endif

SELECT 'CREATE ROLE pgcursusd LOGIN' WHERE to_regrole('pgcursusd') IS NULL \gexec
ALTER ROLE pgcursusd PASSWORD :'password';
SELECT format('GRANT %I TO pgcursusd', r.rolname)
  FROM pg_namespace n
  JOIN pg_roles r ON r.rolname = regexp_replace(pg_get_userbyid(n.nspowner), '_owner$', '') || '_broker'
 WHERE n.nspname = 'pgcursus' AND NOT pg_has_role('pgcursusd', r.oid, 'USAGE') \gexec

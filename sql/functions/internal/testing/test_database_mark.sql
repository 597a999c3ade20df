-- test_database_mark: returns the value of cluster_settings.test_mark that makes this database a test database.
--
-- It consists of the server's system identifier and the OID of a table. CREATE DATABASE ... TEMPLATE, with which test
-- runners clone a database, preserves both. Restoring a dump does not, so a dump cannot carry the mark into production.
CREATE OR REPLACE FUNCTION pgcursus_internal.test_database_mark()
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT format('%s/%s', c.system_identifier, 'pgcursus_internal.cluster_settings'::regclass::oid) FROM pg_control_system() c
$$;

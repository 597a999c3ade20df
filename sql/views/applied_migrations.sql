-- applied_migrations: the rows of schema_migrations as constants, so that a schema-only dump has them; see prepare.sql.
DO $$
BEGIN
  EXECUTE (SELECT 'CREATE OR REPLACE VIEW pgcursus_internal.applied_migrations (version, name, checksum) AS VALUES '
                  || string_agg(format('(%s, %L, %L)', m.version, m.name, m.checksum), ', ' ORDER BY m.version)
             FROM pgcursus_internal.schema_migrations m);
END
$$;

-- Begins the transaction of an installation or upgrade, after roles.sql and before lock.sql.

DO $$
DECLARE
  _schemas CONSTANT oid[] := ARRAY['pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace];
BEGIN
  PERFORM set_config('pgcursus.migrating_role', current_user, true);  -- for find_old_outboxes.sql
  -- The schema's owner creates all objects.
  PERFORM set_config('role', pg_get_userbyid(n.nspowner), true) FROM pg_namespace n WHERE n.nspname = 'pgcursus';
  -- grants.sql removes the default privileges from all other objects.
  PERFORM set_config('pgcursus.old_objects',
                     ARRAY(SELECT c.oid FROM pg_class c WHERE c.relnamespace = ANY (_schemas)
                            UNION ALL
                           SELECT p.oid FROM pg_proc p WHERE p.pronamespace = ANY (_schemas))::text, true);
END
$$;

-- As is_restore_complete(), which a dump of release 0.4.0 lacks. An empty history may be a schema-only dump; see below.
DO $$
BEGIN
  IF to_regclass('pgcursus_internal.schema_migrations') IS NULL THEN
    RETURN;
  ELSIF EXISTS (SELECT FROM pg_class c WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r' AND NOT c.relhasindex)
        OR pg_relation_size(to_regclass('pgcursus_internal.zz_last_table')) = 0 AND EXISTS (SELECT FROM pgcursus_internal.schema_migrations) THEN
    RAISE EXCEPTION 'pgcursus cannot be used during a restore of database "%"', current_database()
      USING ERRCODE = 'object_not_in_prerequisite_state', HINT = 'Wait for the restore to finish. If it has failed, repeat it.';
  END IF;
END
$$;

-- A copy of a database must not keep the signing_secret of the original. The assignment renews it, which fails the
-- calls that are running. A copy has another owner or OID than grants.sql has recorded in the schema's comment.
DO $$
BEGIN
  IF to_regclass('pgcursus_internal.cluster_settings') IS NOT NULL AND NOT EXISTS (
    SELECT FROM pg_database d
     WHERE d.datname = current_database()
       AND split_part(obj_description('pgcursus_internal'::regnamespace, 'pg_namespace'), '. Owner: ', 2)
           IN (current_user::text, format('%s. Database: %s', current_user, d.oid))) THEN
    UPDATE pgcursus_internal.cluster_settings SET salt_secret = salt_secret;
  END IF;
END
$$;

-- A schema-only dump has the tables without their rows. Restore its history. Like a new installation, it then gets its
-- initial rows from finish.sql.
DO $$
BEGIN
  PERFORM set_config('pgcursus.needs_initial_rows', 'on', true);
  IF to_regclass('pgcursus_internal.schema_migrations') IS NULL THEN
    RETURN;
  ELSIF EXISTS (SELECT FROM pgcursus_internal.schema_migrations) THEN
    PERFORM set_config('pgcursus.needs_initial_rows', 'off', true);
    RETURN;
  ELSIF EXISTS (SELECT FROM pgcursus_internal.cluster_identity) OR EXISTS (SELECT FROM pgcursus_internal.topic_definitions) THEN
    RAISE EXCEPTION 'table pgcursus_internal.schema_migrations is empty, but this is not a complete schema-only dump'
      USING HINT = 'Wait for the restore to finish, or restore the data of either all tables of pgcursus or none.';
  END IF;

  INSERT INTO pgcursus_internal.schema_migrations (version, name, checksum) TABLE pgcursus_internal.applied_migrations;
  RAISE NOTICE 'the tables of pgcursus were empty, as in a schema-only dump: this is now a new cluster without topics';
END
$$;

-- The version before any migration has run; 0 in a new installation.
DO $$
DECLARE
  _version int := 0;
BEGIN
  IF to_regclass('pgcursus_internal.schema_migrations') IS NOT NULL THEN
    _version := (SELECT max(m.version) FROM pgcursus_internal.schema_migrations m);
  END IF;
  IF _version > current_setting('pgcursus.schema_version')::int THEN
    RAISE EXCEPTION 'the schema of this database is newer than version %', current_setting('pgcursus.schema_version');
  END IF;
  PERFORM set_config('pgcursus.installed_version', _version::text, true);
END
$$;

-- Each rotation replaces this view, so it has no file that could restore it.
DO $$
BEGIN
  IF to_regclass('pgcursus_internal.storage_tables') IS NOT NULL AND to_regclass('pgcursus_internal.newest_batches') IS NULL THEN
    EXECUTE (SELECT format('CREATE VIEW pgcursus_internal.newest_batches AS SELECT * FROM pgcursus_internal.record_batches_%s', s.table_number)
               FROM pgcursus_internal.storage_tables s
              WHERE s.state = 'newest');
  END IF;
END
$$;

-- Migration 63 erases the policies of some deleted topics, which migration 68 needs.
DO $$
BEGIN
  IF NOT current_setting('pgcursus.needs_initial_rows')::boolean THEN
    PERFORM set_config('pgcursus.deleted_sources', coalesce(jsonb_object_agg(t.name, t.deleted_source), '{}')::text, true)
       FROM pgcursus_internal.topic_definitions t
      WHERE t.deleted_source IS NOT NULL
     HAVING current_setting('pgcursus.installed_version')::int < 63;
  END IF;
END
$$;

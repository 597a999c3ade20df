-- Work queues get the setting max_running.

ALTER TYPE pgcursus_internal.queue_settings ADD ATTRIBUTE max_running int;
COMMENT ON COLUMN pgcursus_internal.queue_settings.max_running IS 'share.max.running.jobs.';

-- For limited_queues().
CREATE INDEX group_configs_limited ON pgcursus_internal.group_configs (group_name)
 WHERE (configs ->> 'share.max.running.jobs')::int > 0;

-- The view keeps its grants and the views that depend on it. It gets its query back with the other views.
DO $$
BEGIN
  IF to_regclass('pgcursus.queue_configs') IS NOT NULL THEN
    CREATE OR REPLACE VIEW pgcursus.queue_configs AS
    SELECT NULL::text AS "group", NULL::int AS max_attempts, NULL::interval AS lease, NULL::interval AS backoff,
           NULL::interval AS max_backoff, NULL::interval AS max_hold, NULL::boolean AS ordered, NULL::boolean AS paused;
  END IF;
END
$$;
DROP FUNCTION IF EXISTS pgcursus_internal.show_queue_configs, pgcursus_internal.configure_queue_as;

-- PostgreSQL cannot add an argument. The new configure_queue() is created here to receive the grants on the old one, and gets
-- its body with the other functions. If an application's object refers to the old one by OID, that stays under another name.
DO $$
DECLARE
  _old   CONSTANT regprocedure := to_regproc('pgcursus.configure_queue');
  _new   regprocedure;
  _grant record;
BEGIN
  IF _old IS NULL THEN
    RETURN;
  END IF;
  ALTER FUNCTION pgcursus.configure_queue RENAME TO configure_queue_0_5;
  EXECUTE format('CREATE FUNCTION pgcursus.configure_queue(%s, max_running int DEFAULT NULL) RETURNS text LANGUAGE sql RETURN NULL::text',
                 pg_get_function_arguments(_old));
  _new := to_regproc('pgcursus.configure_queue');
  FOR _grant IN  -- revokes the default privileges first
    SELECT p.oid = _old AS is_kept, a.grantee::regrole AS role, a.is_grantable
      FROM pg_proc p, aclexplode(p.proacl) a
     WHERE p.oid IN (_old, _new) AND a.grantee NOT IN (0, p.proowner)
     ORDER BY 1
  LOOP
    EXECUTE format(CASE WHEN NOT _grant.is_kept THEN 'REVOKE ALL ON FUNCTION %s FROM %s'
                        WHEN _grant.is_grantable THEN 'GRANT EXECUTE ON FUNCTION %s TO %s WITH GRANT OPTION'
                        ELSE 'GRANT EXECUTE ON FUNCTION %s TO %s' END, _new, _grant.role);
  END LOOP;
  -- grants.sql would otherwise revoke them, as it does on every new object.
  PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);

  BEGIN
    DROP FUNCTION pgcursus.configure_queue_0_5;
  EXCEPTION WHEN dependent_objects_still_exist THEN
    EXECUTE format('CREATE OR REPLACE FUNCTION pgcursus.configure_queue_0_5(%s) RETURNS text LANGUAGE sql AS %L',
                   pg_get_function_arguments(_old), 'SELECT pgcursus.configure_queue($1, $2, $3, $4, $5, $6, $7, $8, $9)');
    COMMENT ON FUNCTION pgcursus.configure_queue_0_5 IS 'Calls configure_queue(), for objects that were created before release 0.6.';
  END;
END
$$;

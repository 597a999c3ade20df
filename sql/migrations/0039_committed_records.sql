-- The public readers omit markers and uncommitted records, and accept keys of any type. Only a writer of a topic releases
-- its idempotency keys, and each principal has its own count of Nacks.

ALTER TYPE pgcursus.pending_record ADD ATTRIBUTE key_text text;
COMMENT ON COLUMN pgcursus.pending_record.key_text IS 'The key as text; NULL if it is not UTF-8 text.';

-- The jobs that are already cancelled have released their keys.
ALTER TABLE pgcursus_internal.job_outcomes ADD COLUMN releases_key boolean NOT NULL DEFAULT true;
ALTER TABLE pgcursus_internal.job_outcomes ALTER COLUMN releases_key SET DEFAULT false;
COMMENT ON COLUMN pgcursus_internal.job_outcomes.releases_key IS
  'For a cancelled or discarded job, whether the caller could write to the topic; see job_cancellations().';

ALTER TABLE pgcursus_internal.nack_retries DROP COLUMN count, ADD COLUMN counts jsonb NOT NULL DEFAULT '{}';
COMMENT ON COLUMN pgcursus_internal.nack_retries.counts IS 'The number of failures, by principal.';

-- PostgreSQL cannot change an argument's type. As in 0022, each function is replaced by an empty one with the old grants.
DO $$
DECLARE
  _old   record;
  _new   regprocedure;
  _grant record;
BEGIN
  FOR _old IN
    SELECT p.proname, p.proacl, p.proowner, pg_get_function_identity_arguments(p.oid) AS arguments,
           pg_get_function_result(p.oid) AS result
      FROM pg_proc p
     WHERE p.pronamespace = 'pgcursus'::regnamespace AND p.proname IN ('records', 'read_stream')
  LOOP
    _old.arguments := replace(_old.arguments, 'key bytea', 'key anycompatible');
    IF _old.proname = 'records' THEN
      _old.arguments := _old.arguments || ', raw boolean';
      _old.result := replace(_old.result, 'payload_json jsonb', 'payload_json jsonb, key_text text');
    END IF;
    EXECUTE format('ALTER FUNCTION pgcursus.%I RENAME TO %I', _old.proname, _old.proname || '_0_3');
    EXECUTE format('CREATE FUNCTION pgcursus.%I(%s) RETURNS %s LANGUAGE sql AS %L',
                   _old.proname, _old.arguments, _old.result, 'SELECT');
    _new := format('pgcursus.%I', _old.proname)::regproc;

    -- Remove what ALTER DEFAULT PRIVILEGES has added. grants.sql revokes the privileges of PUBLIC.
    FOR _grant IN
      SELECT a.grantee::regrole FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = _new AND a.grantee NOT IN (0, p.proowner)
    LOOP
      EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM %s', _new, _grant.grantee);
    END LOOP;
    FOR _grant IN
      SELECT a.grantee::regrole, a.is_grantable FROM aclexplode(_old.proacl) a WHERE a.grantee NOT IN (0, _old.proowner)
    LOOP
      EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s',
                     _new, _grant.grantee, CASE WHEN _grant.is_grantable THEN 'WITH GRANT OPTION' END);
    END LOOP;
    -- grants.sql would revoke all grants on a function that this transaction has created; see prepare.sql.
    PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);
  END LOOP;
END
$$;

-- An application's view refers to an old function by OID, and only its owner can change that. Such a function stays, and
-- calls the new one.
DO $$
DECLARE
  _columns CONSTANT text :=
    'r.topic, r.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at, r.producer_id, r.producer_epoch, '
    'r.sequence, r.transaction_state, r.is_control, r.event_type, r.schema_version, r.aggregate_version, r.metadata, '
    'r.headers, r.payload_text, r.payload_json';
  _old     record;
BEGIN
  FOR _old IN
    SELECT p.oid, f.*
      FROM (VALUES ('records_0_1', _columns, 'records', '$1, $2, $3, $4, $5, NULL, NULL, NULL, NULL, NULL, false'),
                   ('records_0_3', _columns, 'records', '$1, $2, $3, $4, $5, $6, $7, $8, $9, $10, false'),
                   ('read_stream_0_3', 'r.*', 'read_stream', '$1, $2, $3')) AS f (name, columns, successor, arguments)
      JOIN pg_proc p ON p.pronamespace = 'pgcursus'::regnamespace AND p.proname = f.name
  LOOP
    BEGIN
      EXECUTE format('DROP FUNCTION pgcursus.%I', _old.name);
    EXCEPTION WHEN dependent_objects_still_exist THEN
      EXECUTE format('CREATE OR REPLACE FUNCTION pgcursus.%I(%s) RETURNS %s LANGUAGE sql STABLE AS %L',
                     _old.name, pg_get_function_arguments(_old.oid), pg_get_function_result(_old.oid),
                     format('SELECT %s FROM pgcursus.%I(%s) r', _old.columns, _old.successor, _old.arguments));
      EXECUTE format('COMMENT ON FUNCTION pgcursus.%I IS %L', _old.name,
                     format('Calls %s(), for views that were created with an earlier release.', _old.successor));
    END;
  END LOOP;
END
$$;

-- These get further arguments.
DROP FUNCTION IF EXISTS
  pgcursus_internal.record_ranges_as, pgcursus_internal.batch_records_as, pgcursus_internal.cancel_queue_job,
  pgcursus_internal.settle_dead_letters, pgcursus_internal.change_jobs, pgcursus_internal.change_dead_letters,
  pgcursus_internal.nack_record;

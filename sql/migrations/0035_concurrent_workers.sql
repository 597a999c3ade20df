-- A worker can run the jobs of several take() calls at once, and decide itself when a job has had its last attempt.

ALTER TYPE pgcursus.queued_record ADD ATTRIBUTE max_attempts int CASCADE;
COMMENT ON COLUMN pgcursus.queued_record.max_attempts IS 'The queue''s current setting.';

ALTER TYPE pgcursus_internal.queue_settings
  ADD ATTRIBUTE is_concurrent   boolean,
  ADD ATTRIBUTE has_row_per_job boolean;
COMMENT ON COLUMN pgcursus_internal.queue_settings.is_concurrent IS 'Not a config: the argument concurrent of take().';
COMMENT ON COLUMN pgcursus_internal.queue_settings.has_row_per_job IS 'Not a config: the jobs of this delivery share no row.';

ALTER TABLE pgcursus_internal.queue_deliveries ADD COLUMN is_postponed boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_postponed IS 'available_at comes from postpone(), not from a failure.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_rejected IS
  'The records are not delivered again. They wait for the dead-letter topic to be created, or for the lease that isolate() has marked to end.';

-- PostgreSQL cannot add an argument. As in 0016, the function is replaced by an empty one with the old grants.
DO $$
DECLARE
  _change record;
  _new    regprocedure;
  _grant  record;
BEGIN
  FOR _change IN
    SELECT p.oid, p.proname, p.proowner, p.proacl, pg_get_function_arguments(p.oid) || c.added AS arguments,
           pg_get_function_result(p.oid) AS result
      FROM (VALUES ('take(text, text, int, interval, bigint)', ', concurrent boolean DEFAULT false'),
                   ('retry(text, interval, text)', ', max_attempts int DEFAULT NULL')) AS c (signature, added)
      JOIN pg_proc p ON p.oid = to_regprocedure('pgcursus.' || c.signature)
  LOOP
    EXECUTE format('DROP FUNCTION %s', _change.oid::regprocedure);
    EXECUTE format('CREATE FUNCTION pgcursus.%I(%s) RETURNS %s LANGUAGE plpgsql AS %L',
                   _change.proname, _change.arguments, _change.result, 'BEGIN END');
    _new := ('pgcursus.' || _change.proname)::regproc;
    FOR _grant IN
      SELECT a.grantee::regrole FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = _new AND a.grantee NOT IN (0, p.proowner)
    LOOP
      EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM %s', _new, _grant.grantee);
    END LOOP;
    FOR _grant IN
      SELECT a.grantee::regrole, a.is_grantable FROM aclexplode(_change.proacl) a WHERE a.grantee NOT IN (0, _change.proowner)
    LOOP
      EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s', _new, _grant.grantee,
                     CASE WHEN _grant.is_grantable THEN 'WITH GRANT OPTION' END);
    END LOOP;
    PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);
  END LOOP;
END
$$;

DROP FUNCTION IF EXISTS
  pgcursus_internal.acknowledge_receipts, pgcursus_internal.acknowledge_records, pgcursus_internal.redelivery_limit,
  pgcursus_internal.settle_receipts, pgcursus_internal.split_delivery, pgcursus_internal.take_as, pgcursus_internal.take_without_window;

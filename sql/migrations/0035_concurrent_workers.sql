-- Work queues: workers that run the jobs of several take() calls at once, marks on blocked jobs, and more exact state for
-- job_status(), idempotency keys and max_hold (docs/internals/queues.md).

CREATE INDEX published_keys_record_id ON pgcursus_internal.published_keys (record_id);  -- for forget_job_states()

LOCK TABLE pgcursus_internal.queue_positions, pgcursus_internal.queue_deliveries, pgcursus_internal.queue_holds;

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

ALTER TABLE pgcursus_internal.queue_deliveries ADD COLUMN is_blocked boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_blocked IS
  'Ordered queues: the job is not the first of its key; see mark_blocked_jobs(). A leased job is never marked.';
DROP INDEX pgcursus_internal.queue_deliveries_order_key;
CREATE INDEX queue_deliveries_order_key ON pgcursus_internal.queue_deliveries (order_key, is_blocked, first_offset)
  WHERE order_key IS NOT NULL;
CREATE INDEX queue_deliveries_unblocked
  ON pgcursus_internal.queue_deliveries (log_id, partition, group_id, is_prefetched, available_at, first_offset)
  WHERE order_key IS NOT NULL AND NOT is_blocked AND leased_until IS NULL;

-- The keys of ordered queues that may have another first job, until mark_blocked_jobs() has checked them.
CREATE TABLE pgcursus_internal.order_key_changes (
  log_id         bigint  NOT NULL,                            -- Log ID.
  partition      int     NOT NULL,                            -- Partition number.
  group_id       bigint  NOT NULL,                            -- See group_definitions.
  first_offset   bigint  NOT NULL,                            -- Of the job's row in queue_deliveries; 0 for a new row.
  order_key      bytea   NOT NULL,                            -- Of that row.
  was_prefetched boolean NOT NULL DEFAULT false,              -- A prefetched job was removed.
  id             uuid    NOT NULL DEFAULT gen_random_uuid(),  -- Keeps inserts from conflicting.
  PRIMARY KEY (log_id, partition, group_id, first_offset, id)
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000,
        autovacuum_vacuum_cost_delay = 0, autovacuum_vacuum_insert_threshold = -1);

ALTER TABLE pgcursus_internal.queue_positions ADD COLUMN prefetched_count bigint NOT NULL DEFAULT 0;
COMMENT ON COLUMN pgcursus_internal.queue_positions.prefetched_count IS
  'Ordered queues: the approximate number of prefetched jobs, which acquire_records() limits.';

ALTER TABLE pgcursus_internal.queue_positions ADD COLUMN skipped int8multirange NOT NULL DEFAULT '{}';
COMMENT ON COLUMN pgcursus_internal.queue_positions.skipped IS
  'Includes the offsets that the queue has passed without settling them: at its start, or in an offset reset.';

ALTER TABLE pgcursus_internal.queue_holds
  ADD COLUMN end_offset bigint NOT NULL DEFAULT 0,
  DROP CONSTRAINT queue_holds_pkey,
  ADD PRIMARY KEY (log_id, partition, group_id, cleanup, end_offset);
COMMENT ON COLUMN pgcursus_internal.queue_holds.end_offset IS 'The jobs below this offset have been in the way since held_since.';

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
  pgcursus_internal.acknowledge_receipts, pgcursus_internal.acknowledge_records, pgcursus_internal.expire_leases,
  pgcursus_internal.lease_prefetched_jobs, pgcursus_internal.lease_returned_jobs, pgcursus_internal.redelivery_limit,
  pgcursus_internal.settle_receipts, pgcursus_internal.split_delivery, pgcursus_internal.take_as,
  pgcursus_internal.take_without_window;

-- Records are offloaded only after a broker has read them back, and a store is identified by its contents
-- (docs/internals/tiered-storage.md).

-- Of the block's bytes. NULL in objects that release 0.2.0 wrote.
ALTER TYPE pgcursus_internal.remote_block ADD ATTRIBUTE sha256 bytea;

ALTER TABLE pgcursus_internal.cleaner_states RENAME COLUMN upload_at TO transfer_at;
ALTER INDEX pgcursus_internal.cleaner_states_upload_at RENAME TO cleaner_states_transfer_at;
ALTER TABLE pgcursus_internal.cleaner_states
  ADD COLUMN transfer_broker_id text COLLATE "C",
  ADD COLUMN transfer_began_at  timestamptz,
  ADD COLUMN transfer_until     timestamptz,
  ADD COLUMN transfer_failures  int NOT NULL DEFAULT 0,
  ADD COLUMN upload_debt        bigint NOT NULL DEFAULT 0;
COMMENT ON COLUMN pgcursus_internal.cleaner_states.transfer_at IS
  'When begin_transfer() next considers the partition. NULL: it has nothing to upload or offload.';
COMMENT ON COLUMN pgcursus_internal.cleaner_states.transfer_broker_id IS 'The broker of the running transfer. NULL: there is none.';
COMMENT ON COLUMN pgcursus_internal.cleaner_states.transfer_began_at IS 'Identifies that transfer.';
COMMENT ON COLUMN pgcursus_internal.cleaner_states.transfer_until IS 'The end of its lease, or of the backoff after a failure.';
COMMENT ON COLUMN pgcursus_internal.cleaner_states.transfer_failures IS 'The number of consecutive transfers that have failed.';
COMMENT ON COLUMN pgcursus_internal.cleaner_states.upload_debt IS
  'The bytes by which the rows of recent objects exceed their records; see next_upload().';

ALTER TABLE pgcursus_internal.remote_objects
  DROP COLUMN broker_id,
  ADD COLUMN stored_at      timestamptz,
  ADD COLUMN peak_timestamp bigint,
  ADD COLUMN footer_sha256  bytea;
COMMENT ON COLUMN pgcursus_internal.remote_objects.stored_at IS 'When it became part of its log.';
COMMENT ON COLUMN pgcursus_internal.remote_objects.footer_sha256 IS 'Of the bytes after the last block. NULL as in remote_block.';
COMMENT ON COLUMN pgcursus_internal.remote_objects.peak_timestamp IS
  'Greatest max_timestamp of this and the earlier objects of the partition, including those that were retired since.';
COMMENT ON COLUMN pgcursus_internal.remote_objects.last_appended_at IS 'Likewise, the latest append time.';
UPDATE pgcursus_internal.remote_objects o
   SET (stored_at, peak_timestamp, last_appended_at) = (least(o.segment_time, now()), r.peak_timestamp, r.last_appended_at)
  FROM (SELECT s.key, max(s.max_timestamp) OVER earlier AS peak_timestamp, max(s.last_appended_at) OVER earlier AS last_appended_at
          FROM pgcursus_internal.remote_objects s
         WHERE s.state = 'stored'
        WINDOW earlier AS (PARTITION BY s.log_id, s.partition ORDER BY s.end_offset)) r
 WHERE r.key = o.key;
-- The conditions on NULL keep the planner from using these for queries by offset.
CREATE INDEX remote_objects_peak_timestamp ON pgcursus_internal.remote_objects (log_id, partition, peak_timestamp, end_offset)
  WHERE state = 'stored' AND peak_timestamp IS NOT NULL;
CREATE INDEX remote_objects_appended_at ON pgcursus_internal.remote_objects (log_id, partition, last_appended_at, end_offset)
  WHERE state = 'stored' AND last_appended_at IS NOT NULL;
DROP INDEX pgcursus_internal.remote_objects_uploading;

ALTER TABLE pgcursus_internal.remote_store
  ADD COLUMN addresses       text[]      NOT NULL DEFAULT '{}',
  ADD COLUMN confirmed_at    timestamptz NOT NULL DEFAULT '-infinity',
  ADD COLUMN check_interval  interval    NOT NULL DEFAULT '0',
  ADD COLUMN forced_at       timestamptz NOT NULL DEFAULT '-infinity',
  ADD COLUMN delete_delay_ms bigint      NOT NULL DEFAULT 0,
  DROP COLUMN reason;
COMMENT ON COLUMN pgcursus_internal.remote_store.addresses IS
  'The HTTP URLs that are known to lead to the store. Only brokers that use one of them may change it.';
COMMENT ON COLUMN pgcursus_internal.remote_store.confirmed_at IS 'When a broker last read the current token at one of those.';
COMMENT ON COLUMN pgcursus_internal.remote_store.check_interval IS 'The remote_storage_check_interval_ms of that broker.';
COMMENT ON COLUMN pgcursus_internal.remote_store.forced_at IS 'The time of the last forced claim. It equals changed_at while that is pending.';
COMMENT ON COLUMN pgcursus_internal.remote_store.delete_delay_ms IS
  'The greatest remote_delete_delay_ms that a broker has had since set_remote_delete_delay().';
-- The brokers of an upgraded database get the usual time to report their values of remote_delete_delay_ms.
UPDATE pgcursus_internal.remote_store SET confirmed_at = clock_timestamp() WHERE state = 'owner';

ALTER TABLE pgcursus_internal.remote_owner_tokens ADD COLUMN read_at timestamptz, ADD COLUMN address text;
COMMENT ON COLUMN pgcursus_internal.remote_owner_tokens.read_at IS 'When it was first read at one of remote_store.addresses.';
COMMENT ON COLUMN pgcursus_internal.remote_owner_tokens.address IS 'Where a broker was told to write it. NULL: nowhere yet.';

ALTER TABLE pgcursus_internal.broker_registrations ADD COLUMN remote_storage_problem text;
COMMENT ON COLUMN pgcursus_internal.broker_registrations.remote_storage_problem IS
  'Why the broker may only read its store; see check_remote_store().';

-- PostgreSQL cannot add an argument. As in 0016, the function is replaced by an empty one with the old grants.
DO $$
DECLARE
  _old   pg_proc;
  _new   regprocedure;
  _grant record;
BEGIN
  SELECT p.* INTO _old FROM pg_proc p WHERE p.oid = to_regprocedure('pgcursus.claim_remote_storage()');
  IF NOT FOUND THEN
    RETURN;
  END IF;
  DROP FUNCTION pgcursus.claim_remote_storage();
  CREATE FUNCTION pgcursus.claim_remote_storage(force boolean DEFAULT false) RETURNS void LANGUAGE plpgsql AS 'BEGIN END';
  _new := 'pgcursus.claim_remote_storage'::regproc;
  FOR _grant IN
    SELECT a.grantee::regrole FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = _new AND a.grantee NOT IN (0, p.proowner)
  LOOP
    EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM %s', _new, _grant.grantee);
  END LOOP;
  FOR _grant IN
    SELECT a.grantee::regrole, a.is_grantable FROM aclexplode(_old.proacl) a WHERE a.grantee NOT IN (0, _old.proowner)
  LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s', _new, _grant.grantee,
                   CASE WHEN _grant.is_grantable THEN 'WITH GRANT OPTION' END);
  END LOOP;
  PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);
END
$$;

DROP FUNCTION IF EXISTS
  pgcursus_internal.claim_remote_storage_as, pgcursus_internal.begin_deletions,
  pgcursus_internal.begin_upload, pgcursus_internal.check_remote_store, pgcursus_internal.choose_probe_object,
  pgcursus_internal.compare_remote_objects, pgcursus_internal.finish_upload, pgcursus_internal.offload_segments,
  pgcursus_internal.owns_remote_store, pgcursus_internal.remote_storage_stats, pgcursus_internal.remote_work_due;

-- claim_remote_storage: makes this database the owner of the remote storage that its brokers are configured with.
--
-- Arguments: none.
-- Returns:   nothing. A broker completes the claim within seconds.
-- Example:   SELECT pgcursus.claim_remote_storage();
-- Errors:    none.
-- Tables:    remote_store, remote_owner_tokens, remote_objects (written).
--
-- For administrators. Run it when this database has replaced the previous owner: after a restore, after pg_upgrade, or
-- after the objects have been copied to another bucket. Never run it in a clone. The previous owner stops uploading and
-- deleting, and this database deletes objects that the previous owner may still need, after remote_delete_delay_ms.
-- That delay restarts for the objects that are already retired.
CREATE OR REPLACE FUNCTION pgcursus.claim_remote_storage()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF log_epoch_is_over() THEN  -- the first broker would otherwise start an epoch, which ends the claim
    LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
    PERFORM begin_log_epoch();
  END IF;
  INSERT INTO remote_store (state, changed_at, checked_at, database_identity, run_identity)
  SELECT 'claiming', clock_timestamp(), '-infinity', i.* FROM server_identity() i
      ON CONFLICT (is_only_row) DO UPDATE
     SET (state, reason, changed_at, checked_at, database_identity, run_identity) =
         (excluded.state, NULL, excluded.changed_at, excluded.checked_at, excluded.database_identity, excluded.run_identity);
  DELETE FROM remote_owner_tokens;
  UPDATE remote_objects o SET retired_at = greatest(o.retired_at, clock_timestamp()) WHERE o.retired_at IS NOT NULL;
  PERFORM audit('claim_remote_storage', 'cluster', NULL);
END
$$;

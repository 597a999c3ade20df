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
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pgcursus_internal.claim_remote_storage_as(pgcursus_internal.caller_ticket());
END
$$;

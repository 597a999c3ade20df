-- claim_remote_storage: makes this database the owner of the remote storage that its brokers are configured with.
--
-- Arguments: force  accept a store that lacks the newest objects, and upload all records again that PostgreSQL still has.
-- Returns:   nothing. A broker completes the claim within seconds if its store has the newest objects of the tiered
--            topics. Until then nothing is uploaded or deleted, and `pgcursus doctor` names an object that is missing.
-- Example:   SELECT pgcursus.claim_remote_storage();
-- Errors:    none.
-- Tables:    remote_store, remote_owner_tokens, remote_objects (written), and as upload_again().
--
-- For administrators. Run it when this database has replaced the previous owner: after a restore, after pg_upgrade, or
-- after the objects have been copied to another bucket. Never run it in a clone. The previous owner stops uploading and
-- deleting, and this database deletes objects that the previous owner may still need, after remote_delete_delay_ms.
-- That delay restarts for the objects that are already retired.
CREATE OR REPLACE FUNCTION pgcursus.claim_remote_storage(force boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.claim_remote_storage_as(pgcursus_internal.caller_ticket(), force);
END
$$;

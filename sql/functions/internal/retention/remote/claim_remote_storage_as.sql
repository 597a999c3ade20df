-- claim_remote_storage_as: implements claim_remote_storage() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_remote_storage_as(_ticket text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.claim_remote_storage');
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

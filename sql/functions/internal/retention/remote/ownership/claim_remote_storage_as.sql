-- claim_remote_storage_as: implements claim_remote_storage() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_remote_storage_as(_ticket text, force boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.claim_remote_storage');
  IF log_epoch_is_over() THEN  -- the first broker would otherwise start an epoch, which ends the claim
    LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
    PERFORM begin_log_epoch();
  END IF;
  PERFORM create_remote_store();
  UPDATE remote_store
     SET (state, changed_at, checked_at, confirmed_at, forced_at, database_identity, run_identity) = (
           SELECT 'claiming', t.now, timestamptz '-infinity', timestamptz '-infinity', CASE WHEN force THEN t.now ELSE forced_at END, i.*
             FROM clock_timestamp() AS t (now), server_identity() i);
  DELETE FROM remote_owner_tokens;
  PERFORM upload_again(p.log_id, p.partition, NULL)
     FROM (SELECT s.* FROM partition_states s WHERE force AND s.remote_end_offset > s.earliest_offset ORDER BY s.log_id, s.partition) p;
  UPDATE remote_objects o SET retired_at = greatest(o.retired_at, clock_timestamp()) WHERE o.retired_at IS NOT NULL;
  PERFORM audit('claim_remote_storage', 'cluster', NULL, jsonb_build_object('force', force));
END
$$;

-- after_restore_as: implements after_restore() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.after_restore_as(_ticket text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.after_restore');
  LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
  PERFORM begin_log_epoch();
  UPDATE subject_settings s SET last_number = s.last_number + 10000 WHERE s.subject = '' AND s.last_number < 2000000000;
  DELETE FROM delegation_tokens;
  DELETE FROM console_sessions;
  DELETE FROM broker_registrations n WHERE n.lock_key <> ALL (live_broker_keys());
  UPDATE queue_holds SET held_since = clock_timestamp();
  -- Records may have been loaded behind the relay's positions.
  UPDATE outbox_progress SET server_started_at = '-infinity';
  UPDATE delivery_progress SET horizon.server_started_at = '-infinity';
  PERFORM audit('after_restore', 'cluster', NULL);
  RETURN (SELECT count(*) FROM partition_states);
END
$$;

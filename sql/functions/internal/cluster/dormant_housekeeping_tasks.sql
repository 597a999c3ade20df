-- dormant_housekeeping_tasks: lists the frequent housekeeping tasks that have nothing to watch. An idle broker and
-- maintain() call it at least every three seconds instead of running those tasks.
--
-- Arguments: _is_stand_in  the caller is maintain(), which skips the tasks that need a broker or only watch writes.
-- Returns:   names of tasks in housekeeping_tasks().
-- Errors:    none.
-- Tables:    pg_locks, high_watermarks, kv_cleaner_states, group_members, transaction_states,
--            transaction_cleanup (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.dormant_housekeeping_tasks(_is_stand_in boolean DEFAULT false)
RETURNS SETOF text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 5
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT _is_stand_in THEN
    IF current_setting('max_prepared_transactions') = '0'  -- see notify_brokers()
       AND listened_topic_keys() IS NULL THEN
      RETURN NEXT 'sql_listeners'::text;
    END IF;
    IF NOT EXISTS (SELECT FROM pg_locks l WHERE l.locktype = 'advisory' AND l.classid = 1885823846 AND l.objsubid = 2) THEN
      RETURN NEXT 'overdue_connectors'::text;
    END IF;
    IF NOT EXISTS (SELECT FROM group_members) THEN
      RETURN NEXT 'expired_members'::text;
    END IF;
  END IF;
  IF current_setting('synchronous_standby_names') = '' AND NOT EXISTS (SELECT FROM high_watermarks) THEN
    RETURN NEXT 'high_watermarks'::text;
  END IF;
  IF NOT EXISTS (SELECT FROM kv_cleaner_states u WHERE u.expires_at <= now() + interval '5 seconds') THEN
    RETURN NEXT 'expired_kv_entries'::text;
  END IF;
  IF NOT EXISTS (SELECT
                   FROM transaction_states t
                  WHERE t.state IN ('open', 'prepare_commit', 'prepare_abort')
                    AND t.transaction_id > (SELECT c.finished_up_to FROM latest_cleanup() c)) THEN
    RETURN NEXT 'timed_out_transactions'::text;
  END IF;
END
$$;

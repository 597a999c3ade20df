-- Housekeeping: the list of periodic tasks, and running one step of a task.
--
-- Problem
--   Retention, timeouts and cleanup must run periodically, either in the housekeeping leader or, without a broker, in a
--   caller of maintain(). Both need the same tasks with the same settings. An idle installation should also run few
--   queries, although some tasks have short intervals.
--
-- Design
--   housekeeping_tasks() lists each task with its interval, its flags and the text of its call. The caller runs each step
--   with run_housekeeping_task(), when cluster/housekeeping_schedule.sql says so. The leader saves its settings with
--   store_housekeeping_settings(), and the list takes its intervals and arguments from there. The tasks that
--   dormant_housekeeping_tasks() returns are skipped.
--
-- Invariants
--   * run_housekeeping_task() executes only the call texts of housekeeping_tasks(), with the privileges of its caller.
--     Brokers therefore need the right to execute each task's function.
--   * run_housekeeping_task() matches the result of a task by column name, and silently ignores a column that it does
--     not know.
--   * The names in dormant_housekeeping_tasks() are those of housekeeping_tasks(). Each condition there must be false
--     whenever its task has work.

-- housekeeping_tasks: the list of housekeeping tasks, for the housekeeping leader and for maintain().
--
-- Returns:   name           also a metric label;
--            interval_ms    the time from the step that runs out of work to the next step;
--            flags          serializable    concurrent functions rely on SERIALIZABLE;
--                           needs_broker    maintain() skips the task;
--                           may_be_late     it only frees space, so an idle broker and maintain() run it less often;
--                           bounds_queues   maintain() runs it within 10 s of a write;
--                           watches_writes  it has work only after a write, so maintain() otherwise runs it less often;
--                           counts_removed  its result has records and bytes;
--            call           one step; see run_housekeeping_task(). $1 is settings, and $2 is true in maintain();
--            state_setting  the custom setting in which a step leaves state for the next one, or NULL;
--            settings       the row of housekeeping_settings.
-- Tables:    housekeeping_settings (read).
--
-- A task's function is granted to brokers, and performs one small step in a transaction of its own. It should finish
-- within tens of milliseconds, because producers may wait for its locks, and is retried if it waits 150 ms for a lock.
-- Longer work stores its progress in a table. A task with a short interval has may_be_late, or belongs in
-- dormant_housekeeping_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.housekeeping_tasks()
RETURNS TABLE (name text, interval_ms bigint, flags text[], call text, state_setting text,
               settings pgcursus_internal.housekeeping_settings)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 25
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM check_restore_is_complete();  -- a broker's session can outlive pg_restore --clean
  RETURN QUERY
  SELECT t.*, s
    FROM housekeeping_settings s, segment_roll_ms(s) AS roll_ms, LATERAL (VALUES
    ('removed_logs', s.removal_check_interval_ms, '{may_be_late}'::text[], 'remove_old_logs()', 'pgcursus.removed_log'),
    ('retention', s.log_retention_check_interval_ms, '{bounds_queues,counts_removed}',
     format('retain_logs($1.log_retention_hours, $1.log_retention_bytes, $1.log_segment_bytes, %s)', roll_ms), NULL),
    ('storage_tables', s.removal_check_interval_ms, '{may_be_late,bounds_queues,counts_removed}',
     format('maintain_storage_tables($1.storage_table_bytes, $1.log_retention_check_interval_ms, $1.log_retention_hours,
                                     $1.log_retention_bytes, $1.log_segment_bytes, %s, $1.max_erasure_delay_ms)', roll_ms),
     'pgcursus.measure_storage_at'),
    ('compaction', s.log_compaction_check_interval_ms, '{counts_removed}',
     format('compact_logs($1.log_min_cleanable_dirty_ratio, $1.log_segment_bytes, %s, $1.log_compaction_check_interval_ms)', roll_ms),
     NULL),
    ('expired_producers', s.log_retention_check_interval_ms, '{}', 'expire_producers($1.producer_state_ttl_ms)', NULL),
    ('expired_idempotency_keys', s.transaction_cleanup_interval_ms, '{}',
     'expire_published_keys($1.idempotency_key_ttl_ms)', 'pgcursus.keys_sweep'),
    ('expired_job_states', s.log_retention_check_interval_ms, '{bounds_queues}', 'expire_job_states()',
     'pgcursus.dropped_sweep'),
    ('expired_job_history', s.log_retention_check_interval_ms, '{}', 'expire_job_history()', 'pgcursus.history_sweep'),
    ('deleted_jobs', s.log_retention_check_interval_ms, '{}', 'clean_queues()', NULL),
    ('expired_members', s.consumer_heartbeat_check_ms, '{serializable,needs_broker}',
     'expire_group_members($1.consumer_session_timeout_ms)', NULL),
    ('expired_groups', s.log_retention_check_interval_ms, '{}', 'expire_groups($1.offset_retention_ms)', NULL),
    ('superseded_offsets', s.offset_trim_interval_ms, '{}', 'trim_offset_commits()', 'pgcursus.offsets_trimmed_by'),
    ('timed_out_transactions', s.transaction_check_interval_ms, '{}', 'abort_overdue_transactions(200)', NULL),
    ('expired_srwv_transactions', s.transaction_check_interval_ms, '{may_be_late}', 'expire_srwv_transactions()',
     'pgcursus.srwv_sweep'),
    ('completed_transactions', s.transaction_cleanup_interval_ms, '{}', 'clean_transactions()', NULL),
    ('expired_transactional_ids', s.transaction_cleanup_interval_ms, '{}',
     'expire_transactional_ids($1.transactional_id_expiration_ms)', NULL),
    ('sql_listeners', s.sql_listen_interval_ms, '{watches_writes}', 'wake_listeners()', 'pgcursus.listened_topics'),
    ('limited_queues', s.sql_listen_interval_ms, '{}', 'wake_limited_queues($2)', 'pgcursus.limited_queues'),
    ('unnotified_writes', extract(epoch FROM unnotified_write_lifetime())::bigint * 1000, '{may_be_late}',
     'trim_unnotified_writes()', 'pgcursus.trimmed_writes'),
    ('high_watermarks', s.high_watermark_check_interval_ms, '{}', 'find_unreplicated(_advances => $2)',
     'pgcursus.last_watermark'),
    ('expired_kv_entries', s.kv_expiry_interval_ms, '{}', 'expire_buckets()', NULL),
    ('superseded_kv_entries', s.removal_check_interval_ms, '{may_be_late}', 'trim_buckets()', NULL),
    ('replaced_objects', s.removal_check_interval_ms, '{may_be_late}', 'remove_objects()', 'pgcursus.objects_sweep'),
    ('expired_delegation_tokens', s.removal_check_interval_ms, '{may_be_late}', 'expire_delegation_tokens()', NULL),
    ('expired_audit_events', s.log_retention_check_interval_ms, '{}', 'expire_audit_events()', 'pgcursus.audit_sweep'),
    ('overdue_connectors', s.transaction_check_interval_ms, '{needs_broker}', 'terminate_overdue_connectors()', NULL),
    ('dead_brokers', s.removal_check_interval_ms, '{may_be_late}', 'expire_dead_brokers($1.broker_expiration_ms)', NULL)) t;
END
$$;

-- run_housekeeping_task: runs one step of a task in housekeeping_tasks().
--
-- Arguments: _name; _is_stand_in  the caller is maintain().
-- Returns:   the columns that the task's function has, the step's duration, and the task's interval and flags.
-- Errors:    no_data_found for an unknown task; as the task's function.
-- Tables:    as the task's function.
--
-- It runs with the privileges of its caller, which terminate_overdue_connectors() needs.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_housekeeping_task(_name text, _is_stand_in boolean DEFAULT false)
RETURNS pgcursus_internal.housekeeping_result
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  _began_at CONSTANT pg_catalog.timestamptz := clock_timestamp();
  -- The clock may be set during the step, which must not postpone the schedule. A longer step has the same pause.
  _max_took CONSTANT pg_catalog.interval := interval '1 s';
  _task     pg_catalog.record;
  _columns  pg_catalog.jsonb;
  _result   pgcursus_internal.housekeeping_result;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the call is a constant
  SELECT t.call, t.settings, t.interval_ms, t.flags INTO STRICT _task FROM housekeeping_tasks() t WHERE t.name = _name;
  EXECUTE format('SELECT to_jsonb(r) FROM %s r', _task.call) INTO _columns USING _task.settings, _is_stand_in;
  _result := jsonb_populate_record(_result, _columns);
  _result.interval_ms := _task.interval_ms;
  _result.flags := _task.flags;
  _result.took := least(greatest(clock_timestamp() - _began_at, interval '0'), _max_took);
  RETURN _result;
END
$$;

-- dormant_housekeeping_tasks: lists the frequent housekeeping tasks that have nothing to watch. The leader and
-- maintain() call it at least every three seconds instead of running those tasks.
--
-- Arguments: _is_stand_in  the caller is maintain(), which skips the tasks that need a broker or only watch writes.
-- Returns:   names of tasks in housekeeping_tasks().
-- Errors:    none.
-- Tables:    pg_locks, high_watermarks, kv_cleaner_states, group_members, transaction_states,
--            transaction_cleanup, group_configs (read).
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
    IF NOT EXISTS (SELECT FROM pg_locks l WHERE l.locktype = 'advisory' AND l.classid = lock_class('connector') AND l.objsubid = 2) THEN
      RETURN NEXT 'overdue_connectors'::text;
    END IF;
    IF NOT EXISTS (SELECT FROM group_members) THEN
      RETURN NEXT 'expired_members'::text;
    END IF;
  END IF;
  IF current_setting('synchronous_standby_names') = '' AND NOT EXISTS (SELECT FROM high_watermarks) THEN
    RETURN NEXT 'high_watermarks'::text;
  END IF;
  IF coalesce(current_setting('pgcursus.limited_queues', true), '') = '' AND NOT EXISTS (SELECT FROM limited_queues()) THEN
    RETURN NEXT 'limited_queues'::text;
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

-- store_housekeeping_settings: records the settings of the housekeeping leader. They stay in effect after it has stopped.
--
-- Arguments: _settings  an object with the columns of housekeeping_settings. Other keys are ignored.
-- Tables:    housekeeping_settings (written).
--
-- The commit does not wait for a standby. A standby that has any later commit has this one too.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_housekeeping_settings(_settings jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _old pgcursus_internal.housekeeping_settings;
BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  DELETE FROM housekeeping_settings s WHERE s IS DISTINCT FROM jsonb_populate_record(s, _settings) RETURNING s.* INTO _old;
  IF FOUND THEN
    INSERT INTO housekeeping_settings SELECT * FROM jsonb_populate_record(_old, _settings);
  END IF;
END
$$;

-- Cluster status, partition leaders, and the leader epoch after a restore.
--
-- Problem
--   Clients expect a cluster with a controller, a metadata log, and a leader for each partition. Here every broker
--   serves every partition, so a leader is only a hint. The leader epoch still matters, because it tells clients that
--   the log may have lost records.
--
-- Design
--   cluster_state() and metadata_position() report the housekeeping leader, the log epoch and the WAL position in place
--   of a consensus protocol's state. cluster_partitions() lists the partitions for CLUSTER_STATUS. Brokers compute the
--   default leaders themselves, and elect_leader() stores an exception in partition_states.preferred_broker.
--
--   A restore takes every log back to an earlier state. after_restore_as() therefore begins a new log epoch, revokes
--   the restored tokens and sessions, and skips schema IDs that clients may still use. See
--   docs/operations/high-availability.md#add-a-broker and
--   docs/operations/backup.md#resuming-after-a-restore.
--
-- Invariants
--   * The leader epoch that clients see is log_epoch() plus partition_states.leader_epoch, so a new log epoch raises it
--     for all partitions without updating their rows.
--   * elect_leader() accepts only a live broker and the current epoch, which it compares under the lock on the row in
--     partition_states. Of two concurrent changes of the leader, one is rejected.

-- cluster_state: returns the cluster-wide fields of CLUSTER_STATUS.
--
-- Returns:   wal_position  the current WAL position in bytes; NULL if unknown;
--            leader        the housekeeping leader; NULL if there is none or the owner lacks pg_read_all_stats.
-- Tables:    broker_registrations, pg_locks, pg_stat_activity (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_state(OUT wal_position bigint, OUT leader text)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT (read_server('wal_position')).value::bigint,
         (SELECT n.broker_id
            FROM pg_locks l
            JOIN pg_stat_activity a ON a.pid = l.pid
            JOIN broker_registrations n ON a.application_name = left('pgcursus ' || n.broker_id, 63)
           WHERE l.locktype = 'advisory' AND l.classid = lock_class('task') AND l.objid = task_lock_key('housekeeping')
             AND l.objsubid = 2 AND l.granted
             AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
           LIMIT 1)
$$;

-- cluster_partitions: lists all partitions for CLUSTER_STATUS.
--
-- Returns:   one row per partition, ordered bytewise by '<topic>-<partition>'. end_offset is the high watermark.
-- Tables:    topic_definitions, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_partitions()
RETURNS TABLE (topic text, partition int, leader_epoch bigint, preferred_broker text, end_offset bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, p.partition, (SELECT log_epoch()) + p.leader_epoch, p.preferred_broker, p.high_watermark
    FROM topic_definitions t
    JOIN current_log_ends p USING (log_id)
   ORDER BY (t.name || '-' || p.partition) COLLATE "C"
$$;

-- metadata_position: the counterpart of the position of Kafka's metadata log, for DescribeQuorum.
--
-- Returns:   epoch  the log epoch, which a failover increments; wal_bytes  the primary's WAL position, or NULL.
CREATE OR REPLACE FUNCTION pgcursus_internal.metadata_position(OUT epoch int, OUT wal_bytes bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT log_epoch(), (read_server('wal_position')).value::bigint
$$;

-- elect_leader: makes a broker the preferred leader of a partition.
--
-- Arguments: _leader        the leader if no live broker has been elected, as computed by the caller;
--            _leader_epoch  the leader epoch that the caller has read.
-- Returns:   one row. The epoch is incremented only if the leader changes.
-- Errors:    PC001 partition_not_found {topic, partition}; leader_election_rejected {topic, partition, broker, reason}
--            if the broker is unknown or not alive, or the epoch has changed.
-- Tables:    topic_definitions, broker_registrations (read), partition_states, partition_replicas (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.elect_leader(
  _topic text, _partition int, _broker text, _leader text, _leader_epoch bigint)
RETURNS TABLE (previous_leader text, leader text, leader_epoch bigint, changed boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _state    pg_catalog.record;
  _is_alive boolean;
  _reason   pg_catalog.text;
BEGIN
  SELECT p.log_id, log_epoch() + p.leader_epoch AS leader_epoch, n.broker_id AS elected INTO _state
    FROM topic_definitions t
    JOIN partition_states p ON p.log_id = t.log_id AND p.partition = _partition
    LEFT JOIN broker_registrations n
      ON n.broker_id = p.preferred_broker AND n.lock_key = ANY (live_broker_keys())
   WHERE t.name = _topic
     FOR UPDATE OF p;
  IF NOT FOUND THEN
    PERFORM raise_error('partition_not_found', jsonb_build_object('topic', _topic, 'partition', _partition));
  END IF;
  SELECT n.lock_key = ANY (live_broker_keys()) INTO _is_alive
    FROM broker_registrations n WHERE n.broker_id = _broker;
  IF _is_alive IS NULL THEN
    _reason := 'the broker is not registered';
  ELSIF NOT _is_alive THEN
    _reason := 'the broker is inactive';
  ELSIF _state.leader_epoch <> _leader_epoch THEN
    _reason := 'the leader epoch was changed concurrently';
  END IF;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('leader_election_rejected',
                   jsonb_build_object('topic', _topic, 'partition', _partition, 'broker', _broker,
                                      'reason', _reason));
  END IF;

  previous_leader := coalesce(_state.elected, _leader, '');
  leader := _broker;
  changed := previous_leader <> _broker;
  leader_epoch := _state.leader_epoch + changed::int;
  UPDATE partition_states p
     SET preferred_broker = _broker, leader_epoch = p.leader_epoch + changed::int
   WHERE p.log_id = _state.log_id AND p.partition = _partition;
  DELETE FROM partition_replicas r USING topic_definitions t  -- its order would override the election
   WHERE t.name = _topic AND r.topic_id = t.topic_id AND r.partition = _partition;
  IF changed OR FOUND THEN
    PERFORM audit('elect_leader', 'topic', _topic, jsonb_build_object('partition', _partition, 'leader', _broker));
    PERFORM notify_brokers('control', 'topic ' || _topic);
  END IF;
  RETURN NEXT;
END
$$;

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
  PERFORM check_restore_is_complete();
  PERFORM check_restored_records();
  LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
  PERFORM begin_log_epoch();
  UPDATE subject_settings s SET last_number = s.last_number + 10000 WHERE s.subject = '' AND s.last_number < 2000000000;
  DELETE FROM delegation_tokens;
  DELETE FROM console_sessions;
  DELETE FROM unnotified_writes;  -- their transaction IDs may be in this server's future, where no trim reaches them
  DELETE FROM broker_registrations n WHERE n.lock_key <> ALL (live_broker_keys());
  UPDATE queue_holds SET held_since = clock_timestamp();
  UPDATE job_copies SET copied_at = clock_timestamp();
  PERFORM rebuild_relay_state();
  PERFORM rebuild_queue_bounds();
  PERFORM audit('after_restore', 'cluster', NULL);
  RETURN (SELECT count(*) FROM partition_states);
END
$$;

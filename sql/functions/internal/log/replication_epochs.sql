-- Log epochs: letting clients detect records that were lost in a crash, failover or restore.
--
-- Problem
--   After such an event, the offsets of lost records are assigned again. Kafka's clients detect that by the leader
--   epoch (KIP-101, KIP-320), so the epoch has to rise before any new record is read. The database must notice the
--   event by itself, and a restore takes a stored counter back too.
--
-- Design
--   The row of the unlogged table log_epoch_marker disappears in recovery, and no longer matches its own OID and xmin
--   after a dump is restored (log_epoch_is_over()). A copy of a stopped server's files needs no recovery, and cannot be
--   told from the original. Every start of the server therefore ends the epoch too.
--
--   Every broker connection first calls check_log_epoch(). If the epoch is over, begin_log_epoch() stores the end of
--   every partition in log_epoch_ends and starts the next epoch. If an SQL client appends before that,
--   record_epoch_end() stores the end of its partition.
--
--   A partition's leader epoch is log_epoch() plus partition_states.leader_epoch. epochs_between(), end_of_epoch() and
--   offsets_for_leader_epochs() answer the clients, and log_version() tells a broker whether a standby has the same
--   history. See docs/operations/high-availability.md#leader-epochs.
--
-- Invariants
--   * A new log epoch exceeds every leader epoch in the database, and is at least the number of seconds since 2026. It
--     therefore does not repeat an epoch that a restore has erased.
--   * The caller of begin_log_epoch() has locked log_epoch_marker, and is not in a subtransaction. The marker is valid
--     only if a top-level transaction has written it.
--   * begin_log_epoch() keeps an end that record_epoch_end() has stored, because the later records belong to the new
--     epoch.
--   * In a partition, a later epoch never ends at a lower offset, because the log end offset never decreases.

-- check_log_epoch: starts a new log epoch if the current one is over. Every broker connection calls it first, in its
-- own transaction, so no broker reads or appends in an epoch that is over, or uses a schema of another version.
--
-- Arguments: none.
-- Returns:   nothing. It stores the log epoch in the setting pgcursus.log_epoch, for append().
-- Errors:    as check_restore_is_complete(). On a broker's connection, which has set pgcursus.contact_since: 55PC1 if the
--            schema is newer than its pgcursus.schema_version, and object_not_in_prerequisite_state if it is older.
-- Tables:    schema_migrations (locked against sql/lock.sql, read), log_epoch_marker (locked), and as begin_log_epoch().
--
-- The commit does not wait for a standby. A standby that has any later commit has this one too.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_log_epoch()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _supported CONSTANT int := nullif(current_setting('pgcursus.schema_version', true), '')::int;
  _version int;
BEGIN
  PERFORM check_restore_is_complete();
  IF current_setting('pgcursus.contact_since', true) <> '' THEN
    LOCK TABLE schema_migrations IN ROW SHARE MODE;
    SELECT max(m.version) INTO _version FROM schema_migrations m;
    IF _version IS DISTINCT FROM _supported THEN
      RAISE EXCEPTION 'the database has schema version %, but this broker supports only version %', coalesce(_version, 0), _supported
        USING ERRCODE = CASE WHEN _version > _supported THEN '55PC1' ELSE 'object_not_in_prerequisite_state' END,
              HINT = CASE WHEN coalesce(_version, 0) < _supported THEN 'Run pgcursusd migrate.' ELSE 'Upgrade this broker.' END;
    END IF;
  END IF;
  IF log_epoch_is_over() THEN
    PERFORM set_config('synchronous_commit', 'local', true);
    LOCK TABLE log_epoch_marker IN EXCLUSIVE MODE;
    IF log_epoch_is_over() THEN
      PERFORM begin_log_epoch();
    END IF;
  END IF;
  PERFORM set_config('pgcursus.log_epoch', log_epoch()::text, false);
END
$$;

-- log_epoch_is_over: whether the database was restarted, promoted or restored since the current log epoch began.
--
-- Arguments: none.
-- Returns:   true when records may have been lost, until begin_log_epoch() has run.
-- Errors:    feature_not_supported on a standby.
-- Tables:    log_epoch_marker (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.log_epoch_is_over()
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM FROM pgcursus_internal.log_epoch_marker m
    WHERE m.table_oid = m.tableoid AND m.written_by = m.xmin AND m.server_started_at = pg_postmaster_start_time();
  RETURN NOT FOUND;
END
$$;

-- begin_log_epoch: ends the current log epoch at the present end of every partition, which raises every leader epoch.
--
-- Arguments: none. The caller has locked log_epoch_marker.
-- Returns:   the new log epoch.
-- Errors:    serialization_failure above READ COMMITTED if another epoch has begun since the snapshot.
-- Tables:    log_epochs, log_epoch_ends, log_epoch_marker (written), and as the view current_log_ends.
--
-- A restore also rolls back log_epochs, so simply incrementing the epoch could repeat an epoch that clients have seen.
-- The epoch is therefore at least the number of seconds since 2026, which fits Kafka's int32 until 2089.
--
-- Only a stale snapshot can conflict, and ON CONFLICT gives it serialization_failure. An exception block cannot be used,
-- because the marker is valid only if the top-level transaction has written it.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_log_epoch()
RETURNS int
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _old CONSTANT int := log_epoch();
  _new CONSTANT int := greatest(
    _old + 1 + (SELECT coalesce(max(p.leader_epoch), 0) FROM partition_states p),
    least(extract(epoch FROM clock_timestamp() - timestamptz '2026-01-01 00:00:00+00'), 2000000000))::int;
BEGIN
  INSERT INTO log_epoch_ends (log_id, partition, epoch, by_append, end_offset)
  SELECT p.log_id, p.partition, _old, false, p.end_offset
    FROM topic_definitions t
    JOIN current_log_ends p USING (log_id)
   WHERE p.end_offset > 0
     AND NOT EXISTS (SELECT FROM log_epoch_ends n
                      WHERE n.log_id = p.log_id AND n.partition = p.partition AND n.epoch = _old
                     OFFSET 0)  -- an index lookup, even if the table was empty
      ON CONFLICT DO NOTHING;
  INSERT INTO log_epochs (epoch) VALUES (_new) ON CONFLICT DO NOTHING;
  -- After a restart or recovery, no session has survived and no notification is needed. Sending one could block all
  -- brokers: NOTIFY takes a global lock, which another commit holds while it waits for a standby.
  IF EXISTS (SELECT FROM log_epoch_marker m WHERE m.server_started_at = pg_postmaster_start_time()) THEN
    PERFORM notify_brokers('control', 'epoch');
  END IF;
  DELETE FROM log_epoch_marker;
  INSERT INTO log_epoch_marker DEFAULT VALUES ON CONFLICT DO NOTHING;
  RETURN _new;
END
$$;

-- record_epoch_end: records where a log epoch ended in a partition. This is needed when an SQL client appends after a
-- restart, failover or restore, before any broker has connected and begun the next epoch.
--
-- Arguments: _log_id, _partition  a partition that the caller has locked; _end_offset  its end before the append.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    log_epoch_marker, log_epochs (read), log_epoch_ends (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.record_epoch_end(_log_id bigint, _partition int, _end_offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  -- Checked in the snapshot that reads the epoch, because a broker may just have begun the next one.
  INSERT INTO pgcursus_internal.log_epoch_ends (log_id, partition, epoch, by_append, end_offset)
  SELECT _log_id, _partition, pgcursus_internal.log_epoch(), true, _end_offset
   WHERE pgcursus_internal.log_epoch_is_over()
      ON CONFLICT DO NOTHING;
END
$$;

-- log_epoch: the current log epoch.
--
-- Arguments: none.
-- Returns:   0 until the first restart, failover or restore.
-- Errors:    none.
-- Tables:    log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.log_epoch()
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT max(e.epoch) FROM pgcursus_internal.log_epochs e);
END
$$;

-- current_log_epoch: log_epoch() for brokers, which look it up after a notification.
--
-- Tables:    log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.current_log_epoch()
RETURNS int
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT log_epoch()
$$;

-- leader_epochs: the leader epochs of a topic's partitions, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   one element for each partition, in order.
-- Errors:    none.
-- Tables:    partition_states, log_epochs (read).
--
-- VOLATILE, so that it sees the partitions that the calling statement has just created.
CREATE OR REPLACE FUNCTION pgcursus_internal.leader_epochs(_log_id bigint)
RETURNS int[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN ARRAY(SELECT ((SELECT log_epoch()) + p.leader_epoch)::int
                 FROM partition_states p
                WHERE p.log_id = _log_id
                ORDER BY p.partition);
END
$$;

-- next_epoch_end: the log epoch in which a record was appended, and where that epoch ended in the partition.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   no row if the record belongs to the current epoch, and for an offset at or beyond the end.
-- Errors:    none.
-- Tables:    log_epoch_ends (read).
--
-- Epochs without a record end at the same offset as the one before them. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_epoch_end(_log_id bigint, _partition int, _offset bigint)
RETURNS TABLE (epoch int, end_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT e.epoch, e.end_offset
    FROM pgcursus_internal.log_epoch_ends e
   WHERE e.log_id = _log_id AND e.partition = _partition AND e.end_offset > _offset
     AND e.end_offset > 0  -- selects log_epoch_ends_by_offset
   ORDER BY e.end_offset, e.epoch
   LIMIT 1
$$;

-- epochs_between: the log epochs in which the records from one offset to another were appended.
--
-- Arguments: _log_id, _partition; _first, _last  both are included; _current  the current epoch.
-- Returns:   epochs, ends  the epoch of an offset in that range is epochs[1 + width_bucket(offset, ends)].
-- Errors:    none.
-- Tables:    as next_epoch_end().
--
-- A scan of the range would also read the epochs without a record, of which a quiet partition has one for every restart.
CREATE OR REPLACE FUNCTION pgcursus_internal.epochs_between(
  _log_id bigint, _partition int, _first bigint, _last bigint, _current int, OUT epochs int[], OUT ends bigint[])
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _epoch int;
BEGIN
  ends := '{}';
  LOOP
    SELECT e.epoch, e.end_offset INTO _epoch, _first FROM next_epoch_end(_log_id, _partition, _first) e;
    epochs := array_append(epochs, coalesce(_epoch, _current));
    EXIT WHEN NOT FOUND OR _first > _last;
    ends := array_append(ends, _first);
  END LOOP;
END
$$;

-- end_of_epoch: where the log that a client saw in a leader epoch diverges from the present log (KIP-101, KIP-279).
--
-- Arguments: _log_id, _partition;
--            _leader_epoch  0 or more. It may be an epoch that was itself lost in a failover or restore.
-- Returns:   epoch       the greatest log epoch of this database that is not above _leader_epoch;
--            end_offset  where it ended in the partition; NULL for the current log epoch; 0 if the topic was
--                        truncated after _leader_epoch.
-- Errors:    none.
-- Tables:    log_epochs, log_epoch_ends, partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.end_of_epoch(
  _log_id bigint, _partition int, _leader_epoch int, OUT epoch int, OUT end_offset bigint)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  epoch := (SELECT max(e.epoch) FROM pgcursus_internal.log_epochs e WHERE e.epoch <= _leader_epoch);
  IF _leader_epoch < (SELECT p.first_epoch FROM pgcursus_internal.partition_states p
                       WHERE p.log_id = _log_id AND p.partition = _partition) THEN
    end_offset := 0;
  ELSIF epoch < pgcursus_internal.log_epoch() THEN
    end_offset := (SELECT coalesce(min(e.end_offset), 0)
                     FROM pgcursus_internal.log_epoch_ends e
                    WHERE e.log_id = _log_id AND e.partition = _partition AND e.epoch = end_of_epoch.epoch);
  END IF;
END
$$;

-- offsets_for_leader_epochs: the end offsets of leader epochs, for Kafka's OffsetForLeaderEpoch (KIP-101, KIP-320).
--
-- Arguments: _log_ids, _partitions, _leader_epochs  arrays of one length; epochs are 0 or more.
-- Returns:   a row for each element, in order:
--            current_epoch  the partition's leader epoch; NULL when the partition does not exist;
--            leader_epoch   the greatest leader epoch that is not above the requested one;
--            end_offset     where it ended, or the log end offset if no record can have been lost since.
--            The last two are -1 when the requested epoch is above the current one.
-- Errors:    none.
-- Tables:    partition_states (read), and as end_of_epoch() and partition_end().
CREATE OR REPLACE FUNCTION pgcursus_internal.offsets_for_leader_epochs(_log_ids bigint[], _partitions int[], _leader_epochs bigint[])
RETURNS TABLE (current_epoch int, leader_epoch int, end_offset bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.epoch::int,
         CASE WHEN q.epoch > c.epoch THEN -1 ELSE least(q.epoch, e.epoch + p.leader_epoch) END::int,
         CASE WHEN q.epoch > c.epoch THEN -1 ELSE coalesce(e.end_offset, partition_end(q.log_id, q.partition)) END
    FROM unnest(_log_ids, _partitions, _leader_epochs) WITH ORDINALITY AS q (log_id, partition, epoch, ordinal)
    LEFT JOIN partition_states p USING (log_id, partition)
   CROSS JOIN LATERAL (SELECT (SELECT log_epoch()) + p.leader_epoch AS epoch) c
   CROSS JOIN LATERAL end_of_epoch(q.log_id, q.partition, q.epoch::int) e
   ORDER BY q.ordinal
$$;

-- log_version: identifies the history of a partition, so that a broker can tell whether a standby has the same records
-- as the primary. Brokers call it in the statement that calls fetch_batches(), on both servers, and compare the results.
--
-- Arguments: _log_id, _partition.
-- Returns:   epoch_began_at  the start of the current log epoch. Unlike a WAL position or the epoch's number, it differs
--              between the branches of a failover. NULL if the partition has records from after the end of that epoch
--              (record_epoch_end());
--            revision        rises when the topic's definition changes or records are erased; NULL if no topic has this log;
--            is_compacted    whether housekeeping rewrites its records: it is compacted, or has dead letters;
--            is_standby      false on a primary, and so after a promotion;
--            database_oid    differs in a copy made with CREATE DATABASE, which inherits the epoch.
-- Errors:    none.
-- Tables:    log_epochs, log_epoch_ends, topic_definitions, partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.log_version(
  _log_id bigint, _partition int,
  OUT epoch_began_at timestamptz, OUT revision bigint, OUT is_compacted boolean, OUT is_standby boolean,
  OUT database_oid bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
BEGIN
  SELECT CASE WHEN NOT EXISTS (SELECT FROM log_epoch_ends n
                                WHERE n.log_id = _log_id AND n.partition = _partition AND n.epoch = e.epoch)
              THEN e.began_at END,
         t.revision + coalesce((SELECT p.erasure_count FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition), 0),
         t.cleanup_policy LIKE '%compact' OR t.dead_letters_of IS NOT NULL, pg_is_in_recovery(),
         (SELECT d.oid::bigint FROM pg_database d WHERE d.datname = current_database())
    INTO epoch_began_at, revision, is_compacted, is_standby, database_oid
    FROM (SELECT l.epoch, l.began_at FROM log_epochs l ORDER BY l.epoch DESC LIMIT 1) e
    LEFT JOIN topic_definitions t ON t.log_id = _log_id;
END
$$;

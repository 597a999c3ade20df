-- Segments: the ranges of offsets that retention, compaction and uploads treat as a unit.
--
-- Problem
--   Kafka removes, compacts and uploads whole segment files, and its topic configs refer to them. Here a partition
--   consists of rows of record_batches. Assigning each row to a segment during the append would add an update to every
--   append.
--
-- Design
--   Segment boundaries are recorded after the appends. A closed segment is a row of log_segments, and the active
--   segment is part of the partition's row in cleaner_states. A step calls lock_cleaner_state(), passes the state
--   through the functions that change it, and saves it with store_cleaner_state().
--
--   measure_segments() adds the new rows to the active segment, and calls close_segment() at the size of roll_bytes()
--   or the time of roll_time(). extend_active_segments() handles many partitions at once if their segments do not roll.
--   The age of a closed segment counts from segment_time(), and record_clock_step() lets it age after the clock was set
--   back. chunk_end() limits the rows that one step processes.
--
-- Invariants
--   * A transaction changes a partition's segments only while it has locked the row in partition_states.
--     lock_cleaner_state() and extend_active_segments() skip a partition whose row is locked.
--   * A closed segment covers at least one offset, and the active segment begins where the last closed one ends
--     (close_segment(), log_segments_check).
--   * closed_bytes is the sum of byte_count over the partition's closed segments. close_segment() adds to it, and every
--     function that shrinks or removes a segment subtracts from it.
--   * store_cleaner_state() names each column that it saves. A column that is missing there is never updated.

-- measure_segments: accounts for the rows appended since the last call, and rolls segments.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state();
--            _segment_bytes  roll before a row that would exceed this size;
--            _roll_ms  roll a segment whose first row is older, even without new rows. The topic's segment.bytes and
--              segment.ms override both.
-- Returns:   cleaner  the new state, for store_cleaner_state(); is_complete  all rows have been measured.
-- Errors:    none.
-- Tables:    record_batches (read), log_segments (written).
--
-- Rows become visible in offset order, so any snapshot shows a prefix of the log and appends need not be blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.measure_segments(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _segment_bytes bigint, _roll_ms bigint,
  OUT cleaner pgcursus_internal.cleaner_states, OUT is_complete boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _limit   CONSTANT int := 1000;
  _scanned int := 0;
  _batch   record;
  _roll_at timestamptz := roll_time(_topic, _cleaner.partition, _cleaner.active_base, _cleaner.active_since, _roll_ms);
BEGIN
  cleaner := _cleaner;
  FOR _batch IN
    SELECT b.last_offset, b.byte_count, b.appended_at,
           timestamp_lead(_topic, b.timestamps, b.max_timestamp, b.appended_at) AS lead_ms
      FROM record_batches b
     WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
       AND b.base_offset >= cleaner.measured_offset
     ORDER BY b.base_offset
     LIMIT _limit
  LOOP
    _scanned := _scanned + 1;
    IF cleaner.active_bytes + _batch.byte_count > roll_bytes(_topic, _segment_bytes)
       OR _batch.appended_at >= _roll_at THEN
      cleaner := close_segment(cleaner);
    END IF;
    IF cleaner.active_since IS NULL THEN
      cleaner.active_since := _batch.appended_at;
      cleaner.last_appended_at := _batch.appended_at;
      cleaner.timestamp_lead_ms := 0;
      _roll_at := roll_time(_topic, cleaner.partition, cleaner.active_base, cleaner.active_since, _roll_ms);
    END IF;
    cleaner.active_bytes := cleaner.active_bytes + _batch.byte_count;
    IF cleaner.timestamp_lead_ms > 0 OR _batch.lead_ms > 0 THEN
      cleaner.timestamp_lead_ms := greatest(
        0, _batch.lead_ms,
        cleaner.timestamp_lead_ms - greatest(0, unix_ms(_batch.appended_at) - unix_ms(cleaner.last_appended_at)));
    END IF;
    cleaner.last_appended_at := greatest(cleaner.last_appended_at, _batch.appended_at);
    cleaner.measured_offset := _batch.last_offset + 1;
  END LOOP;
  is_complete := _scanned < _limit;
  -- A segment with an append in the future ends here, so that record_clock_step() can deal with it.
  IF is_complete AND (_roll_at <= clock_timestamp() OR cleaner.last_appended_at > clock_timestamp()) THEN
    cleaner := close_segment(cleaner);
  END IF;
END
$$;

-- lock_cleaner_state: locks and returns a partition's cleaner state, which tracks retention and compaction.
--
-- Arguments: _log_id, _partition.
-- Returns:   cleaner  the state, created if necessary; NULL if the partition is locked or does not exist;
--            earliest  the local log start offset.
-- Errors:    none.
-- Tables:    partition_states (locked), cleaner_states (read, written).
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_cleaner_state(
  _log_id bigint, _partition int, OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  SELECT p.earliest_offset INTO earliest
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition
     FOR NO KEY UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  INSERT INTO cleaner_states (log_id, partition, active_base, measured_offset, removed_offset)
  VALUES (_log_id, _partition, earliest, earliest, 0)
      ON CONFLICT DO NOTHING;
  SELECT u.* INTO cleaner FROM cleaner_states u WHERE u.log_id = _log_id AND u.partition = _partition;
END
$$;

-- extend_active_segments: accounts for the new rows of several partitions, where they fit into the active segment.
--
-- Arguments: _targets  the partitions, which may repeat; _segment_bytes, _roll_ms  as measure_segments().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    partition_states (locked), cleaner_states (read, written), topic_definitions, record_batches (read).
--
-- Most partitions need nothing else from retention. It leaves to measure_segments() the partitions whose segment rolls,
-- and the rows after a partition's first 100. It skips locked partitions. A pass repeats the call for the partitions
-- that a step has not reached, so it does not read the rows of a segment that is too old to be extended.
CREATE OR REPLACE FUNCTION pgcursus_internal.extend_active_segments(
  _targets pgcursus_internal.retention_schedule[], _segment_bytes bigint, _roll_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _locked partition_states[];
BEGIN
  -- A separate statement, so that the next one sees the cleaner states that the previous lock holders have written.
  _locked := ARRAY(
    SELECT l.state
      FROM (SELECT DISTINCT a.log_id, a.partition FROM unnest(_targets) a) w
     CROSS JOIN LATERAL (
           SELECT p AS state
             FROM partition_states p
            WHERE p.log_id = w.log_id AND p.partition = w.partition
              AND (SELECT b.base_offset
                     FROM record_batches b
                    WHERE b.log_id = w.log_id AND b.partition = w.partition
                    ORDER BY b.base_offset DESC
                    LIMIT 1) >= coalesce((SELECT u.measured_offset
                                            FROM cleaner_states u
                                           WHERE u.log_id = w.log_id AND u.partition = w.partition), p.earliest_offset)
              FOR NO KEY UPDATE SKIP LOCKED) l);
  IF _locked = '{}' THEN
    RETURN;
  END IF;

  INSERT INTO cleaner_states (
    log_id, partition, active_base, measured_offset, active_bytes, active_since, last_appended_at, timestamp_lead_ms,
    removed_offset)
  SELECT p.log_id, p.partition, s.base, n.end_offset, s.bytes, s.since, s.last_appended_at,
         greatest(0, n.lead_end_ms - date_part('epoch', s.last_appended_at) * 1000,
                  u.timestamp_lead_ms - date_part('epoch', s.last_appended_at - o.last_appended_at) * 1000),
         0
    FROM unnest(_locked) p
   CROSS JOIN LATERAL (SELECT d AS topic FROM topic_definitions d WHERE d.log_id = p.log_id LIMIT 1) t
    LEFT JOIN LATERAL (SELECT c.* FROM cleaner_states c WHERE c.log_id = p.log_id AND c.partition = p.partition LIMIT 1) u ON true
   CROSS JOIN LATERAL (SELECT CASE WHEN u.active_since IS NOT NULL THEN u.last_appended_at END AS last_appended_at) o
   CROSS JOIN LATERAL (
         SELECT max(r.last_offset) + 1 AS end_offset, sum(r.byte_count) AS bytes,
                (array_agg(r.appended_at))[1] AS first_appended_at, max(r.appended_at) AS last_appended_at,
                max(date_part('epoch', r.appended_at) * 1000 + r.lead_ms) AS lead_end_ms
           FROM (SELECT b.last_offset, b.byte_count, b.appended_at,
                        timestamp_lead(t.topic, b.timestamps, b.max_timestamp, b.appended_at) AS lead_ms
                   FROM record_batches b
                  WHERE b.log_id = p.log_id AND b.partition = p.partition
                    AND b.base_offset >= coalesce(u.measured_offset, p.earliest_offset)
                    AND (roll_time(t.topic, p.partition, u.active_base, u.active_since, _roll_ms) <= now()) IS NOT TRUE
                  ORDER BY b.base_offset
                  LIMIT 100) r) n
   CROSS JOIN LATERAL (
         SELECT coalesce(u.active_base, p.earliest_offset) AS base, coalesce(u.active_bytes, 0) + n.bytes AS bytes,
                coalesce(u.active_since, n.first_appended_at) AS since,
                greatest(o.last_appended_at, n.last_appended_at) AS last_appended_at) s
   WHERE s.bytes <= roll_bytes(t.topic, _segment_bytes)
     AND n.last_appended_at < roll_time(t.topic, p.partition, s.base, s.since, _roll_ms)
      ON CONFLICT (log_id, partition) DO UPDATE
     SET (measured_offset, active_bytes, active_since, last_appended_at, timestamp_lead_ms) =
         (excluded.measured_offset, excluded.active_bytes, excluded.active_since, excluded.last_appended_at,
          excluded.timestamp_lead_ms);
END
$$;

-- close_segment: rolls the measured part of the active segment into a closed segment, unless it is empty.
--
-- Arguments: _cleaner  the partition's cleaner state.
-- Returns:   the state with an empty active segment.
-- Errors:    none.
-- Tables:    log_segments (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.close_segment(_cleaner pgcursus_internal.cleaner_states)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _cleaner.active_since IS NULL THEN
    RETURN _cleaner;
  END IF;
  INSERT INTO log_segments (log_id, partition, base_offset, end_offset, byte_count, last_appended_at, timestamp_lead_ms)
  VALUES (_cleaner.log_id, _cleaner.partition, _cleaner.active_base, _cleaner.measured_offset,
          _cleaner.active_bytes, _cleaner.last_appended_at, _cleaner.timestamp_lead_ms);
  _cleaner.closed_bytes := _cleaner.closed_bytes + _cleaner.active_bytes;
  _cleaner.active_base := _cleaner.measured_offset;
  _cleaner.active_bytes := 0;
  _cleaner.active_since := NULL;
  RETURN _cleaner;
END
$$;

-- store_cleaner_state: saves a partition's cleaner state.
--
-- Arguments: _cleaner  the updated result of lock_cleaner_state().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    cleaner_states (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_cleaner_state(_cleaner pgcursus_internal.cleaner_states)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE cleaner_states u
     SET (active_base, measured_offset, active_bytes, active_since, last_appended_at, closed_bytes,
          removed_offset, indexed_offset, keyed_bytes, latest_bytes, pass_offset, pass_end, deleted_since,
          pass_deleted_since, timestamp_lead_ms, cleaned_offset, last_deleted_at, transfer_at, transfer_broker_id,
          transfer_began_at, transfer_until, transfer_failures, upload_debt, swept_offset, sweep_version) =
         (_cleaner.active_base, _cleaner.measured_offset, _cleaner.active_bytes, _cleaner.active_since,
          _cleaner.last_appended_at, _cleaner.closed_bytes, _cleaner.removed_offset,
          _cleaner.indexed_offset, _cleaner.keyed_bytes, _cleaner.latest_bytes, _cleaner.pass_offset,
          _cleaner.pass_end, _cleaner.deleted_since, _cleaner.pass_deleted_since,
          _cleaner.timestamp_lead_ms, _cleaner.cleaned_offset, _cleaner.last_deleted_at, _cleaner.transfer_at,
          _cleaner.transfer_broker_id, _cleaner.transfer_began_at, _cleaner.transfer_until, _cleaner.transfer_failures,
          _cleaner.upload_debt, _cleaner.swept_offset, _cleaner.sweep_version)
   WHERE u.log_id = _cleaner.log_id AND u.partition = _cleaner.partition
     AND u IS DISTINCT FROM _cleaner;
END
$$;

-- roll_bytes: the size at which the active segment of a partition is closed.
--
-- Arguments: _topic; _segment_bytes  the broker's default, used if the topic does not set segment.bytes.
-- Returns:   the size. In a tiered topic it is at most 64 MiB, because only closed segments are uploaded.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.roll_bytes(_topic pgcursus_internal.topic_definitions, _segment_bytes bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT least(coalesce(_topic.segment_bytes, _segment_bytes), CASE WHEN _topic.is_tiered THEN 67108864 END)
$$;

-- roll_time: when the active segment of a partition is closed because of its age.
--
-- Arguments: _topic, _partition; _active_base, _active_since  the active segment, as in cleaner_states;
--            _roll_ms  the broker's default, used if the topic does not set segment.ms.
-- Returns:   the time; NULL when the active segment is empty.
-- Errors:    none.
-- Tables:    none.
--
-- In a compacted topic max.compaction.lag.ms also limits the age (KIP-354), and in a tiered topic local.retention.ms,
-- down to a minute. A topic that sets retention.ms but not segment.ms rolls after that time, down to 10 s. Otherwise a
-- partition that is never idle would keep its records for the broker's segment time, by default a week.
--
-- The jitter is a hash of the segment's position, so every caller computes the same time.
CREATE OR REPLACE FUNCTION pgcursus_internal.roll_time(
  _topic pgcursus_internal.topic_definitions, _partition int, _active_base bigint, _active_since timestamptz, _roll_ms bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT _active_since + pgcursus_internal.bounded_interval(least(
           coalesce(_topic.segment_ms, _roll_ms)
           - CASE WHEN _topic.segment_jitter_ms > 0
                  THEN abs(hashint8extended(_active_base, pgcursus_internal.partition_lock_key(_topic.log_id, _partition))
                           % least(_topic.segment_jitter_ms, coalesce(_topic.segment_ms, _roll_ms)))
                  ELSE 0 END,
           CASE WHEN _topic.cleanup_policy LIKE '%compact' THEN _topic.max_compaction_lag_ms
                WHEN _topic.is_tiered AND (_topic.configs ->> 'local.retention.ms')::bigint >= 0
                THEN greatest((_topic.configs ->> 'local.retention.ms')::bigint, 60000) END,
           CASE WHEN _topic.cleanup_policy = 'delete' AND _topic.segment_ms IS NULL AND _topic.retention_ms >= 0
                THEN greatest(_topic.retention_ms, 10000) END))
$$;

-- segment_roll_ms: the age at which a segment is closed, unless its topic sets segment.ms.
--
-- Arguments: _settings  the row of housekeeping_settings.
-- Returns:   milliseconds.
-- Errors:    none.
-- Tables:    none.
--
-- A record expires with its segment, so this time is a part of the erasure delay; see deadline_share().
CREATE OR REPLACE FUNCTION pgcursus_internal.segment_roll_ms(_settings pgcursus_internal.housekeeping_settings)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT least(_settings.log_segment_roll_ms,
               floor(_settings.max_erasure_delay_ms * pgcursus_internal.deadline_share('segment'))::bigint)
$$;

-- segment_at: the closed segment that contains an offset.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   its row; NULL when there is none.
-- Errors:    none.
-- Tables:    log_segments (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.segment_at(_log_id bigint, _partition int, _offset bigint)
RETURNS pgcursus_internal.log_segments
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _segment log_segments;
BEGIN
  SELECT s.* INTO _segment
    FROM (SELECT c.*
            FROM log_segments c
           WHERE c.log_id = _log_id AND c.partition = _partition AND c.base_offset <= _offset
           ORDER BY c.base_offset DESC
           LIMIT 1) s
   WHERE s.end_offset > _offset;
  RETURN _segment;
END
$$;

-- segment_time: the time from which the age of a closed segment is counted.
--
-- Arguments: _segment; _now.
-- Returns:   the time of its last append, or its greatest record timestamp if that is later.
-- Errors:    none.
-- Tables:    none.
--
-- Kafka uses the greatest record timestamp alone. The later of the two never removes a record earlier than Kafka
-- does, and also keeps a record with an old timestamp for the whole period. See record_clock_step() for ahead_since.
CREATE OR REPLACE FUNCTION pgcursus_internal.segment_time(_segment pgcursus_internal.log_segments, _now timestamptz)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _segment.last_appended_at > _now THEN coalesce(_segment.ahead_since, _segment.last_appended_at)
              ELSE _segment.last_appended_at END
         + pgcursus_internal.bounded_interval(_segment.timestamp_lead_ms)
$$;

-- record_clock_step: lets the segments of a partition age although their last append is in the future.
--
-- Arguments: _segment  the segment that is too young for retention or compaction to continue. The caller holds
--                      lock_cleaner_state().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    log_segments (written).
--
-- After the clock has stepped back, a segment can lie years in the future and would block all later ones. It is at
-- least as old as the time since that was noticed, so segment_time() counts from then. last_appended_at is kept,
-- because the clock may be wrong now rather than before: when it is corrected, the segment must not look years old.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_clock_step(_segment pgcursus_internal.log_segments)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF has_clock_stepped(_segment, _now) THEN
    UPDATE log_segments s
       SET ahead_since = CASE WHEN s.last_appended_at > _now THEN _now END
     WHERE s.log_id = _segment.log_id AND s.partition = _segment.partition AND has_clock_stepped(s, _now);
  END IF;
END
$$;

-- has_clock_stepped: whether record_clock_step() has to update a segment.
--
-- Arguments: _segment; _now.
-- Returns:   true if the segment's last append is in the future and ahead_since is unset or also in the future, or if
--            the last append is no longer in the future and ahead_since is still set.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_clock_stepped(_segment pgcursus_internal.log_segments, _now timestamptz)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _segment.last_appended_at > _now THEN (_segment.ahead_since <= _now) IS NOT TRUE
              ELSE _segment.ahead_since IS NOT NULL END
$$;

-- cleanable_end: the offset below which a partition's records are final, so that they may be removed or uploaded.
--
-- Arguments: _log_id, _partition.
-- Returns:   the last stable offset, which is at most the high watermark.
-- Errors:    none.
-- Tables:    as first_unstable_offset() and partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.cleanable_end(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN least((SELECT x.first_offset FROM first_unstable_offset(_log_id, _partition) x),
               (SELECT t.committed_limit FROM partition_tail(_log_id, _partition) t));
END
$$;

-- chunk_end: the end of the next chunk of rows that a housekeeping step should process.
--
-- Arguments: _log_id, _partition, _max_records; _from, _to  the range of base offsets, excluding _to.
-- Returns:   the offset after the chunk, which has at least one row and ends at 500 rows, or with the row that reaches
--            _max_records records or 2 MiB; NULL if the range is empty.
-- Errors:    none.
-- Tables:    record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.chunk_end(
  _log_id bigint, _partition int, _from bigint, _to bigint, _max_records int)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (
    SELECT max(c.last_offset) + 1
      FROM (SELECT b.last_offset, b.byte_count, b.record_count,
                   sum(b.byte_count) OVER (ORDER BY b.base_offset) AS bytes,
                   sum(b.record_count) OVER (ORDER BY b.base_offset) AS records
              FROM record_batches b
             WHERE b.log_id = _log_id AND b.partition = _partition
               AND b.base_offset >= _from AND b.base_offset < _to
             ORDER BY b.base_offset
             LIMIT 500) c
     WHERE c.bytes - c.byte_count < 2097152 AND c.records - c.record_count < _max_records);
END
$$;

-- bytes_between: the sum of byte_count over a range of a partition's rows.
--
-- Arguments: _cleaner  the partition's cleaner state; _from, _to  row boundaries; _to is excluded.
-- Returns:   the number of bytes.
-- Errors:    none.
-- Tables:    record_batches (read).
--
-- The positions of the first and last row give the answer, unless compaction or erase() has removed records between them.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_between(_cleaner pgcursus_internal.cleaner_states, _from bigint, _to bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (
    WITH batches AS NOT MATERIALIZED (
      SELECT b.base_offset, b.byte_count, b.end_position
        FROM record_batches b
       WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition AND b.base_offset >= _from AND b.base_offset < _to)
    SELECT coalesce(CASE WHEN (_cleaner.cleaned_offset > _from) IS NOT TRUE
                              AND (SELECT p.erasure_count = 0 FROM partition_states p
                                    WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition)
                         THEN (SELECT b.end_position FROM batches b ORDER BY b.base_offset DESC LIMIT 1)
                              - (SELECT b.end_position - b.byte_count FROM batches b ORDER BY b.base_offset LIMIT 1) END,
                    (SELECT sum(b.byte_count) FROM batches b), 0));
END
$$;

-- timestamp_lead: how many milliseconds the greatest record timestamp of a row is ahead of its append time.
--
-- Arguments: _topic; the others are the columns of record_batches.
-- Returns:   the lead, which is negative for older timestamps; NULL if the records have no timestamps.
-- Errors:    none.
-- Tables:    none.
--
-- For retention, the lead is capped at message.timestamp.after.max.ms. Only Kafka and REST producers are held to that
-- limit, and one wrong timestamp from another client must not block retention.
CREATE OR REPLACE FUNCTION pgcursus_internal.timestamp_lead(
  _topic pgcursus_internal.topic_definitions, _timestamps bigint[], _max_timestamp bigint, _appended_at timestamptz)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _timestamps IS NOT NULL AND _max_timestamp > 0
              THEN least(_max_timestamp - (date_part('epoch', _appended_at) * 1000)::bigint,
                         coalesce((_topic.configs ->> 'message.timestamp.after.max.ms')::bigint,
                                  topic_config_default('message.timestamp.after.max.ms'))) END
$$;

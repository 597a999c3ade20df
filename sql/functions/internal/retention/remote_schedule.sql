-- Tiered storage: when a segment is uploaded, and when it is offloaded.
--
-- Problem
--   A tiered topic uploads its closed segments, and removes them from PostgreSQL once they exceed the local retention
--   limits (KIP-405). Offloading by those limits alone would break work queues, consume() and sink connectors, which
--   cannot read remote storage. Uploading every small segment by itself would make the database larger, because each
--   object needs a row.
--
-- Design
--   next_upload() and next_offload() return a partition's next segment of each kind, and the time at which it is due.
--   An upload waits for copy_lag_end(), and upload_end() extends its range over the following segments that are due. An
--   offload waits for local_expiry(), and for the groups that local_readers() returns.
--
--   Retention calls schedule_transfer(), which stores the earlier of the two times in cleaner_states.transfer_at for
--   retention/remote_transfers.sql. remote_retention_due() tells retention when to visit the partition again. See
--   docs/internals/tiered-storage.md#transfers.
--
-- Invariants
--   * next_upload() returns only a closed segment, and starts at the greater of the uploaded end and the local log
--     start offset.
--   * next_offload() returns only the first local segment, and only if all of it is uploaded. That segment is not due
--     while local_readers() finds a group that needs it.
--   * upload_end() adds no segment that ends beyond cleanable_end().

-- schedule_transfer: sets the time at which a partition of a tiered topic next uploads or offloads a segment.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _is_measured  measure_segments() has reached the log end.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    as the functions it calls.
--
-- An active segment that has exceeded the local limits as a whole is rolled, so that it is uploaded too. The delivered jobs of a
-- segment that is due are copied, so that they do not keep it local.
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_transfer(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _is_measured boolean)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _offload record;
  _due_at  timestamptz;
BEGIN
  IF _is_measured AND (SELECT active_expiry(_cleaner, r.period, r.size_limit) FROM local_retention_rules(_topic) r) < _now THEN
    _cleaner := close_segment(_cleaner);
  END IF;
  _offload := next_offload(_topic, _cleaner);
  IF _offload.is_needed THEN
    PERFORM keep_jobs(q.group_id, _cleaner.log_id, _cleaner.partition, (_offload.segment).end_offset)
       FROM unsettled_queues(_cleaner.log_id, _cleaner.partition, (_offload.segment).end_offset) q;
  END IF;
  PERFORM record_clock_step(_offload.segment);
  _due_at := least(_offload.due_at, (next_upload(_topic, _cleaner)).due_at);
  _cleaner.transfer_at := CASE
    -- A transfer is running or has failed. The second bound applies after the clock was set back.
    WHEN _cleaner.transfer_until > _now THEN least(_cleaner.transfer_at, _now + interval '5 minutes')
    WHEN _due_at <= _now THEN least(_cleaner.transfer_at, _now)  -- it keeps its place among those that wait for a broker
    ELSE _due_at END;
  RETURN _cleaner;
END
$$;

-- remote_retention_due: when retire_objects() or schedule_transfer() next has work in a partition.
--
-- Arguments: _topic, _state, _cleaner  the partition's rows; _period, _size_limit  from retention_rules(); _now.
-- Returns:   as work_at of retention_due().
-- Errors:    none.
-- Tables:    remote_objects, log_segments (read), and as next_upload().
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_retention_due(
  _topic pgcursus_internal.topic_definitions, _state pgcursus_internal.partition_states,
  _cleaner pgcursus_internal.cleaner_states, _period interval, _size_limit bigint, _now timestamptz)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _local_bytes CONSTANT bigint := _cleaner.closed_bytes + _cleaner.active_bytes;
  _due_at      timestamptz;
  _first       log_segments;
BEGIN
  IF greatest(_state.remote_end_offset, _state.earliest_offset) < _cleaner.active_base THEN
    _due_at := (next_upload(_topic, _cleaner)).due_at;
  END IF;
  IF _state.remote_end_offset > _state.earliest_offset THEN
    _first := segment_at(_state.log_id, _state.partition, _state.earliest_offset);
    IF _first.end_offset <= _state.remote_end_offset THEN
      _due_at := least(_due_at, local_expiry(_topic, _first, _local_bytes - _first.byte_count));
    END IF;
  END IF;
  IF NOT _topic.is_tiered OR has_clock_stepped(_first, _now)
     OR (_due_at IS NOT NULL AND coalesce(_cleaner.transfer_at, 'infinity') > greatest(_due_at, clock_timestamp())) THEN
    RETURN timestamptz '-infinity';
  END IF;
  RETURN least(
    (SELECT CASE WHEN _state.offloaded_bytes + _local_bytes - o.byte_count >= _size_limit THEN '-infinity'
                 ELSE o.segment_time + _period END
       FROM remote_objects o
      WHERE o.log_id = _state.log_id AND o.partition = _state.partition AND o.state = 'stored'
        AND o.end_offset > _state.remote_start_offset
      ORDER BY o.end_offset
      LIMIT 1),
    (SELECT active_expiry(_cleaner, r.period, r.size_limit) FROM local_retention_rules(_topic) r));
END
$$;

-- next_upload: where a partition's next upload starts, and when it may.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state.
-- Returns:   base_offset  the first offset that is not uploaded; segment  the closed segment that contains it;
--            due_at       as copy_lag_end(). All are NULL if there is nothing to upload.
-- Errors:    none.
-- Tables:    partition_states, log_segments (read).
--
-- The row of an object and its index entries take almost 1 KiB, so a smaller object makes the database larger.
-- finish_upload() adds the difference to the partition's upload_debt, and larger objects repay it. Beyond a debt of 48 KiB,
-- segments wait until they have enough bytes together.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_upload(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states,
  OUT base_offset bigint, OUT segment pgcursus_internal.log_segments, OUT due_at timestamptz)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _min_bytes CONSTANT bigint := _cleaner.upload_debt + 1024 - 48 * 1024;
  _after     bigint;
BEGIN
  SELECT greatest(p.remote_end_offset, p.earliest_offset) INTO base_offset
    FROM partition_states p, local_retention_rules(_topic)
   WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition
     AND greatest(p.remote_end_offset, p.earliest_offset) < _cleaner.active_base;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  segment := segment_at(_cleaner.log_id, _cleaner.partition, base_offset);
  IF segment.byte_count < _min_bytes OR (_topic.configs ->> 'remote.copy.lag.ms')::bigint <> 0 THEN
    _after := bytes_after(_cleaner, segment);
  END IF;
  due_at := CASE WHEN segment.byte_count + _after - _cleaner.active_bytes < _min_bytes THEN 'infinity'
                 ELSE copy_lag_end(_topic, segment, _after) END;
END
$$;

-- upload_end: where the range ends that becomes one object.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state; _first, _base  from next_upload(), which is due.
-- Returns:   the end of the last segment in the range.
-- Errors:    none.
-- Tables:    log_segments, housekeeping_progress (read), and as cleanable_end() and local_readers().
--
-- The range takes the following segments that are due, up to the size of a tiered topic's segment. Retention then treats
-- them as one, so they must not span more than a tenth of a limit that is still to remove them. For the same
-- reason the range does not span the position of the slowest reader in SQL.
CREATE OR REPLACE FUNCTION pgcursus_internal.upload_end(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _first pgcursus_internal.log_segments,
  _base bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _now        CONSTANT timestamptz := clock_timestamp();
  _end        bigint := _first.end_offset;
  _bytes      bigint := _first.byte_count;
  _after      bigint;
  _bound      bigint;
  _is_expired boolean;
  _max        record;
  _segment    log_segments;
BEGIN
  IF _base > _first.base_offset OR _end = _cleaner.active_base THEN
    RETURN _end;
  END IF;
  _after := bytes_after(_cleaner, _first);
  _bound := least(cleanable_end(_cleaner.log_id, _cleaner.partition),
                  (SELECT min(r.first_offset) FROM local_readers(_cleaner.log_id, _cleaner.partition, _base, _cleaner.active_base) r
                   HAVING min(r.first_offset) >= _end));
  _is_expired := (local_expiry(_topic, _first, _after) <= _now) IS TRUE;
  SELECT least(r.period, l.period) / 10 AS period, least(least(r.size_limit, l.size_limit) / 10, 67108864) AS bytes INTO _max
    FROM housekeeping_progress h
   CROSS JOIN retention_rules(_topic, h.reviewed_limits[1], h.reviewed_limits[2]) r
    LEFT JOIN local_retention_rules(_topic) l ON NOT _is_expired
   WHERE h.task = 'retention';
  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset >= _end
     ORDER BY s.base_offset
     LIMIT 1000
  LOOP
    _bytes := _bytes + _segment.byte_count;
    _after := _after - _segment.byte_count;
    EXIT WHEN _segment.end_offset > _bound OR copy_lag_end(_topic, _segment, _after) > _now
           OR (_bytes <= _max.bytes) IS NOT TRUE OR segment_time(_segment, _now) > segment_time(_first, _now) + _max.period
           OR greatest(_first.last_appended_at, _segment.last_appended_at) > _now  -- see record_clock_step()
           OR (_is_expired AND (local_expiry(_topic, _segment, _after) <= _now) IS NOT TRUE);
    _end := _segment.end_offset;
  END LOOP;
  RETURN _end;
END
$$;

-- next_offload: the segment that a partition offloads next, and when it may.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state.
-- Returns:   segment  the first local one; NULL unless it is uploaded;
--            due_at   when it exceeds the local limits; NULL: not without appends, or is_needed;
--            is_needed  it exceeds them, but a reader in SQL still needs it.
-- Errors:    none.
-- Tables:    partition_states, log_segments (read), and as local_readers().
CREATE OR REPLACE FUNCTION pgcursus_internal.next_offload(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states,
  OUT segment pgcursus_internal.log_segments, OUT due_at timestamptz, OUT is_needed boolean)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
BEGIN
  SELECT s.* INTO segment
    FROM partition_states p, segment_at(p.log_id, p.partition, p.earliest_offset) s
   WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition AND s.end_offset <= p.remote_end_offset;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  due_at := local_expiry(_topic, segment, _cleaner.closed_bytes + _cleaner.active_bytes - segment.byte_count);
  IF due_at <= clock_timestamp()
     AND EXISTS (SELECT FROM local_readers(segment.log_id, segment.partition, segment.base_offset, segment.end_offset)) THEN
    due_at := NULL;
    is_needed := true;
  END IF;
END
$$;

-- local_readers: the groups that still need local records of a partition, because they cannot read remote storage.
--
-- Arguments: _log_id, _partition; _earliest  the local log start offset; _end  consider the records below this offset.
-- Returns:   the work queues, and the groups of consume() and of sink connectors, each with the first offset that it needs.
-- Errors:    none.
-- Tables:    topic_definitions, group_definitions, connector_definitions, lost_offsets (read), and as
--            unsettled_queues(), queue_policy() and committed_offset().
--
-- A declared queue that has not subscribed yet needs every record, unless it is configured to start at the end. A group
-- needs every local record if its own offset is lower, or if it has never had one in the partition. That includes the
-- group of a sink that has not completed a step yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.local_readers(_log_id bigint, _partition int, _earliest bigint, _end bigint)
RETURNS TABLE (name text, first_offset bigint)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT q.name, q.first_offset FROM unsettled_queues(_log_id, _partition, _end) q
   UNION ALL
  SELECT d.name, _earliest
    FROM topic_definitions t, unnest(declared_queues(t.configs)) AS d (name), queue_policy(d.name) s
   WHERE t.log_id = _log_id AND s.from_end IS NOT TRUE
     AND NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = d.name AND g.registered AND t.name = ANY (g.topics))
   UNION ALL
  SELECT r.name, n.next_offset
    FROM topic_definitions t
   CROSS JOIN LATERAL (
      SELECT g.name::text COLLATE "default"
        FROM group_definitions g
       WHERE g.registered AND g.selector <> 'queue' AND g.kept_until = 'infinity' AND t.name = ANY (g.topics)
       UNION
      SELECT 'connect-' || c.name
        FROM connector_definitions c
       WHERE t.name = ANY (sink_topics(c.config))) AS r (name)
    LEFT JOIN group_definitions g ON g.name = r.name AND g.registered
   CROSS JOIN committed_offset(g.group_id, _log_id, _partition) AS c (next_offset)
   CROSS JOIN LATERAL (SELECT greatest(c.next_offset, _earliest)) AS n (next_offset)
   WHERE t.log_id = _log_id AND n.next_offset < _end
     AND (c.next_offset IS NOT NULL
          OR NOT EXISTS (SELECT FROM lost_offsets l WHERE l.log_id = _log_id AND l.partition = _partition AND l.group_name = r.name));
END
$$;

-- local_retention_rules: the limits beyond which a tiered topic's records are kept only in remote storage (KIP-405).
--
-- Arguments: _topic.
-- Returns:   one row, or none unless the topic uploads its segments. The columns are those of retention_rules(), and NULL
--            if there is no local limit. That includes -2, because the topic's own limit then removes the records first.
CREATE OR REPLACE FUNCTION pgcursus_internal.local_retention_rules(_topic pgcursus_internal.topic_definitions)
RETURNS TABLE (period interval, size_limit bigint)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT CASE WHEN c.ms >= 0 THEN pgcursus_internal.bounded_interval(c.ms) END, CASE WHEN c.bytes >= 0 THEN c.bytes END
    FROM (VALUES ((_topic.configs ->> 'local.retention.ms')::bigint, (_topic.configs ->> 'local.retention.bytes')::bigint))
         AS c (ms, bytes)
   WHERE _topic.is_tiered AND (_topic.configs ->> 'remote.log.copy.disable')::boolean IS NOT TRUE
$$;

-- local_expiry (private): when a closed segment exceeds the local limits of its tiered topic.
--
-- Arguments: _topic; _segment; _bytes_after  the size of the partition's later records.
-- Returns:   the time; -infinity if it exceeds the size limit; NULL: not without appends.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.local_expiry(
  _topic pgcursus_internal.topic_definitions, _segment pgcursus_internal.log_segments, _bytes_after bigint)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT CASE WHEN _bytes_after >= r.size_limit THEN '-infinity' ELSE segment_time(_segment, clock_timestamp()) + r.period END
            FROM local_retention_rules(_topic) r);
END
$$;

-- bytes_after (private): the measured size of the records that follow a closed segment.
--
-- Arguments: _cleaner  the partition's cleaner state; _segment.
-- Errors:    none.
-- Tables:    log_segments (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_after(
  _cleaner pgcursus_internal.cleaner_states, _segment pgcursus_internal.log_segments)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN _cleaner.active_bytes + (
    SELECT coalesce(sum(s.byte_count), 0)::bigint
      FROM log_segments s
     WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset >= _segment.end_offset);
END
$$;

-- copy_lag_end (private): when a closed segment may be uploaded (KIP-1241).
--
-- Arguments: as local_expiry().
-- Returns:   the time at which it is old enough, or that of its last record if enough bytes follow it; infinity: not without
--            appends.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.copy_lag_end(
  _topic pgcursus_internal.topic_definitions, _segment pgcursus_internal.log_segments, _bytes_after bigint)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _lag_ms    CONSTANT bigint := coalesce((_topic.configs ->> 'remote.copy.lag.ms')::bigint, 0);
  _lag_bytes CONSTANT bigint := nullif((_topic.configs ->> 'remote.copy.lag.bytes')::bigint, -1);
BEGIN
  RETURN (SELECT CASE WHEN _lag_ms = 0 OR _bytes_after >= coalesce(_lag_bytes, r.size_limit)
                      THEN least(_segment.last_appended_at, now())
                      ELSE coalesce(segment_time(_segment, now()) + CASE _lag_ms WHEN -1 THEN r.period ELSE bounded_interval(_lag_ms) END,
                                    'infinity') END
            FROM local_retention_rules(_topic) r);
END
$$;

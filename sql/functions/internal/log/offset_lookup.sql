-- Finding offsets by time.
--
-- Problem
--   Clients seek to a record timestamp, to the greatest timestamp, or to an append time. Producers choose the
--   timestamps, so those are not ordered by offset and a binary search is impossible. An index on them would slow down
--   every append.
--
-- Design
--   Each row has max_timestamp (max_timestamp_of()) and peak_timestamp, the running maximum within a range of 65,536
--   offsets (next_peak()). offset_at_timestamp() and offset_of_max_timestamp() read the last row of each range, and
--   scan only the ranges that can match. find_offsets() answers Kafka's ListOffsets with them.
--
--   Append times follow the offsets, so offset_appended_at() is a binary search, and append_time_at() is its inverse.
--   For offloaded records, the lookups use the blocks of log/read_remote.sql.
--
-- Invariants
--   * The last row that starts in a range has a peak_timestamp of at least every timestamp in the rows that start
--     there. The exception is the partition's first row, which cut_batch() may have moved, so both searches test that
--     row separately.
--   * A record without a timestamp counts with its append time, both in max_timestamp_of() and in record_time().
--   * In a merged row, appended_at is only the time of the first record. append_time() adds each record's element of
--     append_delays.

-- find_offsets: the bounds of partitions and their offsets for timestamps (Kafka's ListOffsets).
--
-- Arguments: _log_ids, _partitions  one element per lookup;
--            _times  Unix milliseconds: find the first record at or after this time. NULL: no search;
--              9223372036854775807: find the record with the maximum timestamp; -4: the local log start offset (KIP-405);
--              -5: the last uploaded offset (KIP-1005); -6: the first one that is not uploaded (KIP-1023).
-- Returns:   one row per lookup, in order; `ordinal` is its index from 1, and the only value for an unknown partition.
--            found_offset, found_time  NULL if no local record matches; end_offset  the high watermark;
--            leader_epoch  the current leader epoch; offset_epoch  the epoch of found_offset, or else of
--              earliest_offset;
--            is_catching_up  the high watermark is below the end of an earlier epoch, so it may once have been higher;
--            remote_blocks  the block_location() of the blocks that may have a better match, or NULL.
-- Errors:    none.
-- Tables:    partition_states, topic_definitions, log_epoch_ends (read), and as partition_bounds() and the searches.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_offsets(_log_ids bigint[], _partitions int[], _times bigint[])
RETURNS TABLE (
  ordinal int, earliest_offset bigint, end_offset bigint, stable_offset bigint, found_offset bigint, found_time bigint,
  leader_epoch int, offset_epoch int, is_catching_up boolean, remote_blocks bytea[])
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _epoch    CONSTANT int := log_epoch();
  _greatest CONSTANT bigint := 9223372036854775807;
BEGIN
  RETURN QUERY
  SELECT q.ordinal::int, q.earliest_offset, q.end_offset, q.stable_offset, q.found_offset,
         CASE WHEN q.found_offset IS NOT NULL AND q.wanted >= 0 THEN time_of_record(q.log_id, q.partition, q.found_offset) END,
         (_epoch + q.leader_epoch)::int,
         CASE WHEN q.end_offset IS NULL THEN NULL
              WHEN _epoch = 0 THEN q.first_epoch
              ELSE greatest(q.first_epoch, coalesce(
                     (SELECT e.epoch FROM next_epoch_end(q.log_id, q.partition, coalesce(q.found_offset, q.earliest_offset)) e),
                     _epoch)) END,
         (SELECT EXISTS (SELECT FROM log_epoch_ends)) AND EXISTS (SELECT FROM next_epoch_end(q.log_id, q.partition, q.end_offset)),
         CASE WHEN q.wanted >= 0 THEN (
           SELECT array_agg(r.location)
             FROM remote_blocks_at_timestamp(
                    q.log_id, q.partition,
                    CASE WHEN q.wanted = _greatest THEN time_of_record(q.log_id, q.partition, q.found_offset) ELSE q.wanted END,
                    _wants_greatest => q.wanted = _greatest) r) END
    FROM (SELECT b.*,
                 CASE WHEN b.wanted IS NULL OR b.end_offset IS NULL THEN NULL
                      WHEN b.wanted = _greatest THEN offset_of_max_timestamp(b.log_id, b.partition)
                      WHEN b.wanted >= 0 THEN offset_at_timestamp(b.log_id, b.partition, b.wanted)
                      ELSE (SELECT CASE WHEN b.wanted = -4 THEN p.earliest_offset
                                        WHEN NOT t.is_tiered THEN NULL
                                        WHEN b.wanted = -5 THEN p.remote_end_offset - 1
                                        ELSE coalesce(p.remote_end_offset, p.earliest_offset) END
                              FROM partition_states p
                              JOIN topic_definitions t USING (log_id)
                             WHERE p.log_id = b.log_id AND p.partition = b.partition) END AS found_offset
            FROM ROWS FROM (unnest(_log_ids), unnest(_partitions), unnest(_times), partition_bounds(_log_ids, _partitions))
                 WITH ORDINALITY AS b (log_id, partition, wanted, earliest_offset, end_offset, stable_offset, log_epoch,
                                       leader_epoch, first_epoch, ordinal)
          OFFSET 0) q  -- not flattened, which would search once for each use of found_offset
   ORDER BY q.ordinal;
END
$$;

-- offset_at_timestamp: the offset of a partition's first local record with a timestamp at or after the given one.
--
-- Arguments: _log_id, _partition; _unix_ms  may have a fraction, or be infinite.
-- Returns:   the offset; NULL if there is no such record or partition. A record without a timestamp has its append
--            time. Transaction markers are ignored.
-- Errors:    none.
-- Tables:    partition_states, record_batches (read).
--
-- Timestamps are not ordered by offset, so a binary search is impossible. Instead, the last row of each block of 65536
-- offsets stores the block's maximum (peak_timestamp), and one index lookup skips the block. A block without that value
-- is scanned.
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_at_timestamp(_log_id bigint, _partition int, _unix_ms numeric)
RETURNS bigint
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _ms    bigint := ceil(greatest(least(_unix_ms, 9223372036854775807), -9223372036854775807))::bigint;
  _end   bigint := partition_end(_log_id, _partition);
  _from  bigint;
  _next  bigint;
  _peak  bigint;
  _found bigint;
  _first_max bigint;
BEGIN
  SELECT p.earliest_offset INTO _from
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;
  -- cut_batch() may have moved the first row into a block whose peak does not include it.
  SELECT b.max_timestamp INTO _first_max
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _from;
  WHILE _from < _end LOOP
    _next := (_from | 65535) + 1;
    SELECT b.peak_timestamp INTO _peak
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset >= _from AND b.base_offset < _next
     ORDER BY b.base_offset DESC
     LIMIT 1;
    IF NOT FOUND THEN  -- an import or compaction may have left a gap of any length
      _next := (SELECT b.base_offset FROM record_batches b
                 WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _next
                 ORDER BY b.base_offset
                 LIMIT 1);
    -- Stored maxima are rounded down to the millisecond, hence the - 1.
    ELSIF (_peak >= _ms - 1) IS NOT FALSE OR _first_max >= _ms - 1 THEN
      SELECT b.base_offset + coalesce(b.offset_deltas[r.n], b.timestamp_starts[r.n], r.n - 1) INTO _found
        FROM record_batches b
       CROSS JOIN LATERAL (
             SELECT e.n::int
               FROM unnest(coalesce(b.timestamps, ARRAY[NULL::bigint]), b.append_delays)
                    WITH ORDINALITY AS e (unix_ms, delay, n)
              WHERE coalesce(e.unix_ms, extract(epoch FROM append_time(b.appended_at, e.delay)) * 1000) >= _unix_ms
              ORDER BY e.n
              LIMIT 1) r
       WHERE b.log_id = _log_id AND b.partition = _partition
         AND b.base_offset >= _from AND b.base_offset < _next
         AND (b.max_timestamp >= _ms - 1) IS NOT FALSE AND b.kind = batch_kind('data') AND b.record_count > 0
       ORDER BY b.base_offset
       LIMIT 1;
      IF FOUND THEN
        RETURN _found;
      END IF;
    END IF;
    _from := _next;
    _first_max := NULL;
  END LOOP;
  RETURN NULL;
END
$$;

-- offset_at_as: implements offset_at() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_at_as(_ticket text, topic text, partition int, since timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _log_id bigint := (readable_topic(verified_caller(_ticket), 'fetch', offset_at_as.topic,
                                    coalesce(offset_at_as.partition, -1))).log_id;
BEGIN
  IF offset_at_as.since IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'since must not be null';
  END IF;
  RETURN offset_appended_at(_log_id, offset_at_as.partition,
                            (SELECT p.log_start_offset FROM partition_states p
                              WHERE p.log_id = _log_id AND p.partition = offset_at_as.partition),
                            partition_end(_log_id, offset_at_as.partition), offset_at_as.since);
END
$$;

-- offset_appended_at: the first offset appended at or after a time, found by binary search. Used by LIST_OFFSETS.
--
-- Arguments: _log_id, _partition; _earliest, _end  the range of offsets to search; _time  the append time to find.
-- Returns:   the offset; _end when nothing was appended since. In remote storage, it is the start of the record's block.
-- Errors:    none.
-- Tables:    partition_states, record_batches (read), and as remote_offset_appended_at().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_appended_at(
  _log_id bigint, _partition int, _earliest bigint, _end bigint, _time timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _local  CONSTANT bigint := least(_end, greatest(_earliest, (
                               SELECT p.earliest_offset FROM partition_states p
                                WHERE p.log_id = _log_id AND p.partition = _partition)));
  _low    bigint := _local;
  _high   bigint := _end;
  _middle bigint;
  _batch  pg_catalog.record;
BEGIN
  WHILE _low < _high LOOP
    _middle := _low + (_high - _low) / 2;
    SELECT b.base_offset, b.last_offset, b.appended_at, b.append_delays, b.offset_deltas, b.record_count INTO _batch
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset <= _middle
     ORDER BY b.base_offset DESC
     LIMIT 1;
    IF _batch.appended_at >= _time THEN
      _high := greatest(_batch.base_offset, _low);
    ELSIF append_time(_batch.appended_at, _batch.append_delays[_batch.record_count]) >= _time THEN
      _low := (SELECT least(greatest(_batch.base_offset + min(coalesce(r.offset_delta, r.n - 1)), _low), _high)
                 FROM unnest(_batch.append_delays, _batch.offset_deltas) WITH ORDINALITY AS r (delay, offset_delta, n)
                WHERE append_time(_batch.appended_at, r.delay) >= _time);
      EXIT;
    ELSE
      _low := least(greatest(_batch.last_offset, _middle) + 1, _high);
    END IF;
  END LOOP;
  IF _low = _local AND _earliest < _local THEN
    RETURN remote_offset_appended_at(_log_id, _partition, _earliest, _local, _time);
  END IF;
  RETURN _low;
END
$$;

-- append_time_at: the append time of the record at an offset, or of the last record before it.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   the time, which in remote storage is the first one of the record's block; no row if no batch starts at or
--            before the offset.
-- Errors:    none.
-- Tables:    partition_states, record_batches, remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.append_time_at(_log_id bigint, _partition int, _offset bigint)
RETURNS TABLE (appended_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  WITH offloaded AS (
    SELECT (r.block).first_appended_at
      FROM pgcursus_internal.partition_states p, pgcursus_internal.remote_blocks(_log_id, _partition, _offset, p.earliest_offset, 1) r
     WHERE p.log_id = _log_id AND p.partition = _partition AND _offset >= p.remote_start_offset AND _offset < p.earliest_offset)
  SELECT o.first_appended_at FROM offloaded o
   UNION ALL
  SELECT pgcursus_internal.append_time(b.appended_at, b.append_delays[coalesce(width_bucket(b.delta, b.offset_deltas), b.delta + 1)])
    FROM (SELECT r.appended_at, r.append_delays, r.offset_deltas, (least(_offset, r.last_offset) - r.base_offset)::int AS delta
            FROM pgcursus_internal.record_batches r
           WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset <= _offset
           ORDER BY r.base_offset DESC
           LIMIT 1) b
   WHERE NOT EXISTS (SELECT FROM offloaded)
$$;

-- first_unread_time: the append time of the first record at or after an offset.
--
-- Arguments: _offset  at least the log start offset; NULL gives no row, and reads nothing.
-- Returns:   as append_time_at(); no row if there is no such record.
-- Errors:    none.
-- Tables:    partition_states, record_batches, transaction_states (read), and as append_time_at().
--
-- Many consumers never commit past a last transaction marker, so markers and aborted records do not count, unless they
-- are offloaded. The records of an open transaction do. Compaction may have removed the rest of the offset's own batch.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_unread_time(_log_id bigint, _partition int, _offset bigint)
RETURNS TABLE (appended_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT a.appended_at
    FROM (SELECT CASE WHEN _offset IS NULL THEN NULL
                      WHEN _offset < (SELECT p.earliest_offset FROM pgcursus_internal.partition_states p
                                       WHERE p.log_id = _log_id AND p.partition = _partition) THEN _offset
                      ELSE (SELECT b.base_offset + coalesce(b.offset_deltas[r.earlier + 1], r.earlier)
                              FROM pgcursus_internal.record_batches b
                             CROSS JOIN LATERAL (SELECT greatest(_offset - b.base_offset, 0)::int) d (delta)
                             CROSS JOIN LATERAL (  -- the number of the batch's records before the offset
                                SELECT coalesce(width_bucket(d.delta - 1, b.offset_deltas), d.delta)) r (earlier)
                             WHERE b.log_id = _log_id AND b.partition = _partition
                               AND b.base_offset >= (SELECT coalesce(pgcursus_internal.batch_start(_log_id, _partition, _offset), _offset))
                               AND b.kind = pgcursus_internal.batch_kind('data')
                               AND CASE WHEN b.last_offset >= _offset THEN r.earlier < b.record_count END
                               AND (b.transaction_id IS NULL
                                    OR (SELECT x.state <> 'aborted' FROM pgcursus_internal.transaction_states x
                                         WHERE x.transaction_id = b.transaction_id))
                             ORDER BY b.base_offset
                             LIMIT 1) END
          OFFSET 0) u (first_unread)
   CROSS JOIN LATERAL (SELECT t.appended_at FROM pgcursus_internal.append_time_at(_log_id, _partition, u.first_unread) t
                        WHERE u.first_unread IS NOT NULL OFFSET 0) a
$$;

-- max_timestamp_of: the maximum record timestamp of a batch, for record_batches.max_timestamp.
--
-- Arguments: _timestamps  the column of record_batches; _appended_at  used for records without a timestamp.
-- Returns:   Unix milliseconds; at least -1, as in Kafka, so that subtracting the current time cannot overflow.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.max_timestamp_of(_timestamps bigint[], _appended_at timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _appended_ms bigint := floor(extract(epoch FROM _appended_at) * 1000)::bigint;
BEGIN
  IF _timestamps IS NULL THEN
    RETURN _appended_ms;
  END IF;
  RETURN (SELECT greatest(max(coalesce(t, _appended_ms)), -1) FROM unnest(_timestamps) AS t);
END
$$;

-- next_peak: the peak_timestamp that the row after a given row of record_batches starts from.
--
-- Arguments: _base_offset, _last_offset, _peak_timestamp  the columns of the given row.
-- Returns:   the peak; NULL if the next row starts a new block of 65536 offsets. A row without a peak may contain any
--            timestamp, so it yields the maximum bigint.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_peak(_base_offset bigint, _last_offset bigint, _peak_timestamp bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _base_offset >> 16 = (_last_offset + 1) >> 16 THEN coalesce(_peak_timestamp, 9223372036854775807) END
$$;

-- record_time: a record's effective timestamp, as used by searches.
--
-- Arguments: _unix_ms  the producer's timestamp, or NULL; _appended_at.
-- Returns:   Unix milliseconds: the producer's timestamp if there is one, else the append time.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_time(_unix_ms bigint, _appended_at timestamptz)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_unix_ms, floor(extract(epoch FROM _appended_at) * 1000)::bigint)
$$;

-- append_time: the time at which a record was appended.
--
-- Arguments: _appended_at  the batch's appended_at; _delay  the record's element of append_delays, or NULL.
-- Returns:   the time.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_time(_appended_at timestamptz, _delay bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_appended_at + _delay * interval '1 microsecond', _appended_at)
$$;

-- time_of_record (private): the timestamp of the record at an offset, as record_time() defines it.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   Unix milliseconds; NULL when there is no such record.
-- Errors:    none.
-- Tables:    record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.time_of_record(_log_id bigint, _partition int, _offset bigint)
RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT record_time(b.timestamps[b.n], append_time(b.appended_at, b.append_delays[b.n]))
    FROM (SELECT r.timestamps, r.appended_at, r.append_delays,
                 coalesce(array_position(r.offset_deltas, (_offset - r.base_offset)::int),
                          width_bucket((_offset - r.base_offset)::int, r.timestamp_starts),
                          (_offset - r.base_offset)::int + 1) AS n
            FROM record_batches r
           WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset <= _offset
           ORDER BY r.base_offset DESC
           LIMIT 1) b
$$;

-- offset_of_max_timestamp (private): the offset of a partition's first local record with the maximum timestamp (KIP-734).
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; NULL if the partition is empty.
-- Errors:    none.
-- Tables:    partition_states, record_batches (read).
--
-- Searches backwards, so that peak_timestamp rules out most earlier blocks; see offset_at_timestamp().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_of_max_timestamp(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _end      bigint := partition_end(_log_id, _partition);
  _earliest bigint;
  _from     bigint;
  _peak     bigint;
  _time     bigint;
  _offset   bigint;
  _latest   bigint;
  _found    bigint;
  _first_max bigint;
BEGIN
  SELECT p.earliest_offset INTO _earliest
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;
  -- cut_batch() may have moved the first row into a block whose peak does not include it.
  SELECT b.max_timestamp INTO _first_max
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _earliest;
  WHILE _end > _earliest LOOP
    _from := greatest((_end - 1) & ~65535::bigint, _earliest);
    SELECT b.peak_timestamp INTO _peak
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _end
     ORDER BY b.base_offset DESC
     LIMIT 1;
    IF NOT FOUND THEN  -- skip the gap
      _from := (SELECT b.base_offset + 1 FROM record_batches b
                 WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _from
                 ORDER BY b.base_offset DESC
                 LIMIT 1);
    ELSIF (_peak >= _latest) IS NOT FALSE OR (_from = _earliest AND _first_max >= _latest) THEN
      SELECT r.unix_ms, b.base_offset + coalesce(b.offset_deltas[r.n], b.timestamp_starts[r.n], r.n - 1) INTO _time, _offset
        FROM record_batches b
       CROSS JOIN LATERAL (
             SELECT e.n::int, record_time(e.unix_ms, append_time(b.appended_at, e.delay)) AS unix_ms
               FROM unnest(coalesce(b.timestamps, ARRAY[NULL::bigint]), b.append_delays)
                    WITH ORDINALITY AS e (unix_ms, delay, n)
              ORDER BY 2 DESC, 1
              LIMIT 1) r
       WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _end
         AND (b.max_timestamp >= _latest) IS NOT FALSE AND b.kind = batch_kind('data') AND b.record_count > 0
       ORDER BY r.unix_ms DESC, 2
       LIMIT 1;
      IF FOUND AND (_time >= _latest) IS NOT FALSE THEN
        _latest := _time;
        _found := _offset;
      END IF;
    END IF;
    _end := _from;
  END LOOP;
  RETURN _found;
END
$$;

-- The start and end offsets of partitions.
--
-- Problem
--   No row stores the current log end offset, because appends update nothing. The last stored batch usually gives the
--   end, but that batch can be in any of nine storage tables, and retention may have removed it or all batches.
--
-- Design
--   partition_tail() takes the greater of the last row's end and partition_states.end_offset. It searches the newest
--   storage table, and calls last_older_batch() only if that table has no row of the partition. partition_end() is the
--   scalar form.
--
--   That search opens all storage tables, which costs four times as much as the rest of a poll of the partition. A query
--   on many partitions therefore uses partition_tails(), or partition_bounds() if it also needs the last stable offsets.
--   Both search the older tables once for all partitions (last_stored_offsets()).
--
--   A broker's poll reads the ends of partitions and buckets with partition_ends(); see log/unnotified_writes.sql.
--
--   set_log_start() raises the log start offset and the local start offset, retires the remote objects that are no
--   longer needed, and notifies the brokers. See docs/internals/schema.md#accessing-the-log and
--   docs/internals/tiered-storage.md#offsets.
--
-- Invariants
--   * The log end offset and end_position never decrease. A function that removes rows first raises both in
--     partition_states, as set_log_start() does.
--   * Only set_log_start() changes the start offsets, and its caller has locked the row in partition_states.
--   * Records between the two start offsets are in remote storage (the constraint offloaded_records_are_stored).
--   * partition_tails(), partition_bounds() and the view current_log_ends repeat the formula of partition_tail(), and must
--     change with it.

-- partition_tail: the log end offset of a partition, and the values that its next row depends on. partition_end()
-- wraps it for callers that need a scalar. partition_tails() is the form for many partitions.
--
-- Arguments: _log_id, _partition.
-- Returns:   one row, or none when the partition does not exist:
--            earliest_offset  the local log start offset; log_start_offset  that of both tiers;
--            end_offset       the offset of the next record. It never decreases;
--            peak_timestamp   the greatest timestamp so far among the 65536 offsets that contain end_offset
--                             (record_batches.peak_timestamp); NULL when the next row is the first of them;
--            appended_at      the last row's append time, for is_partition_idle(); NULL unless the row is in
--              newest_batches;
--            end_position     the number of bytes appended so far (record_batches.end_position). It never decreases;
--            high_watermark   where consumers stop: end_offset, unless a synchronous standby may lack the last records;
--            committed_limit  the same for read_committed consumers, which also stop at the first open transaction;
--            first_epoch      the leader epoch in which the log began, if that was a truncation; else 0;
--            has_delayed_epoch  as in partition_states.
-- Errors:    none.
-- Tables:    partition_states, newest_batches (read), and as last_older_batch() and replication_limit().
--
-- Storage tables are truncated in any order, so the last row that still exists may be older than rows that are gone.
-- Every function that removes rows first raises partition_states.end_offset past them, and the end is the greater of
-- the two.
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent. OFFSET 0 keeps it from
-- searching the older storage tables once for each use of a column.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_tail(_log_id bigint, _partition int)
RETURNS TABLE (
  earliest_offset bigint, end_offset bigint, peak_timestamp bigint, appended_at timestamptz, end_position bigint,
  high_watermark bigint, committed_limit bigint, first_epoch int, log_start_offset bigint, has_delayed_epoch boolean)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.earliest_offset, e.end_offset, (p.last).peak_timestamp, (p.last).appended_at,
         greatest(p.end_position, (p.last).end_position),
         greatest(p.earliest_offset,
                  least(e.end_offset, CASE WHEN e.has_standbys THEN pgcursus_internal.replication_limit(_log_id, _partition, false) END)),
         greatest(p.earliest_offset,
                  least(e.end_offset, CASE WHEN e.has_standbys THEN pgcursus_internal.replication_limit(_log_id, _partition, true) END)),
         p.first_epoch, p.log_start_offset, p.has_delayed_epoch
    FROM (SELECT s.earliest_offset, s.end_offset, s.end_position, s.first_epoch, s.log_start_offset, s.has_delayed_epoch,
                 coalesce((SELECT ROW(b.last_offset + 1, pgcursus_internal.next_peak(b.base_offset, b.last_offset, b.peak_timestamp),
                                      b.end_position, b.appended_at)::pgcursus_internal.last_batch
                             FROM pgcursus_internal.newest_batches b
                            WHERE b.log_id = _log_id AND b.partition = _partition
                            ORDER BY b.base_offset DESC
                            LIMIT 1),
                          pgcursus_internal.last_older_batch(_log_id, _partition)) AS last
            FROM pgcursus_internal.partition_states s
           WHERE s.log_id = _log_id AND s.partition = _partition
          OFFSET 0) p
   CROSS JOIN LATERAL (
         SELECT greatest(p.end_offset, (p.last).end_offset) AS end_offset,
                current_setting('synchronous_standby_names') <> '' AS has_standbys) e
$$;

-- partition_end: the log end offset of a partition, which is the offset of its next record.
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; NULL when the partition does not exist.
-- Errors:    none.
-- Tables:    as partition_tail().
--
-- SECURITY DEFINER and granted to readers because the public views call it.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_end(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN (SELECT t.end_offset FROM partition_tail(_log_id, _partition) t);
END
$$;

-- partition_tails: the offsets of partition_tail() for several partitions.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays. A subquery as an argument prevents inlining.
-- Returns:   one row per pair, unless the partition does not exist.
-- Errors:    none.
-- Tables:    partition_states, newest_batches (read), and as last_older_batch(), last_stored_offsets() and
--            replication_limit().
--
-- The subquery around last_stored_offsets() runs once, and only if a partition has no row in the newest storage table. For a
-- single partition, last_older_batch() costs a quarter less. There is no SET clause, so that the function can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_tails(_log_ids bigint[], _partitions int[])
RETURNS TABLE (
  log_id bigint, partition int, log_start_offset bigint, earliest_offset bigint, end_offset bigint, high_watermark bigint,
  committed_limit bigint)
LANGUAGE sql STABLE
AS $$
  SELECT w.log_id, w.partition, t.log_start_offset, t.earliest_offset, t.end_offset,
         greatest(t.earliest_offset,
                  least(t.end_offset, CASE WHEN s.has_standbys THEN pgcursus_internal.replication_limit(w.log_id, w.partition, false) END)),
         greatest(t.earliest_offset,
                  least(t.end_offset, CASE WHEN s.has_standbys THEN pgcursus_internal.replication_limit(w.log_id, w.partition, true) END))
    FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS w (log_id, partition, ordinal)
   CROSS JOIN LATERAL (
         SELECT p.log_start_offset, p.earliest_offset,
                greatest(p.end_offset, coalesce(
                  (SELECT b.last_offset + 1 FROM pgcursus_internal.newest_batches b
                    WHERE b.log_id = w.log_id AND b.partition = w.partition
                    ORDER BY b.base_offset DESC
                    LIMIT 1),
                  (SELECT CASE WHEN cardinality(_partitions) > 1
                               THEN pgcursus_internal.last_stored_offsets(_log_ids, _partitions) END)[w.ordinal] + 1,
                  (pgcursus_internal.last_older_batch(w.log_id, w.partition)).end_offset)) AS end_offset
           FROM pgcursus_internal.partition_states p
          WHERE p.log_id = w.log_id AND p.partition = w.partition
         OFFSET 0) t  -- not flattened, so that each partition is an index lookup
   CROSS JOIN (SELECT current_setting('synchronous_standby_names') <> '' AS has_standbys) s
  OFFSET 0  -- if the arguments came from a table of the same join, the search would be repeated for each partition
$$;

-- topic_tails: partition_tails() for one topic.
--
-- Arguments: _log_id, _partition_count  as in topic_definitions; _partition  only this one; NULL: all.
-- Tables:    as partition_tails().
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_tails(_log_id bigint, _partition_count int, _partition int DEFAULT NULL)
RETURNS TABLE (
  log_id bigint, partition int, log_start_offset bigint, earliest_offset bigint, end_offset bigint, high_watermark bigint,
  committed_limit bigint)
LANGUAGE sql STABLE
AS $$
  SELECT t.*
    FROM pgcursus_internal.partition_tails(
           CASE WHEN _partition IS NULL THEN array_fill(_log_id, ARRAY[_partition_count]) ELSE ARRAY[_log_id] END,
           CASE WHEN _partition IS NULL THEN pgcursus_internal.partition_numbers(_partition_count) ELSE ARRAY[_partition] END) t
$$;

-- partition_numbers: the numbers from 0 to _count - 1. Unlike ARRAY(SELECT generate_series()), it has no subquery.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_numbers(_count int)
RETURNS int[]
LANGUAGE sql IMMUTABLE
RETURN array_positions(array_fill(true, ARRAY[_count], '{0}'), true);

-- partition_bounds: the bounds of several partitions, in one snapshot.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one row per pair, in order, with the offsets and the epoch as in fetch_batches(). The offsets are NULL if no
--            topic has the partition. leader_epoch and first_epoch are those of partition_states.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, log_epochs (read), and as last_stored_offsets(),
--            latest_watermark() and first_unstable_offset().
--
-- It repeats partition_tail()'s formula without a function call per partition. Each IN list is computed once. The
-- partitions of a log that has neither a floor nor an open transaction need no search for the last stable offset.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_bounds(_log_ids bigint[], _partitions int[])
RETURNS TABLE (
  earliest_offset bigint, end_offset bigint, stable_offset bigint, log_epoch int, leader_epoch bigint, first_epoch int)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _has_standbys CONSTANT boolean := current_setting('synchronous_standby_names') <> '';
  _last_offsets CONSTANT bigint[] := last_stored_offsets(_log_ids, _partitions);
BEGIN
  RETURN QUERY
  WITH logs AS MATERIALIZED (
    SELECT t.log_id,
           coalesce((SELECT true FROM stable_offset_floors f WHERE f.log_id = t.log_id
                      ORDER BY f.partition DESC, f.stable_offset DESC LIMIT 1),
                    (SELECT true FROM transaction_partitions x WHERE x.log_id = t.log_id AND NOT x.resolved
                      ORDER BY x.partition DESC, x.first_offset DESC LIMIT 1)) AS has_transactions
      FROM topic_definitions t
     WHERE t.log_id = ANY (_log_ids))
  SELECT p.log_start_offset, greatest(p.earliest_offset, least(p.end_offset, p.high_watermark)),
         least(p.first_unstable, greatest(p.earliest_offset, least(p.end_offset, p.high_watermark, p.stable_offset))),
         greatest((SELECT max(e.epoch) FROM log_epochs e), p.first_epoch), p.leader_epoch, p.first_epoch
    FROM unnest(_log_ids, _partitions, _last_offsets) WITH ORDINALITY AS w (log_id, partition, last_offset, ordinal)
    LEFT JOIN LATERAL (
           SELECT s.log_start_offset, s.earliest_offset, s.leader_epoch, s.first_epoch, h.high_watermark, h.stable_offset,
                  greatest(s.end_offset, w.last_offset + 1) AS end_offset,
                  CASE WHEN w.log_id IN (SELECT l.log_id FROM logs l WHERE l.has_transactions)
                       THEN (SELECT u.first_offset FROM first_unstable_offset(w.log_id, w.partition) u) END AS first_unstable
             FROM partition_states s
             LEFT JOIN (SELECT * FROM latest_watermark(w.log_id, w.partition) WHERE _has_standbys) h ON true
            WHERE s.log_id = w.log_id AND s.partition = w.partition
              AND (w.log_id IN (SELECT l.log_id FROM logs l)) IS TRUE  -- a hash lookup, not a join
           OFFSET 0) p ON true  -- not flattened, so that each partition is an index lookup
   ORDER BY w.ordinal;
END
$$;

-- partition_ends: the high watermarks of several partitions, in one snapshot.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one row per pair; end_offset is NULL if no topic has the log. For a key-value bucket it is the last
--            revision plus one.
-- Errors:    none.
-- Tables:    kv_buckets, kv_entries (read), and as partition_bounds().
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_ends(_log_ids bigint[], _partitions int[])
RETURNS TABLE (log_id bigint, partition int, end_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT w.log_id, w.partition,
         coalesce(w.end_offset, (SELECT coalesce((SELECT t.revision FROM kv_tail(b.bucket_id) t), 0) + 1
                                   FROM kv_buckets b
                                  WHERE b.bucket_id = w.log_id))
    FROM ROWS FROM (unnest(_log_ids), unnest(_partitions), partition_bounds(_log_ids, _partitions)) AS w (log_id, partition);
END
$$;

-- kv_tail: returns the revision and time of a bucket's last change, if any.
--
-- Tables:    kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_tail(_bucket_id bigint)
RETURNS TABLE (revision bigint, created_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT e.revision, e.created_at
    FROM pgcursus_internal.kv_entries e
   WHERE e.bucket_id = _bucket_id
   ORDER BY e.revision DESC
   LIMIT 1
$$;

-- set_log_start: raises a partition's start offsets, and retires the objects that it no longer needs. It is the only
-- function that writes those offsets.
--
-- Arguments: _log_id, _partition  whose row in partition_states the caller has locked;
--            _start  the log start offset; NULL: unchanged; _local_start  the local one, at least _start;
--            _retires_all  also retire the objects whose records are still local. The offsets must then be equal.
-- Returns:   nothing.
-- Errors:    check_violation if records between the two offsets have not been uploaded.
-- Tables:    partition_states, remote_objects (written).
--
-- end_offset and end_position are raised too, so that they survive the deletion of the rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_log_start(
  _log_id bigint, _partition int, _start bigint, _local_start bigint, _retires_all boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _state partition_states;
BEGIN
  SELECT p.* INTO STRICT _state FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition;
  _start := coalesce(_start, _state.log_start_offset);
  IF _state.remote_end_offset IS NOT NULL THEN
    WITH retired AS (
      UPDATE remote_objects o SET (state, retired_at, blocks) = ('retired', clock_timestamp(), NULL)
       WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
         AND o.end_offset > _state.log_start_offset
         AND o.end_offset <= CASE WHEN _retires_all THEN _state.remote_end_offset ELSE _start END
      RETURNING o.size, o.byte_count)
    SELECT _state.remote_bytes - coalesce(sum(r.size), 0)::bigint,
           _state.offloaded_bytes - coalesce(sum(r.byte_count), 0)::bigint
           + (SELECT coalesce(sum(o.byte_count), 0)::bigint
                FROM remote_objects o
               WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
                 AND o.end_offset > _state.earliest_offset AND o.end_offset <= _local_start)
      INTO _state.remote_bytes, _state.offloaded_bytes
      FROM retired r;
  END IF;
  UPDATE partition_states p
     SET earliest_offset = _local_start,
         end_offset = greatest(p.end_offset, _local_start),
         end_position = (SELECT t.end_position FROM partition_tail(_log_id, _partition) t),
         remote_start_offset = nullif(_start, _local_start),
         remote_end_offset = CASE WHEN p.remote_end_offset > _start AND NOT _retires_all THEN p.remote_end_offset END,
         remote_bytes = _state.remote_bytes,
         offloaded_bytes = CASE WHEN _start < _local_start THEN _state.offloaded_bytes ELSE 0 END
   WHERE p.log_id = _log_id AND p.partition = _partition;
  PERFORM notify_trimmed(_log_id, _partition, _local_start);
END
$$;

-- notify_trimmed: notifies the brokers to drop a partition's cached records below an offset.
--
-- Arguments: _log_id, _partition; _offset  records below it were removed.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_trimmed(_log_id bigint, _partition int, _offset bigint)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT notify_brokers('control', format('trimmed %s %s %s', _log_id, _partition, _offset))
$$;

-- last_older_batch (private): the last stored row of a partition, searched in every storage table.
--
-- Arguments: _log_id, _partition.
-- Returns:   end_offset, peak_timestamp, end_position  as partition_tail(); NULL without a row. The row need not be the
--            end of the partition: a later one may have been truncated with its table.
-- Errors:    on a standby, as check_storage_snapshot().
-- Tables:    record_batches (read).
--
-- A function rather than a subquery, so that the older tables are locked and scanned only if the newest has no row of
-- the partition.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_older_batch(_log_id bigint, _partition int)
RETURNS pgcursus_internal.last_batch
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _last last_batch;
BEGIN
  IF pg_is_in_recovery() THEN
    PERFORM FROM batch_storage_guard;
  END IF;
  SELECT b.last_offset + 1, next_peak(b.base_offset, b.last_offset, b.peak_timestamp), b.end_position, NULL::timestamptz
    INTO _last
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition
   ORDER BY b.base_offset DESC
   LIMIT 1;
  RETURN _last;
END
$$;

-- last_stored_offsets (private): the last offset of the last stored row of several partitions.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one element per pair, in order; see partition_tail() for how it relates to the end. It is -1 without a row,
--            because a subscript takes linear time in an array with NULLs.
-- Errors:    none.
-- Tables:    newest_batches, record_batches and each storage table (read).
--
-- The older tables are locked only if a partition has no row in the newest. A query on record_batches searches all nine for
-- each such partition. If there are many, the tables without a row of these logs are found first, and skipped. Every search
-- runs backwards, because a log begins with its deleted rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_stored_offsets(_log_ids bigint[], _partitions int[])
RETURNS bigint[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _few     CONSTANT int := 8;  -- searching all tables for so many partitions costs as much as finding the tables to skip
  _offsets CONSTANT bigint[] := ARRAY(
    SELECT CASE WHEN (SELECT true FROM newest_batches b WHERE b.log_id = ANY (_log_ids)
                       ORDER BY b.log_id DESC, b.partition DESC, b.base_offset DESC LIMIT 1)
                THEN (SELECT b.last_offset FROM newest_batches b WHERE b.log_id = w.log_id AND b.partition = w.partition
                       ORDER BY b.base_offset DESC LIMIT 1) END
      FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS w (log_id, partition, ordinal)
     ORDER BY w.ordinal);
  _missing CONSTANT int := cardinality(array_positions(_offsets, NULL));
BEGIN
  IF _missing = 0 THEN
    RETURN _offsets;
  ELSIF _missing <= _few THEN
    RETURN ARRAY(
      SELECT coalesce(w.last_offset, (SELECT b.last_offset FROM record_batches b WHERE b.log_id = w.log_id AND b.partition = w.partition
                                       ORDER BY b.base_offset DESC LIMIT 1), -1)
        FROM unnest(_log_ids, _partitions, _offsets) WITH ORDINALITY AS w (log_id, partition, last_offset, ordinal)
       ORDER BY w.ordinal);
  END IF;
  RETURN ARRAY(
    WITH stored AS NOT MATERIALIZED (
      SELECT 0 AS table_number, * FROM ONLY record_batches
      UNION ALL SELECT 1, * FROM record_batches_1 UNION ALL SELECT 2, * FROM record_batches_2
      UNION ALL SELECT 3, * FROM record_batches_3 UNION ALL SELECT 4, * FROM record_batches_4
      UNION ALL SELECT 5, * FROM record_batches_5 UNION ALL SELECT 6, * FROM record_batches_6
      UNION ALL SELECT 7, * FROM record_batches_7 UNION ALL SELECT 8, * FROM record_batches_8
    ), used AS MATERIALIZED (
      SELECT n.table_number
        FROM generate_series(0, 8) AS n (table_number)
       WHERE (SELECT true FROM stored b WHERE b.table_number = n.table_number AND b.log_id = ANY (_log_ids)
               ORDER BY b.log_id DESC, b.partition DESC, b.base_offset DESC LIMIT 1))
    SELECT coalesce(w.last_offset,
                    CASE WHEN EXISTS (SELECT FROM used)
                         THEN (SELECT b.last_offset FROM stored b
                                WHERE b.table_number = ANY (ARRAY(SELECT u.table_number FROM used u))
                                  AND b.log_id = w.log_id AND b.partition = w.partition
                                ORDER BY b.base_offset DESC LIMIT 1) END, -1)
      FROM unnest(_log_ids, _partitions, _offsets) WITH ORDINALITY AS w (log_id, partition, last_offset, ordinal)
     ORDER BY w.ordinal);
END
$$;

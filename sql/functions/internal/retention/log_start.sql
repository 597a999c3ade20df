-- Advancing the log start offset, and deleting the rows below it.
--
-- Problem
--   Retention, offloading and Kafka's DeleteRecords all remove a prefix of a partition. That prefix can have more rows
--   than a short transaction can delete. DeleteRecords can also name an offset in the middle of a row, and
--   administrators need it on a full disk.
--
-- Design
--   Removal has two steps. advance_log_start() first raises the local log start offset, which hides the records from
--   all readers. Retention later calls remove_retired_batches(), which deletes the rows in chunks, or leaves them to
--   the truncation of their storage table (retention/storage_life_cycle.sql).
--
--   Retention and offloading remove whole segments with remove_segments(). DeleteRecords enters through
--   trim_partitions(). Its trim_local_records() shortens the segment that contains the offset, and cut_batch() rewrites
--   the row. If the disk is too full for that, the partition is trimmed only to the start of that row.
--
-- Invariants
--   * The caller of advance_log_start() holds the lock on the row in partition_states. trim_partitions() waits for
--     these rows in the order of log ID and partition.
--   * trim_partition() never lowers the log start offset, and never raises it beyond the last stable offset.
--   * Before remove_retired_batches() deletes a row or trim_local_records() cuts one, they remove its records from the
--     compaction index and the event index, and call save_producer_states().
--   * remove_retired_batches() empties the partition's last row instead of deleting it, so that a lookup of the log end
--     offset does not scan dead index entries.

-- trim_partitions: calls trim_partition() for several partitions, in lock order.
--
-- Arguments: _log_ids, _partitions, _offsets  parallel arrays of the arguments of trim_partition().
-- Returns:   one row per element; `ordinal` is its index from 1, the rest as trim_partition().
-- Errors:    as trim_partition().
-- Tables:    as trim_partition().
--
-- Requires READ COMMITTED: it may wait for housekeeping, and must then see its changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_partitions(_log_ids bigint[], _partitions int[], _offsets bigint[])
RETURNS TABLE (ordinal int, earliest_offset bigint, is_beyond boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _wanted pg_catalog.record;
BEGIN
  FOR _wanted IN
    SELECT w.*
      FROM unnest(_log_ids, _partitions, _offsets) WITH ORDINALITY AS w (log_id, partition, next_offset, ordinal)
     ORDER BY w.log_id, w.partition, w.ordinal
  LOOP
    ordinal := _wanted.ordinal::int;
    SELECT t.* INTO earliest_offset, is_beyond
      FROM trim_partition(_wanted.log_id, _wanted.partition, _wanted.next_offset) t;
    RETURN NEXT;
  END LOOP;
END
$$;

-- remove_segments: advances the local log start offset past the segments that end at or below an offset.
--
-- Arguments: _cleaner  from lock_cleaner_state(); _earliest  the local log start offset; _end;
--            _offloads  as advance_log_start().
-- Returns:   cleaner  the new state; earliest  the new local log start offset.
-- Errors:    none.
-- Tables:    log_segments (written), and as advance_log_start().
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_segments(
  _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _end bigint, _offloads boolean,
  OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _removed record;
BEGIN
  cleaner := _cleaner;
  WITH removed AS (
    DELETE FROM log_segments s
     WHERE s.log_id = cleaner.log_id AND s.partition = cleaner.partition
       AND s.base_offset >= _earliest AND s.base_offset < _end AND s.end_offset <= _end
    RETURNING s.*)
  SELECT max(r.end_offset) AS end_offset, sum(r.byte_count)::bigint AS byte_count, sum(r.keyed_bytes)::bigint AS keyed_bytes
    INTO _removed
    FROM removed r;
  earliest := coalesce(_removed.end_offset, _earliest);
  IF earliest > _earliest THEN
    cleaner.closed_bytes := cleaner.closed_bytes - _removed.byte_count;
    cleaner.keyed_bytes := cleaner.keyed_bytes - _removed.keyed_bytes;
    cleaner := advance_log_start(cleaner, earliest, _offloads);
  END IF;
END
$$;

-- advance_log_start: advances a partition's local log start offset.
--
-- Arguments: _cleaner  from lock_cleaner_state(), with the segments below _earliest already removed;
--            _earliest  the new offset, which must not be inside a row;
--            _offloads  the records below it remain in remote storage. Otherwise it is the log start offset too.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    job_state_cleanups (written), record_ids, job_outcomes (read), and as set_log_start().
--
-- The rows below _earliest are no longer read and are deleted later.
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_log_start(
  _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _offloads boolean DEFAULT false)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM set_log_start(_cleaner.log_id, _cleaner.partition, CASE WHEN NOT _offloads THEN _earliest END, _earliest);
  INSERT INTO job_state_cleanups AS c (log_id, partition)
  SELECT _cleaner.log_id, _cleaner.partition
   WHERE EXISTS (SELECT FROM record_ids i
                  WHERE i.log_id = _cleaner.log_id AND i.partition = _cleaner.partition AND i.base_offset < _earliest)
      OR EXISTS (SELECT FROM job_outcomes o
                  WHERE o.log_id = _cleaner.log_id AND o.partition = _cleaner.partition AND o.record_offset < _earliest)
      ON CONFLICT (log_id, partition) DO UPDATE SET checked_at = NULL WHERE c.checked_at IS NOT NULL;
  IF _cleaner.indexed_offset < _earliest THEN
    _cleaner.indexed_offset := _earliest;
  END IF;
  _cleaner.cleaned_offset := greatest(_cleaner.cleaned_offset, _earliest);
  IF _cleaner.pass_end <= _earliest THEN
    _cleaner.pass_offset := NULL;
    _cleaner.pass_end := NULL;
  ELSIF _cleaner.pass_offset < _earliest THEN
    _cleaner.pass_offset := _earliest;
  END IF;
  RETURN _cleaner;
END
$$;

-- remove_retired_batches: deletes the next chunk of rows below a partition's log start offset.
--
-- Arguments: _cleaner  from lock_cleaner_state(); _earliest  the log start offset.
-- Returns:   cleaner  the new state; done  the number of rows deleted; records, bytes  the amounts that they held;
--            more  whether rows may remain.
-- Errors:    none.
-- Tables:    record_batches, removable_transactions (written), storage_tables (read), and as save_producer_states(),
--            unindex_latest() and unindex_events().
--
-- While storage tables rotate, their rows are left to maintain_storage_tables(), except in compacted and event-sourced
-- partitions, whose index must be updated for each removed record. A database whose records fit into the newest table, and
-- that has not rotated for a day, deletes row by row, and VACUUM reclaims the space.
--
-- The partition's last row is kept, without records, until another follows. Otherwise every lookup of the log end
-- offset would scan the dead index entries that an old snapshot keeps.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_retired_batches(
  _cleaner pgcursus_internal.cleaner_states, _earliest bigint, OUT cleaner pgcursus_internal.cleaner_states, OUT done bigint,
  OUT records bigint, OUT bytes bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _to              bigint;
  _last            record;
  _bases           bigint[];
  _transaction_ids bigint[];
BEGIN
  cleaner := _cleaner;
  done := 0;
  records := 0;
  bytes := 0;
  IF _cleaner.indexed_offset IS NULL
     AND NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _cleaner.log_id AND t.event_sourcing)
     AND EXISTS (SELECT FROM storage_tables s
                  WHERE s.closed_at IS NOT NULL OR s.opened_at > clock_timestamp() - interval '1 day') THEN
    _to := NULL;
  ELSE
    _to := chunk_end(_cleaner.log_id, _cleaner.partition, _cleaner.removed_offset, _earliest, 100000);
  END IF;
  more := _to IS NOT NULL;
  IF NOT more THEN
    cleaner.removed_offset := greatest(_earliest, cleaner.removed_offset);
    RETURN;
  END IF;
  SELECT b.base_offset, b.record_count, b.byte_count INTO _last
    FROM record_batches b
   WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
   ORDER BY b.base_offset DESC
   LIMIT 1;
  cleaner := unindex_latest(cleaner, cleaner.removed_offset, _to);
  PERFORM unindex_events(cleaner.log_id, cleaner.partition, cleaner.removed_offset, _to);
  SELECT array_agg(b.base_offset), count(*), sum(b.record_count), sum(b.byte_count),
         array_agg(DISTINCT b.transaction_id) FILTER (WHERE b.kind <> batch_kind('data') AND b.transaction_id IS NOT NULL)
    INTO _bases, done, records, bytes, _transaction_ids
    FROM record_batches b
   WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
     AND b.base_offset >= cleaner.removed_offset AND b.base_offset < _to;
  PERFORM save_producer_states(cleaner.log_id, cleaner.partition, _bases);
  INSERT INTO removable_transactions (transaction_id) SELECT unnest(_transaction_ids) ON CONFLICT DO NOTHING;
  DELETE FROM record_batches b
   WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
     AND b.base_offset >= cleaner.removed_offset AND b.base_offset < _to
     AND b.base_offset <> _last.base_offset;
  cleaner.removed_offset := _to;
  IF _last.base_offset < _to THEN
    UPDATE record_batches b
       SET (record_count, byte_count, payloads, keys, timestamps, offset_deltas, sequences,
            producer_ids, producer_epochs, event_types, schema_versions, aggregate_versions,
            event_ids, payload_digests, metadata, headers, append_delays, packed, packed_timestamp,
            packed_skip, timestamp_starts, appended_at) =
           (0, 0, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
            NULL, NULL, NULL, NULL, append_time(b.appended_at, b.append_delays[b.record_count]))
     WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
       AND b.base_offset = _last.base_offset AND b.record_count > 0;
    cleaner.removed_offset := _last.base_offset;
    more := false;
  END IF;
END
$$;

-- trim_partition (private): advances a partition's log start offset on request (Kafka's DeleteRecords).
--
-- Arguments: _log_id, _partition; _offset  the first offset to keep; -1: the log end offset.
-- Returns:   earliest_offset  the new log start offset, which on a full disk may be the start of the row that contains
--              _offset; NULL if the partition does not exist;
--            is_beyond  _offset is beyond the log end offset, and nothing was changed.
-- Errors:    as drop_kept_jobs().
-- Tables:    partition_states (locked), topic_definitions, transaction_partitions (read), and as trim_local_records(),
--            set_log_start() and drop_kept_jobs().
--
-- It never passes the last stable offset, because ending a transaction relies on its records.
--
-- Unlike retention, it also deletes unsettled jobs, because administrators use it to erase data and to free space. It
-- counts them in a warning and in the audit log.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_partition(
  _log_id bigint, _partition int, _offset bigint, OUT earliest_offset bigint, OUT is_beyond boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _local bigint;
  _end   bigint;
  _to    bigint;
  _jobs  jsonb;
BEGIN
  SELECT p.log_start_offset, p.earliest_offset INTO earliest_offset, _local
    FROM partition_states p
    JOIN topic_definitions t USING (log_id)
   WHERE p.log_id = _log_id AND p.partition = _partition
     FOR NO KEY UPDATE OF p;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  _end := partition_end(_log_id, _partition);
  is_beyond := _offset > _end;
  _to := least(CASE WHEN _offset < 0 THEN _end ELSE _offset END,
               (SELECT x.first_offset FROM first_unstable_offset(_log_id, _partition) x));
  _jobs := CASE WHEN NOT is_beyond THEN count_unsettled_jobs(_log_id, _partition, _to) END;
  IF is_beyond OR (_to <= earliest_offset AND _jobs IS NULL) THEN
    RETURN;
  END IF;

  IF _to > _local THEN
    _to := trim_local_records(_log_id, _partition, _local, _to);
  ELSIF _to > earliest_offset THEN
    PERFORM set_log_start(_log_id, _partition, _to, _local);
  END IF;
  PERFORM drop_kept_jobs(_log_id, _partition, _to);
  earliest_offset := greatest(earliest_offset, _to);
  IF _jobs IS NOT NULL THEN
    RAISE WARNING 'deleting the records of partition % of topic "%" before offset % removes unsettled jobs: %',
      _partition, topic_of_log(_log_id), _to, _jobs;
  END IF;
  PERFORM schedule_retention(_log_id, _partition);
  PERFORM audit('delete_records', 'topic', t.name,
                jsonb_strip_nulls(jsonb_build_object('partition', _partition, 'before_offset', _to, 'unsettled_jobs', _jobs)))
     FROM topic_definitions t WHERE t.log_id = _log_id;
END
$$;

-- trim_local_records (private): advances a partition's log start offset to any local offset, even inside a row.
--
-- Arguments: _log_id, _partition  whose row in partition_states the caller has locked;
--            _earliest  the local log start offset; _to  the new log start offset, which is greater.
-- Returns:   _to, or on a full disk the start of the row that contains it.
-- Errors:    disk_full.
-- Tables:    log_segments, record_batches (written), and as advance_log_start() and the functions it calls.
--
-- The keyed bytes of a split segment are prorated, which is accurate enough for scheduling compaction.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_local_records(_log_id bigint, _partition int, _earliest bigint, _to bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _cleaner cleaner_states;
  _segment log_segments;
  _batch   record;
  _bytes   bigint;
BEGIN
  _cleaner := (lock_cleaner_state(_log_id, _partition)).cleaner;
  SELECT b.base_offset, b.last_offset INTO _batch
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _to
   ORDER BY b.base_offset DESC
   LIMIT 1;
  IF _batch.last_offset >= _to THEN
    DECLARE
      _uncut CONSTANT cleaner_states := _cleaner;
    BEGIN
      _cleaner := unindex_latest(_cleaner, _batch.base_offset, _to);
      PERFORM unindex_events(_log_id, _partition, _batch.base_offset, _to);
      PERFORM save_producer_states(_log_id, _partition, ARRAY[_batch.base_offset]);
      PERFORM cut_batch(_log_id, _partition, _batch.base_offset, _to);
    EXCEPTION WHEN disk_full OR internal_error THEN
      -- Cutting rewrites the row. Deleting the rows before it needs no space, and may free some.
      IF _batch.base_offset <= _earliest OR NOT is_full_disk_error(SQLSTATE, SQLERRM) THEN
        RAISE;
      END IF;
      _cleaner := _uncut;
      _to := _batch.base_offset;
    END;
  END IF;

  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition
       AND s.base_offset >= _earliest AND s.base_offset < _to
  LOOP
    _cleaner.closed_bytes := _cleaner.closed_bytes - _segment.byte_count;
    _cleaner.keyed_bytes := _cleaner.keyed_bytes - _segment.keyed_bytes;
    DELETE FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _segment.base_offset;
    IF _segment.end_offset > _to THEN
      _bytes := bytes_between(_cleaner, _to, _segment.end_offset);
      _segment.base_offset := _to;
      _segment.keyed_bytes := (_segment.keyed_bytes::numeric * _bytes / greatest(_segment.byte_count, 1))::bigint;
      _segment.byte_count := _bytes;
      _cleaner.closed_bytes := _cleaner.closed_bytes + _segment.byte_count;
      _cleaner.keyed_bytes := _cleaner.keyed_bytes + _segment.keyed_bytes;
      INSERT INTO log_segments VALUES (_segment.*);
    END IF;
  END LOOP;
  IF _cleaner.measured_offset <= _to THEN
    _cleaner.active_base := _to;
    _cleaner.measured_offset := _to;
    _cleaner.active_bytes := 0;
    _cleaner.active_since := NULL;
  ELSIF _cleaner.active_base < _to THEN
    _cleaner.active_bytes := bytes_between(_cleaner, _to, _cleaner.measured_offset);
    _cleaner.active_base := _to;
  END IF;
  PERFORM store_cleaner_state(advance_log_start(_cleaner, _to));
  RETURN _to;
END
$$;

-- cut_batch (private): removes the leading records of a row and raises its base offset.
--
-- Arguments: _log_id, _partition, _base_offset  the row; _to  the first offset to keep, at most its last offset.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    record_batches, stream_versions (written), and as delete_batches() and add_marker().
--
-- The log start offset must be on a row boundary. If compaction or an erasure has left no record to keep, the row is
-- deleted, and a marker replaces the partition's last row. The caller saves the producer's state with
-- save_producer_states() first.
--
-- A packed row keeps its bytes, and readers skip the removed records.
CREATE OR REPLACE FUNCTION pgcursus_internal.cut_batch(_log_id bigint, _partition int, _base_offset bigint, _to bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _count CONSTANT int := (_to - _base_offset)::int;
  _cut   record;
  _final record;
BEGIN
  UPDATE record_batches b
     SET base_offset = _to,
         record_count = b.record_count - _count,
         packed_skip = coalesce(b.packed_skip, 0) + _count,
         (timestamps, timestamp_starts) = (SELECT s.timestamps, s.starts
                                             FROM skip_timestamps(b.timestamps, b.timestamp_starts, _count) s),
         first_sequence = CASE WHEN b.last_sequence - b.first_sequence = b.record_count - 1
                               THEN b.first_sequence + _count ELSE b.first_sequence END
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset AND b.packed IS NOT NULL;
  IF FOUND THEN
    RETURN;
  END IF;

  SELECT array_agg(r.stays ORDER BY r.n) AS keep, bool_or(r.stays) AS keeps_any,
         coalesce(sum(r.byte_count) FILTER (WHERE NOT r.stays), 0) AS removed_bytes
    INTO _cut
    FROM (SELECT e.n, b.base_offset + coalesce(e.offset_delta, e.n - 1) >= _to AS stays, e.byte_count
            FROM record_batches b
           CROSS JOIN LATERAL unnest(record_sizes(b), b.offset_deltas) WITH ORDINALITY AS e (byte_count, offset_delta, n)
           WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset) r;
  IF _cut.keeps_any IS NOT TRUE THEN
    SELECT b.tableoid AS table_id, b AS batch INTO _final
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset = (SELECT batch_start(_log_id, _partition, 9223372036854775807));
    PERFORM delete_batches(_log_id, _partition, ARRAY[_base_offset]);
    PERFORM add_marker(_final.table_id, _final.batch) WHERE (_final.batch).base_offset = _base_offset;
    RETURN;
  END IF;
  UPDATE stream_versions v
     SET base_offset = _to
   WHERE v.ctid = ANY (ARRAY(
           SELECT (SELECT o.ctid  -- one lookup for each event, whatever the statistics
                     FROM stream_versions o
                    WHERE o.log_id = _log_id AND o.stream_key = short_key(e.key) AND o.version = e.version
                      AND o.partition = _partition AND o.base_offset = _base_offset AND o.record_offset >= _to)
             FROM record_batches b, unnest(b.keys, b.aggregate_versions) AS e (key, version)
            WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset));
  PERFORM keep_records(_log_id, _partition, _base_offset, _cut.keep, _cut.removed_bytes);
  UPDATE record_batches b
     SET base_offset = _to,
         offset_deltas = ARRAY(SELECT d.delta - _count
                                 FROM unnest(b.offset_deltas) WITH ORDINALITY AS d (delta, n)
                                ORDER BY d.n),
         -- append() relies on first_sequence corresponding to base_offset.
         first_sequence = CASE WHEN b.idempotent THEN b.first_sequence + _to - _base_offset ELSE b.first_sequence END
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset;
END
$$;

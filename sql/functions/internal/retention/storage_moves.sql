-- Moving the retained rows out of a storage table, and deleting the removed rows of one that stays.
--
-- Problem
--   A table can have gigabytes of rows. One transaction for all of them would block compaction and log removal for minutes, and be
--   lost in a crash. Readers must find every record exactly once at all times, and should not have to pass deleted rows.
--
-- Design
--   move_batches() works through the partitions in short steps, and stores its progress in storage_tables. move_chunk() deletes
--   rows from one table and inserts them into another. Readers query the parent of all tables, so they notice nothing.
--   merge_batches() joins small rows on the way. delete_removed_batches() deletes removed rows in the same kind of steps.
--
--   may_delete_batches() pauses both while an old snapshot would keep the deleted rows.
--
-- Invariants
--   * Every snapshot sees a record in exactly one table.
--   * A move locks the partition's row in partition_states and the topic's row, and skips a partition if it cannot.
--   * A move ends with the table closed again. Only an assessment decides that no retained row is left.
--   * A table that receives rows is marked as having retained ones, so that a running assessment cannot let it expire.
--   * Rows can be merged at any time, so SQL code must locate a row and read from it in the same snapshot. A broker splits a
--     merged row into its original batches (log_batch_split()), so its cache and the protocols never see one.

-- move_batches: one step of moving the retained rows out of a storage table.
--
-- Arguments: _storage  its row of storage_tables, in state moving; _table_bytes  as maintain_storage_tables().
-- Returns:   the number of rows moved.
-- Errors:    none.
-- Tables:    storage_tables (written), topic_definitions, partition_states (locked), and as storage_table_partitions(),
--            destination_table() and move_chunk().
--
-- Compaction and publishers above READ COMMITTED lock the partition's row in partition_states; such a partition is left for
-- the next attempt. The topic's row is locked too, or a concurrent log removal could miss the moved rows.
--
-- The table is closed again at the end. Only an assessment decides that it has no retained rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_batches(_storage pgcursus_internal.storage_tables, _table_bytes bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _deadline    CONSTANT timestamptz := clock_timestamp() + step_duration();
  _partition   record;
  _earliest    bigint;
  _room        bigint;
  _chunk       record;
  _destination int;
  _moved       bigint := 0::bigint;
BEGIN
  <<partitions>>
  FOR _partition IN SELECT p.* FROM storage_table_partitions(_storage) p LOOP
    _storage.log_id := _partition.log_id;
    _storage.partition := _partition.partition;
    SELECT p.earliest_offset INTO _earliest
      FROM partition_states p
      JOIN topic_definitions t USING (log_id)
     WHERE p.log_id = _storage.log_id AND p.partition = _storage.partition AND _partition.has_retained_rows
       FOR NO KEY UPDATE OF p SKIP LOCKED
       FOR KEY SHARE OF t SKIP LOCKED;
    _storage.next_offset := greatest(_earliest, _partition.first_offset);
    WHILE _earliest IS NOT NULL LOOP
      -- Free pages no longer count after a crash, for example. The move then stops before it has spent the allowance.
      _room := (SELECT CASE WHEN move_fits(s) THEN move_room(s) ELSE 0 END
                  FROM storage_tables s WHERE s.table_number = _storage.table_number);
      _chunk := storage_chunk_end(_storage.table_number, _storage.log_id, _storage.partition, _storage.next_offset, NULL, _room / 4);
      EXIT WHEN _chunk.end_offset IS NULL;
      IF move_size(_chunk.bytes) > _room THEN  -- the destination may grow although it has free pages
        PERFORM end_move(_storage.table_number, _problem => 'housekeeping may borrow no more disk space');
        RETURN _moved;
      END IF;
      _destination := destination_table(_partition.is_permanent, _table_bytes);
      EXIT WHEN _destination IS NULL;
      _moved := _moved + move_chunk(_storage, _chunk.end_offset, _destination, _partition.is_permanent);
      _storage.next_offset := _chunk.end_offset;
      EXIT partitions WHEN clock_timestamp() > _deadline;
    END LOOP;
    _storage.partition := _partition.partition + 1;
    _storage.next_offset := 0;
  END LOOP;

  IF FOUND THEN
    UPDATE storage_tables s
       SET (log_id, partition, next_offset, due_at) = (_storage.log_id, _storage.partition, _storage.next_offset, clock_timestamp())
     WHERE s.table_number = _storage.table_number;
  ELSE
    PERFORM end_move(_storage.table_number);
  END IF;
  RETURN _moved;
END
$$;

-- delete_removed_batches: one step of deleting the removed rows of a storage table that is not worth emptying.
--
-- Arguments: _storage  its row of storage_tables, in step delete.
-- Returns:   done  the number of rows deleted; records, bytes  the amounts that they held.
-- Errors:    none.
-- Tables:    storage_tables (written), and as storage_table_partitions() and remove_record_batches().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_removed_batches(
  _storage pgcursus_internal.storage_tables, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _deadline  CONSTANT timestamptz := clock_timestamp() + step_duration();
  _partition record;
  _chunk     record;
BEGIN
  done := 0;
  records := 0;
  bytes := 0;
  <<partitions>>
  FOR _partition IN SELECT p.* FROM storage_table_partitions(_storage) p LOOP
    _storage.log_id := _partition.log_id;
    _storage.partition := _partition.partition;
    _storage.next_offset := _partition.first_offset;
    WHILE _partition.has_removed_rows LOOP
      _chunk := remove_record_batches(_storage.table_number, _storage.log_id, _storage.partition, _storage.next_offset,
                                      _partition.removed_offset);
      EXIT WHEN _chunk.removed = 0;
      done := done + _chunk.removed;
      records := records + _chunk.records;
      bytes := bytes + _chunk.bytes;
      _storage.next_offset := _chunk.next_offset;
      EXIT partitions WHEN clock_timestamp() > _deadline;
    END LOOP;
    _storage.partition := _partition.partition + 1;
    _storage.next_offset := 0;
  END LOOP;

  IF FOUND THEN
    UPDATE storage_tables s
       SET (log_id, partition, next_offset, due_at) = (_storage.log_id, _storage.partition, _storage.next_offset, clock_timestamp())
     WHERE s.table_number = _storage.table_number;
  ELSE
    UPDATE storage_tables s SET (has_removed_rows, clean_at) = (false, s.step_began_at) WHERE s.table_number = _storage.table_number;
    PERFORM begin_storage_step(_storage.table_number, _storage.state);
  END IF;
END
$$;

-- may_delete_batches: decides whether a move or a row deletion may take its next step, and postpones it if an old snapshot exists.
--
-- Arguments: _storage  its row of storage_tables, in state moving or in step delete.
-- Errors:    none.
-- Tables:    storage_tables (written), and as old_snapshots().
--
-- An old snapshot keeps the deleted rows in the storage table, where readers have to pass them, and it prevents the
-- truncation that a move prepares. The work therefore runs in periods, and begins one only when the snapshots from before
-- the previous one have ended. A period lasts a second, so short transactions do not interrupt it. After a longer pause
-- it lasts as long as the pause did, so the work also ends if long transactions always overlap.
--
-- Values restored from a dump may be in this server's future, and are replaced as in truncate_storage_table().
CREATE OR REPLACE FUNCTION pgcursus_internal.may_delete_batches(_storage pgcursus_internal.storage_tables)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _xid   CONSTANT bigint := pg_current_xact_id()::text::bigint;
  _pause CONSTANT interval := _now - coalesce(_storage.move_until, _now);
BEGIN
  IF _pause < interval '0' OR _storage.state = 'moving' AND is_reserve_released() THEN  -- appends are waiting for it then
    RETURN true;
  END IF;
  _storage.move_xid := least(_storage.move_xid, _xid);
  _storage.move_checked_at := least(_storage.move_checked_at, _now);
  IF EXISTS (SELECT FROM old_snapshots(_storage.move_xid, _storage.move_checked_at)) THEN
    UPDATE storage_tables s
       SET (move_xid, move_checked_at, move_until) = (_storage.move_xid, _storage.move_checked_at, _now - _pause),
           due_at = _now + least(greatest(_pause / 16, interval '1 second'), interval '1 minute')
     WHERE s.table_number = _storage.table_number;
    RETURN false;
  END IF;
  UPDATE storage_tables s
     SET (move_xid, move_checked_at, move_until) = (_xid, _now, _now + greatest(_pause, interval '1 second'))
   WHERE s.table_number = _storage.table_number;
  RETURN true;
END
$$;

-- end_move: ends an attempt to move the retained rows out of a storage table.
--
-- Arguments: _storage  the number of the table; _problem  why the move has failed, or NULL.
-- Returns:   nothing.
-- Errors:    a warning with the problem, which brokers write to their log.
-- Tables:    storage_tables (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.end_move(_storage int, _problem text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _problem IS NOT NULL THEN
    RAISE WARNING 'could not move the retained records out of table "%": %', storage_table(_storage), _problem;
  END IF;
  PERFORM begin_storage_step(_storage, 'closed', 'retain');  -- that step comes first, so no other move begins before the truncation
  UPDATE storage_tables s
     SET (move_ended_at, fingerprint, measure_at) = (clock_timestamp(), NULL, clock_timestamp()),
         move_failures = CASE WHEN _problem IS NOT NULL THEN s.move_failures + 1 ELSE s.move_failures END
   WHERE s.table_number = _storage;
END
$$;

-- max_mergeable_bytes: the largest row that merge_batches() joins with others. In a larger one, the overhead is negligible.
CREATE OR REPLACE FUNCTION pgcursus_internal.max_mergeable_bytes()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 4096;

-- move_chunk (private): moves a range of a partition's rows from one storage table to another.
--
-- Arguments: _storage  the source's row of storage_tables, whose log_id, partition and next_offset are the start of the range.
--              The caller has locked that partition's row in partition_states;
--            _end  the end of the range; _destination  from destination_table(); _is_permanent  as partition_lifetime().
-- Returns:   the number of rows deleted from the source.
-- Errors:    disk_full.
-- Tables:    both storage tables, storage_tables (written), and as merge_batches() and borrow_disk_space().
--
-- Every snapshot sees a record in exactly one of the two tables.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_chunk(
  _storage pgcursus_internal.storage_tables, _end bigint, _destination int, _is_permanent boolean)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _source  CONSTANT regclass := storage_table(_storage.table_number);
  _before  CONSTANT bigint := storage_table_size(_destination);
  _batches record_batches[];
  _bytes   bigint;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  EXECUTE format($sql$
    WITH moved AS (
      DELETE FROM ONLY %s t
       WHERE t.log_id = $1 AND t.partition = $2 AND t.base_offset >= $3 AND t.base_offset < $4
      RETURNING t.base_offset, t::record_batches AS batch, %s AS bytes)
    SELECT array_agg(m.batch ORDER BY m.base_offset), coalesce(sum(m.bytes), 0) FROM moved m
    $sql$, _source, row_size_expression(_source))
    INTO _batches, _bytes
    USING _storage.log_id, _storage.partition, _storage.next_offset, _end;
  EXECUTE format('INSERT INTO %s SELECT m.* FROM merge_batches($1) m', storage_table(_destination)) USING _batches;
  PERFORM borrow_disk_space(greatest(storage_table_size(_destination) - _before, 0));

  -- These sizes hold until the next measurements.
  UPDATE storage_tables s
     SET (row_bytes, needed_bytes) = (greatest(s.row_bytes - _bytes, 0), greatest(s.needed_bytes - _bytes, 0)),
         deleted_bytes = s.deleted_bytes + _bytes
   WHERE s.table_number = _storage.table_number;
  -- An assessment in progress may have passed this partition, and would let the table expire.
  UPDATE storage_tables s
     SET (has_moved_rows, has_retained_rows, fingerprint, needed_since) = (true, true, NULL, clock_timestamp()),
         (row_bytes, needed_bytes) = (s.row_bytes + _bytes, s.needed_bytes + _bytes),
         permanent_bytes = s.permanent_bytes + CASE WHEN _is_permanent THEN _bytes ELSE 0 END,
         byte_count = greatest(s.byte_count, s.row_bytes + _bytes)
   WHERE s.table_number = _destination AND s.state = 'closed';
  IF NOT FOUND THEN
    RAISE EXCEPTION 'cannot move rows to table "%": it is not closed', storage_table(_destination);
  END IF;
  RETURN coalesce(cardinality(_batches), 0);
END
$$;

-- merge_batches (private): merges small adjacent rows that are being moved out of a storage table.
--
-- Arguments: _batches  rows of one partition, in offset order. The caller has locked the partition's row in
--              partition_states.
-- Returns:   the replacement rows: small neighbours merged up to 64 KiB, the others unchanged.
-- Errors:    none.
-- Tables:    topic_definitions, cleaner_states, log_segments (read).
--
-- Per-row overhead dominates the size and read time of small rows. Moved rows are rewritten anyway, so merging them
-- costs no extra WAL.
--
-- A merged row keeps the invariants of record_batches: it lies in one measured segment and one peak_timestamp block,
-- and has at most one idempotent producer, with consecutive sequences. Transactional rows are not merged, nor are those
-- of event-sourced and compacted topics, which access single records, nor packed rows. A row is merged only once, because
-- join_batches() gives all records of a row that row's append time.
CREATE OR REPLACE FUNCTION pgcursus_internal.merge_batches(_batches pgcursus_internal.record_batches[])
RETURNS SETOF pgcursus_internal.record_batches
LANGUAGE plpgsql STABLE STRICT
AS $$
#print_strict_params off
DECLARE
  _small_bytes   CONSTANT int := max_mergeable_bytes();
  _max_bytes     CONSTANT int := 65536;
  _last          record_batches := _batches[1];
  _next          record_batches;
  _run           record_batches[];
  _run_bytes     int := 0;
  _bytes         int;
  _is_mergeable  boolean;
  _was_mergeable boolean := false;
  _measured      bigint;    -- NULL: do not merge in this partition
  _boundaries    bigint[];  -- segment boundaries
BEGIN
  -- Consumers get whole rows, so a row must not span the high watermark.
  SELECT least(u.measured_offset, replication_limit(u.log_id, u.partition, false)),
         u.active_base || ARRAY(SELECT s.base_offset
                                  FROM log_segments s
                                 WHERE s.log_id = u.log_id AND s.partition = u.partition
                                   AND s.base_offset BETWEEN _last.base_offset
                                                         AND (_batches[cardinality(_batches)]).base_offset)
    INTO _measured, _boundaries
    FROM cleaner_states u
    JOIN topic_definitions t USING (log_id)
   WHERE u.log_id = _last.log_id AND u.partition = _last.partition
     AND NOT t.event_sourcing AND t.cleanup_policy NOT LIKE '%compact' AND u.indexed_offset IS NULL;

  FOREACH _next IN ARRAY _batches LOOP
    _bytes := greatest(pg_column_size(_next), _next.byte_count);
    _is_mergeable := _bytes <= _small_bytes AND _next.last_offset < _measured AND _next.record_count > 0
               AND _next.kind = batch_kind('data') AND _next.transaction_id IS NULL AND _next.offset_deltas IS NULL
               AND _next.peak_timestamp IS NOT NULL AND _next.packed IS NULL AND _next.append_delays IS NULL;
    IF _run IS NOT NULL AND (
         _was_mergeable AND _is_mergeable AND _run_bytes + _bytes <= _max_bytes
         AND _next.base_offset = _last.last_offset + 1 AND _next.base_offset <> ALL (_boundaries)
         AND (_next.base_offset >> 16) = (_last.base_offset >> 16)
         -- Brokers tell batches apart by append time, and clients see whether a batch has timestamps.
         AND _next.appended_at > _last.appended_at AND (_next.timestamps IS NULL) = (_last.timestamps IS NULL)
         AND _next.idempotent = _last.idempotent AND _next.compression IS NOT DISTINCT FROM _last.compression
         AND (NOT _next.idempotent OR (_next.producer_id, _next.producer_epoch, _next.first_sequence - 1)
                                      = (_last.producer_id, _last.producer_epoch, _last.last_sequence))) IS NOT TRUE THEN
      RETURN NEXT join_batches(_run);
      _run := NULL;
      _run_bytes := 0;
    END IF;
    _run := array_append(_run, _next);
    _run_bytes := _run_bytes + _bytes;
    _last := _next;
    _was_mergeable := _is_mergeable;
  END LOOP;
  RETURN NEXT join_batches(_run);
END
$$;

-- join_batches (private): concatenates several rows of record_batches into one.
--
-- Arguments: _batches  adjacent rows selected by merge_batches(), in offset order.
-- Returns:   the combined row; a single row is returned unchanged.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.join_batches(_batches pgcursus_internal.record_batches[])
RETURNS pgcursus_internal.record_batches
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _row record_batches := _batches[1];
BEGIN
  IF cardinality(_batches) = 1 THEN
    RETURN _row;
  END IF;
  SELECT max(b.last_offset), sum(b.record_count)::int, sum(b.byte_count)::int, max(b.max_timestamp),
         max(b.peak_timestamp), max(b.end_position)
    INTO _row.last_offset, _row.record_count, _row.byte_count, _row.max_timestamp, _row.peak_timestamp, _row.end_position
    FROM unnest(_batches) b;
  SELECT array_agg(r.payload), array_agg(r.delay),
         CASE WHEN count(r.key) > 0 THEN array_agg(r.key) END,
         CASE WHEN count(r.unix_ms) > 0 THEN array_agg(r.unix_ms) END,
         CASE WHEN count(r.event_type) > 0 THEN array_agg(r.event_type) END,
         CASE WHEN count(r.schema_version) > 0 THEN array_agg(r.schema_version) END,
         CASE WHEN count(r.aggregate_version) > 0 THEN array_agg(r.aggregate_version) END,
         CASE WHEN count(r.event_id) > 0 THEN array_agg(r.event_id) END,
         CASE WHEN count(r.payload_digest) > 0 THEN array_agg(r.payload_digest) END,
         CASE WHEN count(r.metadata) > 0 THEN array_agg(r.metadata) END,
         CASE WHEN count(r.headers) > 0 THEN array_agg(r.headers) END,
         CASE WHEN count(r.producer_id) > 0 THEN array_agg(r.producer_id) END,
         CASE WHEN count(r.producer_epoch) > 0 THEN array_agg(r.producer_epoch) END,
         CASE WHEN count(r.sequence) > 0 THEN array_agg(r.sequence) END
    INTO _row.payloads, _row.append_delays, _row.keys, _row.timestamps, _row.event_types, _row.schema_versions,
         _row.aggregate_versions, _row.event_ids, _row.payload_digests, _row.metadata, _row.headers,
         _row.producer_ids, _row.producer_epochs, _row.sequences
    FROM (SELECT (extract(epoch FROM b.appended_at - _row.appended_at) * 1000000)::bigint AS delay,
                 unnest(b.payloads) AS payload, unnest(b.keys) AS key, unnest(b.timestamps) AS unix_ms,
                 unnest(b.event_types) AS event_type, unnest(b.schema_versions) AS schema_version,
                 unnest(b.aggregate_versions) AS aggregate_version, unnest(b.event_ids) AS event_id,
                 unnest(b.payload_digests) AS payload_digest, unnest(b.metadata) AS metadata, unnest(b.headers) AS headers,
                 unnest(coalesce(b.producer_ids, array_fill(b.producer_id, ARRAY[b.record_count]))) AS producer_id,
                 unnest(coalesce(b.producer_epochs, array_fill(b.producer_epoch, ARRAY[b.record_count]))) AS producer_epoch,
                 unnest(CASE WHEN b.sequences IS NOT NULL THEN b.sequences
                             WHEN b.last_sequence - b.first_sequence = b.record_count - 1
                             THEN ARRAY(SELECT generate_series(b.first_sequence, b.last_sequence))
                             ELSE array_fill(b.first_sequence, ARRAY[b.record_count]) END) AS sequence
            FROM unnest(_batches) b) r;
  -- An idempotent producer stays in the scalar columns, where append() searches for duplicates.
  IF _row.idempotent THEN
    _row.last_sequence := _row.sequences[_row.record_count];
    _row.producer_ids := NULL;
    _row.producer_epochs := NULL;
    _row.sequences := NULL;
  ELSE
    _row.producer_id := NULL;
    _row.producer_epoch := NULL;
    _row.first_sequence := NULL;
    _row.last_sequence := NULL;
  END IF;
  RETURN _row;
END
$$;

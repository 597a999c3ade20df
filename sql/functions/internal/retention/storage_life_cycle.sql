-- The life cycle of the storage tables.
--
-- Problem
--   The obvious way to remove expired records is DELETE. It writes 1.1 times their size in WAL, VACUUM writes 1.3 times more, and
--   the space does not return to the operating system. Dropping a partition of a table that is partitioned by time costs nothing,
--   but one topic with a long retention keeps every partition alive.
--
-- Design
--   Appends go to one of several storage tables, and an empty one takes its place when it is large enough (log/storage_tables.sql).
--   Retention only raises a partition's start offset. A row below that offset is "removed", and any other is "retained". A table
--   without retained rows is truncated. If a few retained rows keep a table alive, they are moved to another one
--   (retention/storage_policy.sql, retention/storage_moves.sql).
--
--   maintain_storage_tables() takes each table through these states, one short step per transaction:
--
--     empty -> newest -> closed -> expired -> released -> empty
--                        closed -> moving -> closed
--
--   assess_storage_table() reads the first and last row of each partition, to see whether any is retained. If something has
--   changed, measure_storage_table() adds up the sizes for the policy. release_storage_table() saves what duplicate detection
--   and transactions still need of an expired table.
--
-- Invariants
--   * A removed row never becomes retained again.
--   * Exactly one table is the newest. An empty table has no rows, and an expired or released one has no retained rows.
--   * Only an assessment lets a table expire, and release_storage_table() then verifies every row.
--   * The row "storage_tables" of housekeeping_progress lets one step run at a time.
--
--   storage_violations() in retention/storage_invariants.sql verifies the second.

-- maintain_storage_tables: a housekeeping step that takes the storage tables through their life cycle.
--
-- Arguments: _table_bytes  the minimum size of the newest table before rotation;
--            _retention_ms  the interval between retention passes; _erasure_ms  max_erasure_delay_ms;
--            the rest as retain_logs().
-- Returns:   done  the number of rows that expired with their table, or were deleted or moved;
--            more  whether to continue at once; records, bytes  the amounts that the expired and deleted rows held.
-- Errors:    disk_full, when releasing the disk reserve has not made enough room.
-- Tables:    housekeeping_progress, storage_tables (read, written), and as the functions it calls.
--
-- The module's header describes the states and steps. The row of housekeeping_progress lets one step run at a time.
--
-- Each rotation also triggers a retention pass, so disk usage stays near the retention limits at any write rate. So does
-- each release, because only retention can remove a row's keys from the compaction index.
-- Each step also enforces max_storage_bytes; see measure_storage().
--
-- A step that fails on a full disk releases the disk reserve and is repeated. A move ends, and has to fit into that space.
CREATE OR REPLACE FUNCTION pgcursus_internal.maintain_storage_tables(
  _table_bytes bigint, _retention_ms bigint, _hours bigint, _bytes bigint, _segment_bytes bigint, _roll_ms bigint,
  _erasure_ms bigint DEFAULT 604800000, OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET lock_timeout = '100ms'
AS $$
#print_strict_params off
DECLARE
  _limit           CONSTANT bigint := (SELECT l.max_storage_bytes FROM broker_limits l);
  _retention_delay CONSTANT interval := 2 * _retention_ms * interval '1 millisecond';
  _erasure_delay   CONSTANT interval := bounded_interval(_erasure_ms);
  _is_urgent       boolean;
  _storage         pgcursus_internal.storage_tables;
  _released        pg_catalog.record;
BEGIN
  done := 0;
  records := 0;
  bytes := 0;
  more := false;
  PERFORM FROM housekeeping_progress p WHERE p.task = 'storage_tables' FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM measure_storage(_limit);
  PERFORM restore_disk_reserve(_is_needed => true) WHERE is_reserve_released();
  _is_urgent := is_space_urgent();
  IF _limit > 0 THEN  -- space returns one table at a time, so eight must fit into the limit
    _table_bytes := least(_table_bytes, greatest(_limit / 8, 1048576));
  END IF;
  BEGIN
    IF rotate_storage_table(CASE WHEN may_rotate(_table_bytes) THEN _table_bytes END) THEN
      -- Appends wait for this transaction, so it truncates only tables that are overdue.
      PERFORM truncate_released_tables(interval '10 seconds');
      more := true;
      RETURN;
    END IF;

    -- A scan ends before rows move again, or it would count them wrongly. New assessments take turns with moves and deletions.
    SELECT s.* INTO _storage
      FROM storage_tables s
     WHERE s.due_at <= clock_timestamp()
        -- Checks are scheduled at most an hour ahead. One that is over a day ahead means that the clock was set back.
        OR (s.due_at > clock_timestamp() + interval '1 day' AND isfinite(s.due_at))
     ORDER BY CASE WHEN s.step = 'retain' THEN 1
                   WHEN s.step IN ('assess', 'measure') OR s.state IN ('expired', 'released') THEN 2
                   ELSE 3 END, s.due_at
     LIMIT 1;
    IF NOT FOUND THEN
      more := begin_move(_table_bytes, _retention_delay, _erasure_delay, _is_urgent);
      -- All tables are then assessed and measured again after the next interval.
      FOR _storage IN
        SELECT s.* FROM storage_tables s WHERE _is_urgent AND NOT more AND s.state IN ('newest', 'closed') AND s.step IS NULL
      LOOP
        PERFORM begin_storage_step(_storage.table_number, _storage.state, CASE WHEN _storage.state = 'newest' THEN 'retain' END);
        UPDATE storage_tables s SET measure_at = clock_timestamp() WHERE s.table_number = _storage.table_number;
      END LOOP;
      RETURN;
    END IF;
    IF _storage.step = 'retain' OR _storage.state = 'expired' AND _storage.page = 0 THEN
      SELECT r.* INTO done, more, records, bytes FROM retain_logs(_hours, _bytes, _segment_bytes, _roll_ms) r;
      IF more THEN
        RETURN;
      END IF;
    END IF;

    IF _storage.state = 'released' THEN
      PERFORM truncate_storage_table(_storage);
      PERFORM truncate_released_tables(interval '0');
    ELSIF _storage.state = 'expired' THEN
      _released := release_storage_table(_storage);
      done := done + _released.done;
      records := records + _released.records;
      bytes := bytes + _released.bytes;
    ELSIF _storage.state = 'moving' OR _storage.step = 'delete' THEN
      IF may_delete_batches(_storage) THEN
        IF _storage.state = 'moving' THEN
          done := move_batches(_storage, _table_bytes);
        ELSE
          SELECT e.done, e.records, e.bytes INTO done, records, bytes FROM delete_removed_batches(_storage) e;
        END IF;
      END IF;
    ELSIF _storage.step = 'measure' THEN
      PERFORM measure_storage_table(_storage);
    ELSE
      PERFORM assess_storage_table(_storage, _erasure_delay);
      -- Under load, a step may always be due. The choice must then not wait for a pause, only for recent assessments.
      IF NOT EXISTS (SELECT FROM storage_tables s WHERE s.step IN ('assess', 'measure') OR s.due_at < now() - interval '1 minute') THEN
        PERFORM begin_move(_table_bytes, _retention_delay, _erasure_delay, _is_urgent);
      END IF;
    END IF;
    more := true;
  EXCEPTION WHEN disk_full OR internal_error THEN
    IF NOT is_full_disk_error(SQLSTATE, SQLERRM) THEN
      RAISE;
    END IF;
    done := 0;
    records := 0;
    bytes := 0;
    PERFORM report_failed_write(SQLSTATE, SQLERRM);
    more := release_disk_reserve();
    IF _storage.state = 'moving' THEN
      PERFORM end_move(_storage.table_number, _problem => SQLERRM);
    ELSIF NOT more THEN
      RAISE;
    END IF;
  END;
END
$$;

-- storage_table_partitions: the next partitions that have rows in a storage table.
--
-- Arguments: _storage  its row of storage_tables. The search starts at its log_id, partition and next_offset.
-- Returns:   up to 100 partitions, in order:
--            first_offset       the base offset of the first row from there on;
--            has_retained_rows  a row reaches the log start offset;
--            has_removed_rows   a row can be deleted;
--            removed_offset, is_permanent  as partition_lifetime(); NULL if the log has been removed;
--            fingerprint        changes when rows are removed from the log or deleted from the table.
-- Errors:    none.
-- Tables:    the storage table (read), and as partition_lifetime().
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table_partitions(_storage pgcursus_internal.storage_tables)
RETURNS TABLE (log_id bigint, partition int, first_offset bigint, has_retained_rows boolean, has_removed_rows boolean,
               removed_offset bigint, is_permanent boolean, fingerprint bigint)
LANGUAGE plpgsql VOLATILE ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  RETURN QUERY EXECUTE format($sql$
    WITH RECURSIVE first_rows AS (
      (SELECT b.log_id, b.partition, b.base_offset, b.last_offset, 1 AS n
         FROM ONLY %1$s b
        WHERE (b.log_id, b.partition, b.base_offset) >= ($1, $2, $3)
        ORDER BY b.log_id, b.partition, b.base_offset
        LIMIT 1)
      UNION ALL
      SELECT r.*, f.n + 1
        FROM first_rows f
       CROSS JOIN LATERAL (
             SELECT b.log_id, b.partition, b.base_offset, b.last_offset
               FROM ONLY %1$s b
              WHERE (b.log_id, b.partition) > (f.log_id, f.partition)
              ORDER BY b.log_id, b.partition, b.base_offset
              LIMIT 1) r
       WHERE f.n < 100)
    SELECT f.log_id, f.partition, f.base_offset, (l.last_offset >= p.earliest_offset) IS TRUE,
           (f.last_offset < p.removed_offset) IS NOT FALSE, p.removed_offset, p.is_permanent,
           hashtextextended(ROW(f.log_id, f.partition, f.base_offset, l.last_offset, p.is_permanent, p.compaction,
                                least(greatest(f.base_offset, p.earliest_offset), l.last_offset + 1))::text, 0)
      FROM first_rows f
     CROSS JOIN LATERAL (
           SELECT b.last_offset
             FROM ONLY %1$s b
            WHERE b.log_id = f.log_id AND b.partition = f.partition
            ORDER BY b.base_offset DESC
            LIMIT 1) l
      LEFT JOIN LATERAL partition_lifetime(f.log_id, f.partition) p ON true
     ORDER BY f.n$sql$, storage_table(_storage.table_number))
    USING _storage.log_id, _storage.partition, _storage.next_offset;
END
$$;

-- next_measurement_at: when a storage table may be measured again. The pause for each page keeps the cost below 1 %.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_measurement_at(_storage int)
RETURNS timestamptz
LANGUAGE sql VOLATILE
AS $$
  SELECT clock_timestamp()
         + least(pg_relation_size(pgcursus_internal.storage_table(_storage)) / 8192 * interval '16 ms', interval '12 hours')
$$;

-- release_storage_table (private): saves the producer and transaction state of an expired storage table, one step per call, and
-- finally releases the table.
--
-- Arguments: _storage  its row of storage_tables, in state expired.
-- Returns:   done  the number of rows scanned; records, bytes  the amounts that they hold.
-- Errors:    a warning if a row is still retained. The table is then closed again.
-- Tables:    storage_tables, producer_states, removable_transactions (written), partition_states (locked), the storage
--            table, and as unindex_events().
--
-- It also removes the index entries of events that remove_retired_batches() has not reached yet. It reads every row,
-- so it scans in page order.
CREATE OR REPLACE FUNCTION pgcursus_internal.release_storage_table(
  _storage pgcursus_internal.storage_tables, OUT done bigint, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _table       regclass := storage_table(_storage.table_number);
  _pages       bigint;
  _end         bigint;
  _batches     producer_batch[];
  _is_retained boolean;
BEGIN
  _storage := resume_page_scan(_storage);
  _pages := pg_relation_size(_table) / current_setting('block_size')::bigint;
  _end := least(_pages, _storage.page + pages_per_step());
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  EXECUTE format($sql$
    SELECT EXISTS (SELECT
                     FROM (SELECT b.log_id, b.partition, max(b.last_offset) AS last_offset
                             FROM ONLY %s b
                            WHERE b.ctid >= $1 AND b.ctid < $2
                            GROUP BY b.log_id, b.partition) p,
                          partition_lifetime(p.log_id, p.partition) l
                    WHERE p.last_offset >= l.earliest_offset)$sql$, _table)
    INTO _is_retained
    USING format('(%s,0)', _storage.page)::tid, format('(%s,0)', _end)::tid;
  IF _is_retained THEN
    RAISE WARNING 'not releasing table "%": it has retained records between pages % and %', _table, _storage.page, _end;
    PERFORM begin_storage_step(_storage.table_number, 'closed');
    done := 0;
    records := 0;
    bytes := 0;
    RETURN;
  END IF;

  EXECUTE format($sql$
    WITH rows AS MATERIALIZED (
      SELECT b.log_id, b.partition, b.producer_id, b.producer_epoch, b.first_sequence, b.last_sequence, b.base_offset,
             b.last_offset, b.idempotent, b.kind, b.transaction_id, b.record_count, b.byte_count,
             b.aggregate_versions IS NOT NULL AS has_events
        FROM ONLY %s b
       WHERE b.ctid >= $1 AND b.ctid < $2
    ), partitions AS MATERIALIZED (
      -- Log removal deletes this row first, and then the rows written here.
      SELECT p.log_id, p.partition
        FROM partition_states p
       WHERE (p.log_id, p.partition) IN (SELECT r.log_id, r.partition FROM rows r WHERE r.idempotent)
         FOR KEY SHARE
    ), transactions AS (
      INSERT INTO removable_transactions (transaction_id)
      SELECT DISTINCT r.transaction_id FROM rows r WHERE r.kind <> batch_kind('data') AND r.transaction_id IS NOT NULL
          ON CONFLICT DO NOTHING
    )
    SELECT count(*), coalesce(sum(r.record_count), 0), coalesce(sum(r.byte_count), 0),
           array_agg(ROW(r.log_id, r.partition, r.producer_id, r.producer_epoch, r.first_sequence, r.last_sequence,
                         r.last_offset)::producer_batch) FILTER (WHERE r.idempotent AND p.log_id IS NOT NULL),
           (SELECT count(unindex_events(e.log_id, e.partition, e.first_offset, e.last_offset + 1)::text)
              FROM (SELECT v.log_id, v.partition, min(v.base_offset) AS first_offset, max(v.last_offset) AS last_offset
                      FROM rows v
                     WHERE v.has_events
                     GROUP BY v.log_id, v.partition) e)
      FROM rows r
      LEFT JOIN partitions p USING (log_id, partition)$sql$, _table)
    INTO done, records, bytes, _batches
    USING format('(%s,0)', _storage.page)::tid, format('(%s,0)', _end)::tid;
  PERFORM store_producer_states(_batches);
  _storage.page := _end;
  IF _end = _pages THEN
    _storage.state := 'released';
  END IF;
  PERFORM update_storage_table(_storage);
END
$$;

-- resume_page_scan (private): finds the page at which the scan of a storage table continues.
--
-- Arguments: _storage  its row of storage_tables.
-- Returns:   that row, with a page that is valid until the transaction ends.
-- Errors:    none.
-- Tables:    the storage table (locked).
--
-- A restore from a dump, VACUUM FULL and CLUSTER put the rows on other pages of a new file. The scan then starts again.
-- It also does on another server or after a restart, because new clusters give a restored table the same file number.
CREATE OR REPLACE FUNCTION pgcursus_internal.resume_page_scan(_storage pgcursus_internal.storage_tables)
RETURNS pgcursus_internal.storage_tables
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _table CONSTANT regclass := storage_table(_storage.table_number);
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  EXECUTE format('LOCK TABLE ONLY %s IN ACCESS SHARE MODE', _table);
  IF _storage.page_filenode IS DISTINCT FROM pg_relation_filenode(_table)
     OR _storage.page_server_started_at IS DISTINCT FROM pg_postmaster_start_time() THEN
    _storage.page_filenode := pg_relation_filenode(_table);
    _storage.page_server_started_at := pg_postmaster_start_time();
    _storage.page := 0;
  END IF;
  RETURN _storage;
END
$$;

-- pages_per_step (private): how much of a storage table one step of a scan reads, in about step_duration().
CREATE OR REPLACE FUNCTION pgcursus_internal.pages_per_step()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 256;

-- partition_lifetime (private): which rows of a partition are retained, and for how long.
--
-- Arguments: _log_id, _partition.
-- Returns:   one row, or none if the log has been removed:
--            earliest_offset  the local log start offset;
--            removed_offset   rows below it are left to the storage tables. Retention has yet to see the rest of the rows below
--                             earliest_offset, and may have to update an index for them;
--            is_permanent     only an administrator removes records;
--            is_worth_merging merge_batches() applies, and the records are kept for more than a week;
--            compaction       changes whenever compaction, sweep_dead_letters() or erase() removes records.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, cleaner_states, housekeeping_settings (read).
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_lifetime(_log_id bigint, _partition int)
RETURNS TABLE (earliest_offset bigint, removed_offset bigint, is_permanent boolean, is_worth_merging boolean, compaction bigint[])
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.earliest_offset, least(p.earliest_offset, u.removed_offset),
         k.is_limited_by_time_only AND r.period = pgcursus_internal.bounded_interval(NULL),
         k.is_limited_by_time_only AND NOT t.event_sourcing AND r.period > interval '7 days',
         CASE WHEN u.indexed_offset IS NOT NULL OR u.swept_offset IS NOT NULL THEN ARRAY[u.cleaned_offset, u.closed_bytes] END
           || CASE WHEN p.erasure_count > 0 THEN ARRAY[p.erasure_count] END
    FROM pgcursus_internal.topic_definitions t
    JOIN pgcursus_internal.partition_states p ON p.log_id = _log_id AND p.partition = _partition
   CROSS JOIN pgcursus_internal.housekeeping_settings s
    LEFT JOIN pgcursus_internal.cleaner_states u ON u.log_id = _log_id AND u.partition = _partition
    LEFT JOIN LATERAL pgcursus_internal.retention_rules(t, s.log_retention_hours, s.log_retention_bytes) r ON true
   CROSS JOIN LATERAL (SELECT t.cleanup_policy = 'delete' AND NOT t.is_tiered AND r.size_limit IS NULL) AS k (is_limited_by_time_only)
   WHERE t.log_id = _log_id
  OFFSET 0  -- one lookup for each partition, whatever the statistics
$$;

-- measure_storage_table (private): one step of adding up the space of a storage table's rows.
--
-- Arguments: _storage  its row of storage_tables, in step measure.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written), the storage table (read), and as partition_lifetime().
--
-- It reads the whole heap, but no TOAST values. A sample would miss a few large rows among many small ones. The next measurement waits in
-- proportion to the pages, unless space is urgently needed.
--
-- Small rows count with their size after merge_batches(). Once rows have been moved, they count as they are, so a wrong
-- guess causes one move at most.
CREATE OR REPLACE FUNCTION pgcursus_internal.measure_storage_table(_storage pgcursus_internal.storage_tables)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _record_bytes  CONSTANT bigint := 24::bigint;       -- what a record takes in a merged row, besides its size
  _minimum_bytes CONSTANT int := 131072;              -- the files of a table with one row
  _min_fill      CONSTANT numeric := 2.0 / 3;         -- of files from which nothing was deleted
  _kind_share    CONSTANT numeric := 2.0 / 3;         -- a table with so many rows of one kind is a destination for that kind
  _table      CONSTANT regclass := storage_table(_storage.table_number);
  _pages      bigint;
  _end        bigint;
  _file_bytes bigint;
BEGIN
  _storage := resume_page_scan(_storage);
  _pages := pg_relation_size(_table) / current_setting('block_size')::bigint;
  _end := least(_pages, _storage.page + pages_per_step());
  IF _storage.page = 0 THEN
    _storage.row_bytes := 0;
    _storage.needed_bytes := 0;
    _storage.permanent_bytes := 0;
  END IF;
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  EXECUTE format($sql$
    WITH rows AS MATERIALIZED (
      SELECT t.log_id, t.partition, t.last_offset, %s AS bytes,
             CASE WHEN NOT $3 AND t.byte_count <= max_mergeable_bytes() AND t.transaction_id IS NULL AND t.packed IS NULL
                  THEN t.byte_count + $7 * t.record_count END AS merged_bytes
        FROM ONLY %s t
       WHERE t.ctid >= $1 AND t.ctid < $2
    ), partitions AS (
      SELECT r.log_id, r.partition, array_agg(r.last_offset) AS last_offsets, array_agg(r.bytes) AS bytes,
             array_agg(r.merged_bytes) AS merged_bytes
        FROM rows r
       GROUP BY r.log_id, r.partition
    )
    SELECT $4 + coalesce(sum(s.row_bytes), 0)::bigint, $5 + coalesce(sum(s.needed_bytes), 0)::bigint,
           $6 + coalesce(sum(s.needed_bytes) FILTER (WHERE l.is_permanent), 0)::bigint
      FROM partitions p
      LEFT JOIN LATERAL partition_lifetime(p.log_id, p.partition) l ON true
     CROSS JOIN LATERAL (
           SELECT sum(r.bytes) AS row_bytes,
                  sum(least(r.bytes, CASE WHEN l.is_worth_merging THEN r.merged_bytes END))
                    FILTER (WHERE r.last_offset >= l.earliest_offset) AS needed_bytes
             FROM unnest(p.last_offsets, p.bytes, p.merged_bytes) AS r (last_offset, bytes, merged_bytes)) s
    $sql$, row_size_expression(_table), _table)
    INTO _storage.row_bytes, _storage.needed_bytes, _storage.permanent_bytes
    USING format('(%s,0)', _storage.page)::tid, format('(%s,0)', _end)::tid, _storage.has_moved_rows,
          _storage.row_bytes, _storage.needed_bytes, _storage.permanent_bytes, _record_bytes;
  _storage.page := _end;
  IF _end < _pages THEN
    PERFORM update_storage_table(_storage);
    RETURN;
  END IF;

  -- Partly filled pages can take a quarter of a file, and a move would not gain that space. More than that was left by
  -- deletions that deleted_bytes does not count, such as those of compaction. Indexes are left out of this test, because
  -- their fill cannot be predicted, and a table that fails it without deletions would move for ever.
  _file_bytes := storage_table_size(_storage.table_number);
  _storage.byte_count := greatest(_storage.row_bytes, least(_storage.row_bytes + _storage.deleted_bytes, _file_bytes));
  IF _storage.byte_count < (pg_table_size(_table) - _minimum_bytes) * _min_fill THEN
    _storage.byte_count := _file_bytes;
  END IF;
  _storage.is_measured := true;
  IF _storage.state = 'newest' THEN
    _storage.measure_at := 'infinity';
  ELSE
    _storage.measure_at := next_measurement_at(_storage.table_number);
    _storage.lifetime := CASE WHEN _storage.permanent_bytes > _storage.byte_count * _kind_share THEN 'permanent'
                              WHEN _storage.has_moved_rows AND _storage.needed_bytes > _storage.byte_count * _kind_share THEN 'expiring' END;
  END IF;
  _storage.step := NULL;
  _storage.page := 0;
  _storage.due_at := clock_timestamp();
  PERFORM update_storage_table(_storage);
END
$$;

-- assess_storage_table (private): one step of checking the first and last row of each partition in a newest or closed storage table.
--
-- Arguments: _storage  its row of storage_tables; _erasure_delay  max_erasure_delay_ms.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written), and as storage_table_partitions().
--
-- A closed table without retained rows has then expired. Otherwise the table is measured if its rows have changed, or its
-- removed rows are deleted if their deadline is near; see deadline_share().
CREATE OR REPLACE FUNCTION pgcursus_internal.assess_storage_table(_storage pgcursus_internal.storage_tables, _erasure_delay interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _pace      CONSTANT int := 16;  -- a pause is this fraction of the table's age, and this multiple of the assessment's duration
  _unchanged_factor CONSTANT int := 4;  -- lengthens the second of these if the assessment has found no change
  _max_pause CONSTANT interval := interval '10 minutes';  -- for which an operator waits who has shortened a retention time
  _now       CONSTANT timestamptz := clock_timestamp();
  _deadline  CONSTANT timestamptz := _now + step_duration();
  _partition record;
  _pause     interval;
  _rest      interval;  -- the shortest pause
BEGIN
  IF _storage.step IS DISTINCT FROM 'assess' THEN
    _storage.step := 'assess';
    _storage.step_began_at := _now;
    _storage.log_id := 0;
    _storage.partition := 0;
    _storage.next_offset := 0;
    _storage.has_retained_rows := false;
    _storage.has_removed_rows := false;
    _storage.partial_fingerprint := 0;
  END IF;
  LOOP
    FOR _partition IN SELECT p.* FROM storage_table_partitions(_storage) p LOOP
      _storage.has_retained_rows := _storage.has_retained_rows OR _partition.has_retained_rows;
      _storage.has_removed_rows := _storage.has_removed_rows OR _partition.has_removed_rows;
      _storage.partial_fingerprint := _storage.partial_fingerprint # _partition.fingerprint;
      _storage.log_id := _partition.log_id;
      _storage.partition := _partition.partition + 1;
    END LOOP;
    EXIT WHEN NOT FOUND;
    IF clock_timestamp() > _deadline THEN
      PERFORM update_storage_table(_storage);
      RETURN;
    END IF;
  END LOOP;

  -- Times in the future mean that the clock was set back.
  _storage.needed_since := least(_storage.needed_since, _now);
  _storage.clean_at := CASE WHEN _storage.has_removed_rows THEN least(_storage.clean_at, _now) ELSE _storage.step_began_at END;
  IF _storage.measure_at > _now + interval '1 day' AND _storage.state = 'closed' THEN
    _storage.measure_at := _now;
  END IF;
  IF _storage.fingerprint <> _storage.partial_fingerprint THEN
    _storage.needed_since := _now;
  END IF;
  _rest := (_now - _storage.step_began_at) * _pace;
  IF _storage.fingerprint IS DISTINCT FROM _storage.partial_fingerprint THEN
    _storage.is_measured := false;
  ELSE
    _rest := _rest * _unchanged_factor;
  END IF;
  _storage.fingerprint := _storage.partial_fingerprint;
  _storage.step := NULL;
  -- With many partitions the pause is longer, or assessments would leave no time for the other steps.
  _pause := greatest(least((_now - _storage.closed_at) / _pace, _erasure_delay * deadline_share('assessment'), _max_pause), _rest);
  _storage.due_at := _now + least(greatest(_pause, interval '1 second'), interval '1 hour');
  PERFORM update_storage_table(_storage);
  PERFORM end_vacuum_request(_storage.table_number) WHERE NOT needs_vacuum(_storage);

  IF _storage.state = 'closed' AND NOT _storage.has_retained_rows THEN
    PERFORM begin_storage_step(_storage.table_number, 'expired');
  ELSIF NOT _storage.is_measured AND _storage.measure_at <= _now THEN
    PERFORM begin_storage_step(_storage.table_number, _storage.state, 'measure');
  ELSIF _storage.has_removed_rows AND _storage.clean_at < _now - _erasure_delay * deadline_share('delete') THEN
    -- begin_move() is about to empty such a table, unless it is too large, that has failed before, or another table is taking long.
    IF _storage.state = 'closed' AND is_sparse(_storage) AND _storage.move_ended_at IS NULL AND move_fits(_storage)
       AND NOT EXISTS (SELECT FROM storage_tables s WHERE s.state IN ('moving', 'expired', 'released')
                                                  AND s.step_began_at < _now - _erasure_delay * deadline_share('stalled_move')) THEN
      RETURN;
    END IF;
    PERFORM begin_storage_step(_storage.table_number, _storage.state, 'delete');
  END IF;
END
$$;

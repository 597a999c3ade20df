-- The storage tables: their rotation, and access to a single one.
--
-- Problem
--   The records are spread over nine tables, so that each can be truncated on its own (retention/storage_life_cycle.sql). An append
--   cannot afford to look up the right table, to use dynamic SQL, or to search all nine for the end of the log.
--
-- Design
--   Appends use the view newest_batches, which selects from one table. rotate_storage_table() replaces that view when the table
--   has its rotation_size(). An appending transaction holds a lock on the view, so no rotation happens in the middle of it.
--
--   Housekeeping names a table by its number (storage_table()), and keeps its state in storage_tables.
--
-- Invariants
--   * The newest table has the last row of every partition of which it has any row.
--   * newest_batches selects from the table whose state is newest. A restored dump can disagree, because it takes the view and the
--     rows at different times. The next rotate_storage_table() then adopts the view's table.
--   * Table 0 is the parent of the others, and never receives appends.

-- rotate_storage_table: rotates to an empty storage table if the newest one is large enough.
--
-- Arguments: _table_bytes  as maintain_storage_tables(), or NULL if no size is enough;
--            _force  rotate even if the newest table is below its share, or a standby is reading.
-- Returns:   true if it rotated.
-- Errors:    none.
-- Tables:    storage_tables (read, written), and as lock_storage_guard() and repoint_newest_batches().
--
-- Replacing the view waits for running appends and blocks new ones, up to the lock_timeout of maintain_storage_tables(). SQL
-- sessions hold the view for longer, so they are locked out first.
CREATE OR REPLACE FUNCTION pgcursus_internal.rotate_storage_table(_table_bytes bigint, _force boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _now    CONSTANT timestamptz := clock_timestamp();
  _shown  CONSTANT int := newest_batches_table();
  _newest CONSTANT int := (SELECT s.table_number FROM storage_tables s WHERE s.state = 'newest');
  _bytes  CONSTANT bigint := storage_table_size(_newest);
  _next   int;
BEGIN
  IF _newest <> _shown THEN
    _next := _shown;
  ELSIF _bytes >= _table_bytes AND (_force OR _bytes >= rotation_size(_table_bytes)) THEN
    _next := next_storage_table();
    IF _next IS NOT NULL AND NOT _force THEN
      IF NOT may_lock_out_standbys() THEN
        RETURN false;
      END IF;
    END IF;
  END IF;
  IF _next IS NULL THEN
    RETURN false;
  END IF;
  -- Take the guard only if one of its holders also holds the view. The pg_dump of PostgreSQL 16 and later holds only the guard.
  IF lock_holders('newest_batches') && lock_holders('batch_storage_guard') THEN
    IF NOT lock_storage_guard() THEN
      RETURN false;
    END IF;
  END IF;
  PERFORM begin_storage_step(_newest, 'closed', 'retain');
  UPDATE storage_tables s
     SET (closed_at, needed_since, byte_count) = (_now, _now, _bytes),
         (needed_bytes, fingerprint, measure_at) = (NULL, NULL, _now)
   WHERE s.table_number = _newest;
  UPDATE storage_tables s
     SET (state, opened_at, clean_at, due_at, measure_at) = ('newest', _now, _now, _now, 'infinity')
   WHERE s.table_number = _next;
  PERFORM repoint_newest_batches();
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END
$$;

-- rotation_size: the size at which the newest storage table is closed.
--
-- Arguments: _table_bytes  the minimum.
-- Returns:   bytes.
-- Errors:    none.
-- Tables:    storage_tables (read).
--
-- It is the share of the appended rows that leaves one table empty, so these tables end up about equally large, whatever the
-- write rate and retention. Tables of long-lived rows do not count: they would make the others large and slow to expire.
CREATE OR REPLACE FUNCTION pgcursus_internal.rotation_size(_table_bytes bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT greatest(_table_bytes, sum(s.byte_count) FILTER (WHERE s.state <> 'newest') / greatest(count(*) - 2, 2))::bigint
            FROM storage_tables s
           WHERE s.table_number > 0 AND s.lifetime IS NULL AND NOT s.has_moved_rows);
END
$$;

-- next_storage_table: the empty storage table to which appends would rotate.
--
-- Arguments: none.
-- Returns:   its number; NULL if there is none.
-- Errors:    none.
-- Tables:    storage_tables (read).
--
-- It is never table 0, because a view on record_batches would include the other tables.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_storage_table()
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT min(s.table_number) FROM storage_tables s WHERE s.state = 'empty' AND s.table_number > 0);
END
$$;

-- newest_batches_table: the storage table that the view newest_batches points at.
--
-- Arguments: none.
-- Returns:   its number.
-- Errors:    none.
-- Tables:    storage_tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.newest_batches_table()
RETURNS int
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.table_number
    FROM storage_tables s
   WHERE storage_table(s.table_number) IN (
           SELECT d.refobjid
             FROM pg_rewrite r
             JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid
            WHERE r.ev_class = 'newest_batches'::regclass AND d.refclassid = 'pg_class'::regclass)
$$;

-- repoint_newest_batches: points the view newest_batches at the storage table whose state is newest.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (read), newest_batches (replaced).
--
-- raise_sequences() also calls it before a broker starts serving, because logical replication does not copy views. A
-- view that points at an empty table comes from a pg_dump that raced with a rotation. It is left alone: appends may go
-- there, and rotate_storage_table() records the rotation.
CREATE OR REPLACE FUNCTION pgcursus_internal.repoint_newest_batches()
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _newest int := (SELECT s.table_number FROM storage_tables s WHERE s.state = 'newest');
BEGIN
  IF EXISTS (SELECT FROM storage_tables s WHERE s.table_number = newest_batches_table() AND s.state NOT IN ('newest', 'empty')) THEN
    EXECUTE format('CREATE OR REPLACE VIEW newest_batches AS SELECT * FROM record_batches_%s', _newest);
  END IF;
END
$$;

-- storage_table: the relation of a storage table.
--
-- Arguments: _storage  its number.
-- Returns:   record_batches_N, or record_batches for 0. That is the parent of the others, so name it with ONLY.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table(_storage int)
RETURNS regclass
LANGUAGE sql STABLE
AS $$
  SELECT CASE _storage WHEN 0 THEN 'pgcursus_internal.record_batches'
                       ELSE 'pgcursus_internal.record_batches_' || _storage::text END::regclass
$$;

-- storage_table_size: the disk space of a storage table, with its indexes and TOAST table.
--
-- Arguments: _storage  the number of the storage table.
-- Returns:   bytes.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table_size(_storage int)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT pg_total_relation_size(pgcursus_internal.storage_table(_storage))
$$;

-- begin_storage_step: ends the work in progress on a storage table, and makes the next step due.
--
-- Arguments: _storage  the number of the table; _state, _step  its new state and step. With step NULL, a newest or closed
--            table is assessed.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_storage_step(_storage int, _state text, _step text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE storage_tables s
     SET (state, step, step_began_at, due_at) = (_state, _step, clock_timestamp(), clock_timestamp()),
         (log_id, partition, next_offset, page, step_order) = (0, 0, 0, 0, (SELECT max(o.step_order) + 1 FROM storage_tables o)),
         (move_xid, move_checked_at, move_until) = (NULL, NULL, NULL),
         needed_bytes = CASE WHEN s.step = 'measure' THEN NULL ELSE s.needed_bytes END  -- a partial sum
   WHERE s.table_number = _storage;
END
$$;

-- update_storage_table: saves the state of a storage table.
--
-- Arguments: _storage  its updated row of storage_tables.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written).
--
-- The waits for old snapshots have their own writers: may_delete_batches() and postpone_truncation().
CREATE OR REPLACE FUNCTION pgcursus_internal.update_storage_table(_storage pgcursus_internal.storage_tables)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  UPDATE storage_tables s
     SET (state, step, step_began_at, due_at, log_id, partition, next_offset) =
         (_storage.state, _storage.step, _storage.step_began_at, _storage.due_at, _storage.log_id, _storage.partition,
          _storage.next_offset),
         (page, page_filenode, page_server_started_at) =
         (_storage.page, _storage.page_filenode, _storage.page_server_started_at),
         (has_retained_rows, has_removed_rows, clean_at, fingerprint, partial_fingerprint, needed_since) =
         (_storage.has_retained_rows, _storage.has_removed_rows, _storage.clean_at, _storage.fingerprint,
          _storage.partial_fingerprint, _storage.needed_since),
         (is_measured, measure_at, byte_count, row_bytes, needed_bytes, permanent_bytes, lifetime) =
         (_storage.is_measured, _storage.measure_at, _storage.byte_count, _storage.row_bytes, _storage.needed_bytes,
          _storage.permanent_bytes, _storage.lifetime)
   WHERE s.table_number = _storage.table_number
$$;

-- reassess_storage_tables: has the closed storage tables with rows of a removed log measured and emptied without delay.
--
-- Arguments: _log_id.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    housekeeping_progress (locked), storage_tables (written), the storage tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.reassess_storage_tables(_log_id bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _number   int;
  _has_rows boolean;
BEGIN
  PERFORM FROM housekeeping_progress p WHERE p.task = 'storage_tables' FOR UPDATE;  -- as maintain_storage_tables()
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  FOR _number IN SELECT s.table_number FROM storage_tables s WHERE s.state = 'closed' LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s b WHERE b.log_id = $1)', storage_table(_number)) INTO _has_rows USING _log_id;
    UPDATE storage_tables s
       SET (measure_at, needed_since, fingerprint, move_failures) = (clock_timestamp(), '-infinity', NULL, 0)
     WHERE s.table_number = _number AND s.state = 'closed' AND _has_rows;
    IF FOUND THEN
      PERFORM begin_storage_step(_number, 'closed');
    END IF;
  END LOOP;
END
$$;

-- storage_chunk_end: the end of the next chunk of a partition's rows in one storage table.
--
-- Arguments: _storage  the number of the table; _log_id, _partition;
--            _from  the least base offset; _to  the rows end below this offset; NULL: no limit; _max_bytes  a lower limit on the size.
-- Returns:   end_offset  the offset after the chunk, which has at least one row and ends at 500 rows, or with the row that
--              reaches 2 MiB; NULL if there is no such row;
--            bytes  the space that its rows take.
-- Errors:    none.
-- Tables:    the storage table (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_chunk_end(
  _storage int, _log_id bigint, _partition int, _from bigint, _to bigint, _max_bytes bigint DEFAULT NULL,
  OUT end_offset bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
  EXECUTE format($sql$
    SELECT max(c.last_offset) + 1, sum(c.bytes)
      FROM (SELECT t.last_offset, %1$s AS bytes,
                   sum(greatest(t.byte_count, %1$s))
                     OVER (ORDER BY t.base_offset ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before
              FROM ONLY %2$s t
             WHERE t.log_id = $1 AND t.partition = $2 AND t.base_offset >= $3 AND t.base_offset < $4
             ORDER BY t.base_offset
             LIMIT 500) c
     WHERE (c.before >= $5) IS NOT TRUE AND c.last_offset < $4$sql$, row_size_expression(storage_table(_storage)), storage_table(_storage))
    INTO end_offset, bytes
    USING _log_id, _partition, _from, coalesce(_to, 9223372036854775807), least(_max_bytes, 2097152);
END
$$;

-- remove_record_batches: deletes the next chunk of a partition's removed rows from one storage table.
--
-- Arguments: _storage  the number of the table; _log_id, _partition; _from  where the previous chunk ended;
--            _to  the end of the removed rows, at most the log start offset; NULL: the log has been removed.
-- Returns:   removed  the number of rows, as limited by storage_chunk_end(); records, bytes  the amounts that they held;
--            next_offset  where to continue.
-- Errors:    none.
-- Tables:    the storage table, storage_tables, removable_transactions (written), partition_states (locked), and as
--            store_producer_states().
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_record_batches(
  _storage int, _log_id bigint, _partition int, _from bigint, _to bigint,
  OUT removed bigint, OUT records bigint, OUT bytes bigint, OUT next_offset bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _table     CONSTANT regclass := storage_table(_storage);
  _row_bytes bigint;
  _batches   producer_batch[];
BEGIN
  next_offset := (storage_chunk_end(_storage, _log_id, _partition, _from, _to)).end_offset;
  IF next_offset IS NULL THEN
    removed := 0;
    records := 0;
    bytes := 0;
    next_offset := _from;
    RETURN;
  END IF;
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  EXECUTE format($sql$
    WITH gone AS (
      DELETE FROM ONLY %s t
       WHERE t.log_id = $1 AND t.partition = $2 AND t.base_offset >= $3 AND t.base_offset < $4
      RETURNING t.kind, t.transaction_id, t.record_count, t.byte_count, t.idempotent, %s AS row_bytes,
                ROW(t.log_id, t.partition, t.producer_id, t.producer_epoch, t.first_sequence, t.last_sequence,
                    t.last_offset)::producer_batch AS batch
    ), transactions AS (
      INSERT INTO removable_transactions (transaction_id)
      SELECT DISTINCT g.transaction_id FROM gone g WHERE g.kind <> batch_kind('data') AND g.transaction_id IS NOT NULL
          ON CONFLICT DO NOTHING
    )
    SELECT count(*), coalesce(sum(g.record_count), 0), coalesce(sum(g.byte_count), 0), coalesce(sum(g.row_bytes), 0),
           array_agg(g.batch) FILTER (WHERE g.idempotent)
      FROM gone g$sql$, _table, row_size_expression(_table))
    INTO removed, records, bytes, _row_bytes, _batches
    USING _log_id, _partition, _from, next_offset;
  IF _to IS NOT NULL THEN
    -- Log removal deletes this row first, and then the producers' states.
    PERFORM FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition FOR KEY SHARE;
    IF FOUND THEN
      PERFORM store_producer_states(_batches);
    END IF;
  END IF;
  UPDATE storage_tables s
     SET (row_bytes, deleted_bytes) = (greatest(s.row_bytes - _row_bytes, 0), s.deleted_bytes + _row_bytes)
   WHERE s.table_number = _storage;
END
$$;

-- The storage policy: when the retained rows of a storage table are moved, and where to.
--
-- Problem
--   Appends go to the newest storage table, and the other tables with rows are closed (retention/storage_life_cycle.sql). Retention
--   does not delete rows: a "removed" row is still stored, and needed_bytes is the size of the others, which are "retained".
--
--   A storage table returns its space only as a whole, by TRUNCATE. Never moving a row is cheapest, but one record of a permanent
--   topic then keeps gigabytes of removed rows, and appends run out of empty tables. Moving as soon as a table has a removed row
--   keeps the files smallest, but a topic with a week's retention would be copied again and again shortly before it expires.
--
-- Design
--   A move must free space or a table. At most one table is emptied at a time, and those with the least to move are considered first.
--   is_worth_emptying() gives a closed table one of four reasons:
--
--     1. It is sparse, and waiting is unlikely to help. A third of its size is removed, so the copy is at most twice the gain.
--        Rows that are about to expire should still stay. The table therefore moves only if its retained rows are permanent,
--        have long been unchanged, or are very few, or if its removed rows are near the deadline of max_erasure_delay_ms.
--     2. The files are too large as a whole. Then it is enough that a quarter is removed, and the policy does not wait.
--     3. Long-lived rows occupy too many tables, and this one can be merged with another of its kind: permanent or expiring.
--     4. No table is empty, so the newest cannot be closed. The table moves once the newest has outgrown its normal size by as much as
--        the move would copy, which keeps the volume that is moved below the volume that is appended.
--
--   A table without a reason keeps its removed rows until shortly before their deadline; see delete_removed_batches().
--   Where it can, destination_table() keeps the two kinds apart, so that the expiry of one kind does not move the other again.
--
--   A move needs space before it frees any, and may borrow only an allowance (log/disk_budget.sql). If a table's rows exceed
--   that, prepare_free_pages() deletes its removed rows in place and has their pages vacuumed. Another table then moves into them,
--   unless that would keep an outsized table alive (offered_bytes()).
--
-- Invariants
--   * No move begins while another table is moving, expired or released, because its rows take space twice until the TRUNCATE.
--   * No move begins whose rows exceed the rest of the allowance and the free pages of other tables.
--   * Only a closed table receives moved rows. An append takes a log's last row in the newest table for the log's end.
--   * The policy decides only when work is done. A wrong estimate costs space or time, and never a record.
--
--   storage_violations() in retention/storage_invariants.sql verifies all of them.

-- begin_move: starts to empty a storage table, if one is worth it and its rows fit. Otherwise it makes room for that.
--
-- Arguments: _is_urgent  appends are failing, so a small gain is enough, even in the newest table; the rest as is_worth_emptying().
-- Returns:   whether maintain_storage_tables() should continue at once.
-- Errors:    disk_full.
-- Tables:    disk_budget, storage_tables (written), and as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_move(
  _table_bytes bigint, _retention_delay interval, _erasure_delay interval, _is_urgent boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_copy  CONSTANT int := 16;  -- in an urgent case, as a multiple of the gain
  _max_pause CONSTANT interval := CASE WHEN _is_urgent THEN interval '1 minute' ELSE interval '1 day' END;  -- after a failed move
  _now       CONSTANT timestamptz := clock_timestamp();
  _wanted    int[];
  _lacked    bigint;
  _storage   storage_tables;
BEGIN
  IF EXISTS (SELECT FROM storage_tables s WHERE s.state IN ('moving', 'expired', 'released')) THEN
    RETURN false;
  END IF;
  SELECT array_agg(s.table_number), max(move_size(s.needed_bytes)) INTO _wanted, _lacked
    FROM storage_tables s
   WHERE s.needed_bytes IS NOT NULL AND s.step IS DISTINCT FROM 'measure'
     AND (_is_urgent AND s.byte_count - s.needed_bytes >= greatest(s.byte_count / _max_copy, min_gain_bytes())
          OR s.state = 'closed' AND is_worth_emptying(s, _table_bytes, _retention_delay, _erasure_delay));
  _lacked := CASE WHEN _lacked > spare_disk_bytes() THEN _lacked END;
  UPDATE disk_budget b SET lacked_bytes = _lacked WHERE b.lacked_bytes IS DISTINCT FROM _lacked;

  FOR _storage IN
    SELECT s.*
      FROM storage_tables s
     WHERE (s.state = 'closed' OR s.state = 'newest' AND _is_urgent AND next_storage_table() IS NOT NULL)
       AND s.needed_bytes IS NOT NULL AND s.step IS DISTINCT FROM 'measure'
       AND (s.move_ended_at BETWEEN _now - least(2 ^ least(s.move_failures, 20) * interval '1 second', _max_pause) AND _now) IS NOT TRUE
       -- A table without a reason still gains by filling free pages, unless its rows would expire there, or appends cannot use it.
       AND (s.table_number = ANY (_wanted) OR (_is_urgent OR s.needed_bytes = s.permanent_bytes AND s.table_number > 0)
            AND s.needed_bytes BETWEEN min_gain_bytes() AND free_page_bytes(s.table_number))
     ORDER BY s.needed_bytes
  LOOP
    CONTINUE WHEN NOT move_fits(_storage);
    IF _storage.state = 'newest' THEN
      RETURN rotate_storage_table(0, _force => true);
    END IF;
    UPDATE disk_budget b SET (allowance_bytes, planned_bytes) = (disk_allowance(), b.borrowed_bytes + move_growth(_storage));
    PERFORM begin_storage_step(_storage.table_number, 'moving');
    RETURN true;
  END LOOP;
  RETURN prepare_free_pages(CASE WHEN _lacked IS NOT NULL THEN _wanted END, _is_urgent);
END
$$;

-- destination_table: chooses the storage table to which rows move, and opens it if it is empty.
--
-- Arguments: _is_permanent  as partition_lifetime(); _table_bytes  as maintain_storage_tables().
-- Returns:   the number of a closed table; NULL if all others are being emptied too.
-- Errors:    none.
-- Tables:    storage_tables (written), and as offered_bytes().
--
-- Permanent and expiring rows go to different tables, so that the expiry of one kind does not make the other move again.
--
-- While a table cannot move for lack of space, free pages in any table come first.
CREATE OR REPLACE FUNCTION pgcursus_internal.destination_table(_is_permanent boolean, _table_bytes bigint)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  -- A kind fills up to so many tables in turn, each with that fraction of all rows. This bounds the space that a move needs.
  _max_per_kind CONSTANT int := 3;
  _now      CONSTANT timestamptz := clock_timestamp();
  _lifetime CONSTANT text := CASE WHEN _is_permanent THEN 'permanent' ELSE 'expiring' END;
  _tables   record;
  _number   int;
BEGIN
  SELECT s.table_number INTO _number FROM storage_tables s, offered_bytes(s) AS r (bytes) WHERE r.bytes > 0 ORDER BY r.bytes DESC LIMIT 1;
  IF FOUND THEN
    RETURN _number;
  END IF;

  SELECT count(*) FILTER (WHERE s.state = 'closed' AND s.lifetime = _lifetime) AS of_this_kind,
         count(*) FILTER (WHERE s.state = 'closed' AND s.lifetime IS NOT NULL) AS of_both_kinds,
         greatest(_table_bytes, sum(s.needed_bytes)::bigint / _max_per_kind) AS full_size
    INTO _tables
    FROM storage_tables s;
  SELECT s.table_number INTO _number
    FROM storage_tables s
   WHERE s.state = 'closed' AND s.lifetime = _lifetime AND s.byte_count < _tables.full_size
   ORDER BY s.opened_at DESC
   LIMIT 1;
  IF FOUND THEN
    RETURN _number;
  END IF;

  IF _tables.of_this_kind = 0 OR _tables.of_this_kind < _max_per_kind AND _tables.of_both_kinds < max_destinations() THEN
    -- Appends may already go to an empty table; see repoint_newest_batches().
    _number := (SELECT min(s.table_number) FROM storage_tables s
                 WHERE s.state = 'empty' AND s.table_number <> (SELECT newest_batches_table()));
    UPDATE storage_tables s
       SET (state, lifetime, needed_bytes) = ('closed', _lifetime, 0),
           (opened_at, closed_at, needed_since, clean_at, due_at) = (_now, _now, _now, _now, _now + interval '1 second')
     WHERE s.table_number = _number;
    IF FOUND THEN
      RETURN _number;
    END IF;
  END IF;

  -- The smallest table of this kind, or else the one that is least likely to be emptied soon.
  RETURN (SELECT s.table_number
            FROM storage_tables s
           WHERE s.state = 'closed'
           ORDER BY CASE WHEN s.lifetime = _lifetime THEN s.byte_count END, s.has_moved_rows DESC,
                    s.needed_bytes::numeric / greatest(s.byte_count, 1) DESC NULLS LAST
           LIMIT 1);
END
$$;

-- may_rotate: decides whether appends may switch to an empty storage table.
--
-- Arguments: _table_bytes  as maintain_storage_tables().
-- Tables:    storage_tables (written), and as disk_allowance().
--
-- If every table had more permanent rows than can move, none would ever be empty again. The last empty table is therefore taken
-- only if some table's permanent rows fit into the allowance, or into the pages that the newest table's other rows will leave.
-- Until then the newest table grows, and is measured.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_rotate(_table_bytes bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _newest CONSTANT storage_tables := (SELECT s FROM storage_tables s WHERE s.state = 'newest');
BEGIN
  IF (SELECT count(*) FROM storage_tables s WHERE s.state = 'empty' AND s.table_number > 0) <> 1
     OR storage_table_size(_newest.table_number) < _table_bytes
     OR EXISTS (SELECT FROM storage_tables s
                 WHERE s.table_number > 0 AND s.needed_bytes IS NOT NULL AND s.step IS DISTINCT FROM 'measure'
                   AND move_size(s.permanent_bytes) <= greatest(
                         disk_allowance(),
                         CASE WHEN s.state <> 'newest' AND _newest.step IS NULL THEN _newest.byte_count - _newest.permanent_bytes END,
                         CASE WHEN s.state = 'newest' THEN free_page_bytes(s.table_number) END)) THEN
    RETURN true;
  END IF;
  UPDATE storage_tables s SET measure_at = next_measurement_at(s.table_number) WHERE s.state = 'newest' AND s.measure_at = 'infinity';
  RETURN false;
END
$$;

-- move_fits: estimates whether the retained rows of a storage table can move. move_batches() stops if the estimate is wrong.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_fits(_storage pgcursus_internal.storage_tables)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT pgcursus_internal.move_growth(_storage) <= pgcursus_internal.move_room(_storage)
$$;

-- move_room: how much more the move of a storage table may borrow.
--
-- A move that depends on free pages may stop halfway, and then repays nothing. It leaves a quarter of the allowance to those
-- that are certain to finish.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_room(_storage pgcursus_internal.storage_tables)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT s.bytes - CASE WHEN pgcursus_internal.move_size(_storage.needed_bytes) > s.bytes THEN pgcursus_internal.disk_allowance() / 4
                        ELSE 0 END
    FROM pgcursus_internal.spare_disk_bytes() AS s (bytes)
$$;

-- move_size: by how much the files may grow if rows move into new pages.
--
-- Arguments: _row_bytes  the size of the rows, as row_size_expression() counts it.
-- Returns:   bytes. Partly filled pages can add a quarter, and the first row creates several pages.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_size(_row_bytes bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN _row_bytes * 5 / 4 + 131072;

-- min_gain_bytes: less space than this is not worth a move or a VACUUM. It is twice the files of an almost empty table.
CREATE OR REPLACE FUNCTION pgcursus_internal.min_gain_bytes()
RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN 262144::bigint;

-- deadline_share: a part of max_erasure_delay_ms, within which removed records must leave the disk.
--
--   segment       A segment is active for at most this long, so its first record outlives the retention time by as much.
--   move          After this, a sparse table is emptied. Until then, it may expire as a whole, which costs nothing.
--   delete        After this, the removed rows of any other table are deleted. With `segment`, that leaves an eighth for the work.
--   stalled_move  A sparse table waits this long for the move of another table, and then has its removed rows deleted instead.
--   assessment    The longest pause between two assessments of a table.
CREATE OR REPLACE FUNCTION pgcursus_internal.deadline_share(_name text)
RETURNS double precision
LANGUAGE sql IMMUTABLE
RETURN CASE _name WHEN 'segment' THEN 1.0 / 8 WHEN 'move' THEN 5.0 / 8 WHEN 'delete' THEN 6.0 / 8
                  WHEN 'stalled_move' THEN 1.0 / 16 WHEN 'assessment' THEN 1.0 / 32 END;

-- is_space_urgent: whether appends are failing for lack of space.
--
-- An operator may stop the writers before freeing the disk, so a failed write is remembered for longer here.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_space_urgent()
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT pgcursus_internal.is_disk_full('1 hour') OR pgcursus_internal.is_reserve_released()
         OR coalesce(pg_sequence_last_value('pgcursus_internal.storage_over_limit'), 0) > 0
$$;

-- is_sparse: whether a storage table has lost a third of its size. A move then copies at most twice what it gains.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_sparse(_storage pgcursus_internal.storage_tables)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _storage.needed_bytes <= _storage.byte_count * 2 / 3
$$;

-- is_worth_emptying (private): whether the retained rows of a closed storage table should move.
--
-- Arguments: _storage  its row of storage_tables; _table_bytes  as maintain_storage_tables();
--            _retention_delay  the time that retention needs to notice expired records; _erasure_delay  max_erasure_delay_ms.
-- Returns:   true or false.
-- Errors:    none.
-- Tables:    storage_tables (read).
--
-- The numbers in the body are those of the reasons at the top of this module.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_worth_emptying(
  _storage pgcursus_internal.storage_tables, _table_bytes bigint, _retention_delay interval, _erasure_delay interval)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  -- Reason 1. A table whose rows have not changed for this part of its life is unlikely to expire soon.
  _quiet_share    CONSTANT double precision := 1::double precision / 4;
  -- So few rows are cheaper to copy than to wait for. In an older table, the quiet time is the better test.
  _few_rows_share CONSTANT numeric := 1.0 / 64;
  _young_age      CONSTANT interval := interval '1 day';
  -- Reason 2. The sizing guide promises files of at most twice the retained data, plus two tables of the minimum size. The
  -- closed tables get this much of that, and the newest table and a running move get the rest.
  _max_file_ratio CONSTANT numeric := 1.6;
  _spare_tables   CONSTANT numeric := 0.75;
  _max_kept_share CONSTANT numeric := 3.0 / 4;  -- the copy is at most three times the gain
  _now            CONSTANT timestamptz := clock_timestamp();
  _age            CONSTANT interval := _now - _storage.opened_at;
  _closed         record;
BEGIN
  SELECT sum(storage_table_size(s.table_number)) AS file_bytes, sum(s.needed_bytes) AS needed_bytes,
         count(s.lifetime) AS destinations, count(*) FILTER (WHERE s.lifetime = _storage.lifetime) AS of_this_kind
    INTO _closed
    FROM storage_tables s
   WHERE s.state = 'closed' AND s.needed_bytes IS NOT NULL;

  -- 1. The table is sparse, and waiting is unlikely to help.
  IF is_sparse(_storage) THEN
    IF _storage.needed_bytes = _storage.permanent_bytes
       OR _storage.needed_since <= _now - greatest(_age * _quiet_share, _retention_delay)
       OR _storage.needed_bytes <= _storage.byte_count * _few_rows_share AND _age < _young_age
       OR _storage.has_removed_rows AND _storage.clean_at < _now - _erasure_delay * deadline_share('move') THEN
      RETURN true;
    END IF;
  END IF;
  -- 2. The files are too large as a whole.
  IF _storage.needed_bytes <= _storage.byte_count * _max_kept_share
     AND _closed.file_bytes > _closed.needed_bytes * _max_file_ratio + _table_bytes * _spare_tables THEN
    RETURN true;
  END IF;
  -- 3. Long-lived rows occupy too many tables.
  IF _closed.destinations > max_destinations() AND _closed.of_this_kind > 1 THEN
    RETURN true;
  END IF;
  -- 4. No table is empty. Table 0 cannot receive appends, so emptying it would not help.
  -- The only table of its kind stays, or its rows would be mixed with others and move again.
  IF _storage.table_number > 0 AND _closed.of_this_kind <> 1 AND next_storage_table() IS NULL THEN
    RETURN _storage.needed_bytes <= storage_table_size(newest_batches_table()) - rotation_size(_table_bytes);
  END IF;
  RETURN false;
END
$$;

-- max_destinations (private): the most storage tables that are set aside for long-lived rows. Appends rotate through the other five.
CREATE OR REPLACE FUNCTION pgcursus_internal.max_destinations()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 4;

-- move_growth (private): estimates by how much the files grow if the retained rows of a storage table move.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_growth(_storage pgcursus_internal.storage_tables)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT pgcursus_internal.move_size(greatest(_storage.needed_bytes - pgcursus_internal.free_page_bytes(_storage.table_number), 0))
$$;

-- free_page_bytes (private): estimates how much of a storage table's rows the others can receive without growing.
CREATE OR REPLACE FUNCTION pgcursus_internal.free_page_bytes(_storage int)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT sum(pgcursus_internal.offered_bytes(s))::bigint FROM pgcursus_internal.storage_tables s WHERE s.table_number <> _storage
$$;

-- offered_bytes (private): how much may move into the free pages of a storage table.
--
-- Arguments: _storage  its row of storage_tables.
-- Returns:   reusable_bytes(), or 0 for an outsized table that should be emptied instead.
-- Tables:    storage_tables (read), and as the functions it calls.
--
-- An old snapshot stops the rotation, and can leave one table larger than all others together. Their rows would never fill it,
-- but each would postpone its truncation. So it receives none, unless its permanent rows keep it anyway or appends are failing.
CREATE OR REPLACE FUNCTION pgcursus_internal.offered_bytes(_storage pgcursus_internal.storage_tables)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _bytes CONSTANT bigint := reusable_bytes(_storage);
BEGIN
  IF _bytes = 0 OR is_space_urgent() OR move_size(_storage.permanent_bytes) > disk_allowance() THEN
    RETURN _bytes;
  END IF;
  IF storage_table_size(_storage.table_number) > (SELECT sum(storage_table_size(s.table_number)) FROM storage_tables s
                                                   WHERE s.table_number <> _storage.table_number) THEN
    RETURN 0::bigint;
  END IF;
  RETURN _bytes;
END
$$;

-- prepare_free_pages (private): one step of making room without using disk space, when no table can move.
--
-- Arguments: _tables  those that are worth emptying, or NULL if space is not what they lack; _is_urgent  as begin_move().
-- Returns:   whether maintain_storage_tables() should continue at once.
-- Errors:    disk_full.
-- Tables:    storage_tables (written), and as the functions it calls.
--
-- It deletes the removed rows of one table, and waits for autovacuum before the next, whose rows may then fit. The table with
-- the most to move comes first, since it is the most likely to stay. If no table is empty, appends have to reuse the pages of
-- the newest.
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_free_pages(_tables int[], _is_urgent boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_kept_share CONSTANT numeric := 3.0 / 4;  -- as in is_worth_emptying()
  _storage        storage_tables;
BEGIN
  SELECT s.* INTO _storage
    FROM storage_tables s
   WHERE (s.table_number = ANY (_tables) AND (_is_urgent OR s.needed_bytes <= s.byte_count * _max_kept_share)
          OR s.state = 'newest' AND _tables IS NOT NULL AND next_storage_table() IS NULL)
     AND (s.has_removed_rows OR needs_vacuum(s))
   ORDER BY s.step = 'delete' IS TRUE DESC, s.state = 'newest', s.has_removed_rows, s.needed_bytes DESC
   LIMIT 1;
  IF NOT FOUND THEN
    PERFORM restore_disk_reserve(_is_needed => EXISTS (SELECT FROM storage_tables s WHERE s.step IS NOT NULL));
    RETURN false;
  ELSIF (CASE WHEN is_disk_full() THEN release_disk_reserve() END) THEN  -- for checkpoints, and the vacuum's visibility map
    RETURN true;
  END IF;
  PERFORM request_vacuum(s.table_number) FROM storage_tables s WHERE s.step IS NULL AND needs_vacuum(s);
  PERFORM begin_storage_step(_storage.table_number, _storage.state, 'delete') WHERE _storage.has_removed_rows AND _storage.step IS NULL;
  RETURN FOUND;
END
$$;

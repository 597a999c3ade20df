-- maintain_storage_tables: a housekeeping step that rotates the storage tables and truncates expired ones.
--
-- Arguments: _table_bytes  the minimum size of the newest table before rotation;
--            _retention_ms  the interval between retention passes; the rest as retain_logs().
-- Returns:   done  the number of rows that expired with their table or were moved out of it;
--            more  whether to continue at once; records, bytes  the amounts that the expired rows held.
-- Errors:    disk_full, when releasing the disk reserve has not made enough room.
-- Tables:    housekeeping_progress, storage_tables (read, written), and as the functions it calls.
--
-- A storage table goes through the states empty, newest and closed. If few of its records are still retained and their
-- number is stable, they are moved to record_batches (moving). With none left (expired), its producer and transaction
-- state is saved. It is then released, and truncated once no older snapshot exists, because TRUNCATE is not MVCC-safe.
-- Such a snapshot also postpones a move; see may_move_batches().
--
-- Each rotation also triggers a retention pass, so disk usage stays near the retention limits at any write rate.
-- Each step also enforces max_storage_bytes; see measure_storage().
--
-- A step that fails on a full disk releases the disk reserve and is repeated; see free_disk_space(). A move that is too
-- large for the reserve is postponed instead.
CREATE OR REPLACE FUNCTION pgcursus_internal.maintain_storage_tables(
  _table_bytes bigint, _retention_ms bigint, _hours bigint, _bytes bigint, _segment_bytes bigint, _roll_ms bigint,
  OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET lock_timeout = '100ms'
AS $$
#print_strict_params off
DECLARE
  _storage       pgcursus_internal.storage_tables;
  _is_large_move boolean;
  _limit         CONSTANT bigint := (SELECT l.max_storage_bytes FROM broker_limits l);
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
  IF _limit > 0 THEN  -- space returns one table at a time, so all eight must fit into the limit
    _table_bytes := least(_table_bytes, greatest(_limit / 8, 1048576));
  END IF;
  BEGIN
    IF rotate_storage_table(_table_bytes) THEN
      -- Appends wait for this transaction, so it truncates only tables that are overdue.
      PERFORM truncate_released_tables(interval '10 seconds');
      more := true;
      RETURN;
    END IF;

    -- Moves come last, the smallest first: they need the disk space that the other steps free.
    SELECT s.* INTO _storage
      FROM storage_tables s
     WHERE s.due_at <= clock_timestamp()
        -- Checks are scheduled at most an hour ahead. One that is over a day ahead means that the clock was set back.
        OR (s.due_at > clock_timestamp() + interval '1 day' AND isfinite(s.due_at))
     ORDER BY CASE WHEN s.state = 'moving' THEN s.needed_bytes END NULLS FIRST, s.due_at
     LIMIT 1;
    IF NOT FOUND THEN
      more := CASE WHEN free_disk_space() THEN true ELSE reclaim_storage() END;
      RETURN;
    END IF;
    IF _storage.state = 'closed' AND _storage.needed_bytes IS NULL THEN
      SELECT r.* INTO done, more, records, bytes FROM retain_logs(_hours, _bytes, _segment_bytes, _roll_ms) r;
      IF more THEN
        RETURN;
      END IF;
    END IF;
    _is_large_move := _storage.state = 'moving' AND _storage.needed_bytes > disk_reserve_capacity();
    CASE _storage.state
    WHEN 'closed' THEN
      PERFORM assess_storage_table(_storage, 2 * _retention_ms * interval '1 millisecond');
    WHEN 'moving' THEN
      IF to_regclass('pgcursus_internal.disk_reserve') IS NOT NULL THEN
        done := CASE WHEN may_move_batches(_storage) THEN move_batches(_storage) ELSE 0 END;
      ELSIF _is_large_move THEN
        RAISE disk_full USING MESSAGE = 'the disk reserve is too small';
      ELSE  -- the disk is full, and the reserve was released for this move
        done := move_batches(_storage);
      END IF;
    WHEN 'expired' THEN
      SELECT k.done, k.records, k.bytes INTO done, records, bytes FROM release_storage_table(_storage) k;
    WHEN 'released' THEN
      PERFORM truncate_storage_table(_storage);
      PERFORM truncate_released_tables(interval '0');
    END CASE;
    more := true;
  EXCEPTION WHEN disk_full THEN
    done := 0;
    records := 0;
    bytes := 0;
    more := CASE WHEN _is_large_move THEN false ELSE release_disk_reserve() END;
    IF more THEN
      RETURN;
    ELSIF _storage.state IS DISTINCT FROM 'moving' THEN
      RAISE;
    END IF;
    RAISE WARNING 'could not move the retained records out of table "record_batches_%": %', _storage.table_number, SQLERRM;
    UPDATE storage_tables s
       SET (state, due_at, log_id, partition) = ('closed', clock_timestamp() + interval '1 minute', 0, -1)
     WHERE s.table_number = _storage.table_number;
  END;
END
$$;

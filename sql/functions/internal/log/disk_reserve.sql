-- A full disk: recognizing it, and the reserve that housekeeping can then release.
--
-- Problem
--   On a full disk, deleting a topic frees nothing at first, because the other records of its storage tables have to move. After
--   a crash, even a broker's connection needs a few new pages.
--
-- Design
--   The disk counts as full for a minute after a write has failed (report_failed_write()). The materialized view disk_reserve only
--   occupies space. Housekeeping drops it when it has a use for that space, and may then borrow half of it. The other half is for
--   checkpoints and the truncation. restore_disk_reserve() takes back only space that should still be free.
--
-- Invariants
--   * Appends are rejected while the reserve is released (fail_disk_full()), or retrying producers would take its space.
--   * Reporting a failed write and dropping the reserve need no free space.

-- report_failed_write: notes that the disk is full, if an error says so. Every broker calls it, and so does maintain().
--
-- Arguments: as is_full_disk_error().
-- Tables:    disk_full_at (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.report_failed_write(_sqlstate text, _message text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF is_full_disk_error(_sqlstate, _message) THEN
    PERFORM set_config('synchronous_commit', 'off', true);
    PERFORM setval('disk_full_at', extract(epoch FROM clock_timestamp())::bigint);
  END IF;
END
$$;

-- is_full_disk_error: whether an error means that the volume of the tables is full.
--
-- PostgreSQL gives only ENOSPC a SQLSTATE of its own (errcode_for_file_access() in elog.c). An exceeded quota, and a temporary
-- file that cannot be created, are internal errors. Their text is translated, but has the file's path. broker/db/sqlstate.c
-- has the same test.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_full_disk_error(_sqlstate text, _message text)
RETURNS boolean
LANGUAGE sql STABLE
RETURN (_sqlstate = '53100' OR _sqlstate = 'XX000' AND _message ~ '(base|pg_tblspc)/')
       AND NOT starts_with(_message, 'could not append records')  -- fail_disk_full()
       AND (strpos(_message, 'pgsql_tmp') = 0 OR current_setting('temp_tablespaces') = '');

-- is_disk_full: whether a write has failed lately, and no truncation has returned space since.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_disk_full(_within interval DEFAULT '1 minute')
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT (to_timestamp(pg_sequence_last_value('pgcursus_internal.disk_full_at')) - clock_timestamp() BETWEEN -_within AND _within) IS TRUE
$$;

-- is_reserve_released: whether housekeeping has dropped disk_reserve.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_reserve_released()
RETURNS boolean
LANGUAGE sql STABLE
RETURN to_regclass('pgcursus_internal.disk_reserve') IS NULL;

-- release_disk_reserve: drops disk_reserve. Its space is free once the transaction has committed.
--
-- Returns:   false when it had been released already.
-- Errors:    a warning, which brokers write to their log.
-- Tables:    disk_reserve (dropped), disk_budget (written, locked).
--
-- A broker or maintain() also calls it if it cannot begin its work. A full disk crashes PostgreSQL at the next checkpoint,
-- recovery empties the unlogged tables, and the next log epoch needs new pages for them.
CREATE OR REPLACE FUNCTION pgcursus_internal.release_disk_reserve()
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _bytes bigint;
BEGIN
  PERFORM FROM disk_budget FOR UPDATE;  -- after a crash, all connections arrive at once
  _bytes := pg_relation_size(to_regclass('pgcursus_internal.disk_reserve'));
  IF _bytes IS NULL THEN
    RETURN false;
  END IF;
  RAISE WARNING 'the disk is full: releasing the reserve of % to free the space of deleted records', pg_size_pretty(_bytes);
  PERFORM set_config('synchronous_commit', 'local', true);  -- as check_log_epoch()
  DROP MATERIALIZED VIEW disk_reserve CASCADE;  -- any role can make an object depend on its row type
  UPDATE disk_budget SET (allowance_bytes, planned_bytes, borrowed_bytes, released_at) = (_bytes / 2, 0, 0, clock_timestamp());
  RETURN true;
END
$$;

-- restore_disk_reserve: ends a release of the reserve if that is due, or lets the reserve grow with the storage tables.
--
-- Arguments: _is_needed  housekeeping still has a use for the released space.
-- Tables:    disk_budget (read), and as create_disk_reserve().
--
-- A release ends when truncations have returned enough for a whole reserve. It also ends after a time, with a smaller one,
-- because only an append can show that the disk has been enlarged.
CREATE OR REPLACE FUNCTION pgcursus_internal.restore_disk_reserve(_is_needed boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_release CONSTANT interval := interval '5 minutes';  -- autovacuum comes within one
  _min_bytes   CONSTANT bigint := 1048576::bigint;          -- appends never get the last room for a truncation
  _target      CONSTANT bigint := disk_reserve_target();
  _bytes       CONSTANT bigint := least(_target, spare_disk_bytes());
  _age         CONSTANT interval := (SELECT clock_timestamp() - b.released_at FROM disk_budget b);
BEGIN
  IF is_reserve_released() THEN
    PERFORM create_disk_reserve(greatest(_bytes, _min_bytes))
      WHERE NOT is_disk_full() AND (_bytes = _target OR NOT _is_needed OR (_age BETWEEN interval '0' AND _max_release) IS NOT TRUE);
  ELSIF _bytes > 1.5 * pg_relation_size(to_regclass('pgcursus_internal.disk_reserve')) AND NOT is_disk_full('1 day') THEN
    PERFORM create_disk_reserve(_bytes) WHERE may_lock_out_standbys();
  END IF;
END
$$;

-- create_disk_reserve: creates disk_reserve, or gives it another size.
--
-- Errors:    none. Nothing is changed if it is locked. If others have taken the space, it is no longer spare.
-- Tables:    disk_reserve (created or refreshed), disk_budget (written).
--
-- It is a materialized view because pg_dump and logical replication do not copy its contents, and because dropping it needs
-- no free space, which TRUNCATE does. Four rows fill a page, with bytes that no file system can compress.
--
-- Its query reads the size from disk_budget. With the size in the definition, growth would have to replace the view. That fails a
-- running pg_dump, which cannot lock a materialized view, and makes the schema dumps of one release differ.
CREATE OR REPLACE FUNCTION pgcursus_internal.create_disk_reserve(_bytes bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET default_tablespace = ''
AS $$
DECLARE
  _role text;
BEGIN
  UPDATE disk_budget SET reserve_bytes = _bytes;
  IF NOT is_reserve_released() THEN
    REFRESH MATERIALIZED VIEW disk_reserve;
    RETURN;
  END IF;
  CREATE MATERIALIZED VIEW disk_reserve WITH (autovacuum_enabled = off) AS
  SELECT (SELECT string_agg(sha512(int4send(r) || int4send(n)), NULL) FROM generate_series(1, 31) n) AS filler
    FROM generate_series(1, (SELECT b.reserve_bytes / 8192 * 4 FROM disk_budget b)::int) r;
  FOR _role IN  -- undo ALTER DEFAULT PRIVILEGES
    SELECT CASE a.grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(a.grantee)::text END
      FROM pg_class c, aclexplode(c.relacl) a
     WHERE c.oid = to_regclass('pgcursus_internal.disk_reserve') AND a.grantee <> c.relowner
  LOOP
    EXECUTE format('REVOKE ALL ON disk_reserve FROM %I', _role);
  END LOOP;
EXCEPTION
  WHEN lock_not_available THEN
    NULL;
  WHEN disk_full OR internal_error THEN
    PERFORM report_failed_write(SQLSTATE, SQLERRM);
    UPDATE disk_budget b SET (allowance_bytes, planned_bytes) = (b.borrowed_bytes, 0);
END
$$;

-- disk_reserve_target: the size that disk_reserve should have.
--
-- Returns:   bytes: an eighth of the largest storage table, rounded down to a power of two, from 2 MiB to 64 MiB.
-- Tables:    storage_tables (read).
--
-- Rows that move into free pages still let the indexes grow by about 3 % of their size.
CREATE OR REPLACE FUNCTION pgcursus_internal.disk_reserve_target()
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT 1::bigint << least(26, floor(log(2, greatest(2097152, max(pgcursus_internal.storage_table_size(s.table_number)) / 8)))::int)
    FROM pgcursus_internal.storage_tables s
$$;

-- fail_disk_full: rejects an append while disk_reserve is released.
--
-- Errors:    disk_full.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_disk_full()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'disk_full',
    MESSAGE = 'could not append records: No space left on device',
    DETAIL = 'Housekeeping is using the disk reserve to free the space of deleted records.',
    HINT = 'Retry later. That takes up to five minutes, also if the disk has been enlarged, and needs a running broker.';
END
$$;

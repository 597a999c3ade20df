-- max_storage_bytes: measuring the space in use, and rejecting publishes above the limit.
--
-- Problem
--   pgcursus shares its disk with an application, so an operator must be able to bound its size. Measuring is too slow for each
--   publish. The size of the files is also the wrong measure for tables that reuse the space of deleted rows.
--
-- Design
--   Housekeeping calls measure_storage(), which sets the sequence storage_over_limit. A publish only reads that sequence, and calls
--   check_storage_limit() if it is set. Storage tables count with their files, and the other tables with a sample of their live
--   rows. See docs/operations/disk-space.md#storage-limit.
--
-- Invariants
--   * The second copies of moved rows do not count, so housekeeping never causes a rejection.
--   * The results are in sequences, which ignore snapshots and can be set on a full disk.

-- measure_storage: measures the space in use, and starts or stops the rejection of publishes.
--
-- Arguments: _limit  max_storage_bytes; 0: none.
-- Errors:    a warning when the limit is exceeded and when usage is back under it, which brokers write to their log.
-- Tables:    storage_used, storage_over_limit, storage_first_over_limit (written), broker_limits (locked), disk_budget
--            (read), and as sample_table().
--
-- Storage tables count with their file size, so the limit also holds while an old snapshot prevents their truncation;
-- begin_move() shrinks them. The second copies of moved rows do not count. The other tables do not shrink when rows
-- are deleted, but reuse the space, so they count with their live rows. Those are sampled only when the files are close to
-- the limit. Their free space counts too, except for a quarter of the limit, or the storage tables could take as much again.
-- Measuring takes at most a twentieth of the time.
CREATE OR REPLACE FUNCTION pgcursus_internal.measure_storage(_limit bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _small_table CONSTANT bigint := 262144::bigint;
  _now         CONSTANT timestamptz := clock_timestamp();
  _next_at     CONSTANT timestamptz := nullif(current_setting('pgcursus.measure_storage_at', true), '')::timestamptz;
  _was_over    CONSTANT bigint := coalesce(pg_sequence_last_value('storage_over_limit'), 0);
  _used        bigint := 0::bigint;
  _over        bigint;
  _sizes       record;
BEGIN
  IF _limit > 0 THEN
    IF _next_at BETWEEN _now AND _now + interval '1 minute' THEN  -- if it is later, the clock was set back
      RETURN;
    END IF;
    SELECT sum(f.bytes) FILTER (WHERE f.is_rotated) AS storage_files, sum(f.bytes) FILTER (WHERE NOT f.is_rotated) AS other_files,
           sum(CASE WHEN f.is_rotated THEN 0
                    WHEN f.bytes <= _small_table OR f.total < 0.8 * _limit THEN f.bytes
                    ELSE least(f.bytes, sample_table(f.relation, 1024)) END) AS other_rows
      INTO _sizes
      FROM (SELECT z.*, sum(z.bytes) OVER () AS total FROM table_file_sizes() z) f;
    _used := (_sizes.storage_files - (SELECT b.borrowed_bytes FROM disk_budget b)
              + greatest(_sizes.other_rows, least(_sizes.other_files, _limit) - _limit / 4))::bigint;
    PERFORM set_config('pgcursus.measure_storage_at', (_now + (clock_timestamp() - _now) * 20)::text, false);
  END IF;
  _over := CASE WHEN _used > _limit THEN _used ELSE 0 END;
  -- An idle installation writes no WAL.
  IF _used <> coalesce(pg_sequence_last_value('storage_used'), 0) OR _over <> _was_over THEN
    IF _over > 0 THEN  -- store_broker_limits() may have raised the limit and cleared the flag meanwhile
      PERFORM FROM broker_limits l WHERE l.max_storage_bytes = _limit FOR SHARE SKIP LOCKED;
      IF NOT FOUND THEN
        RETURN;
      END IF;
    END IF;
    IF _was_over = 0 OR pg_sequence_last_value('storage_first_over_limit') IS NULL THEN
      PERFORM setval('storage_first_over_limit', _over) WHERE _over > 0;
    END IF;
    PERFORM setval('storage_used', _used), setval('storage_over_limit', _over);
  END IF;
  IF _over > 0 AND _was_over = 0 THEN
    RAISE WARNING 'rejecting publishes: % bytes are in use, and max_storage_bytes is %', _used, _limit;
  ELSIF _over = 0 AND _was_over > 0 THEN
    RAISE WARNING 'accepting publishes again: max_storage_bytes is no longer exceeded';
  END IF;
END
$$;

-- check_storage_limit: rejects new data while the installation exceeds max_storage_bytes.
--
-- Arguments: _percent  the share of the limit above which the caller's data is rejected; at least 100.
-- Errors:    configuration_limit_exceeded.
-- Tables:    storage_over_limit, broker_limits (read).
--
-- Hot paths test storage_over_limit themselves, and call this only if it is set.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_storage_limit(_percent int DEFAULT 100)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _used  CONSTANT bigint := pg_sequence_last_value('storage_over_limit');
  _limit bigint;
BEGIN
  IF _used > 0 THEN
    _limit := (SELECT l.max_storage_bytes FROM broker_limits l);
    IF _percent = 100 OR _used > _limit::numeric * _percent / 100 THEN
      RAISE EXCEPTION USING ERRCODE = 'configuration_limit_exceeded',
        MESSAGE = format('storage limit exceeded: %s bytes are in use, and max_storage_bytes is %s', _used, _limit),
        HINT = 'Delete topics, records, buckets or objects, shorten retention or a queue''s history, or raise max_storage_bytes.';
    END IF;
  END IF;
END
$$;

-- is_exempt_from_storage_limit: whether a batch of records is accepted although max_storage_bytes is exceeded.
--
-- Returns:   true if all records are tombstones for a compacted topic, and usage has grown by at most a quarter of the
--            limit since it was exceeded.
-- Tables:    topic_definitions, broker_limits, storage_over_limit, storage_first_over_limit (read).
--
-- The allowance does not count from the limit itself, because usage can be far above it at the first measurement.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_exempt_from_storage_limit(_log_id bigint, _keys bytea[], _payloads bytea[])
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id AND t.cleanup_policy LIKE '%compact')
     AND (SELECT bool_and(r.key IS NOT NULL AND r.payload IS NULL) FROM unnest(_keys, _payloads) AS r (key, payload)) IS TRUE
     AND (pg_sequence_last_value('storage_over_limit') - pg_sequence_last_value('storage_first_over_limit')
          > (SELECT l.max_storage_bytes / 4 FROM broker_limits l)) IS NOT TRUE
$$;

-- storage_status: the disk usage of the installation, for health checks, warnings and metrics.
--
-- Returns:   used_bytes   what counts against the limit, as of the last measure_storage(); file_bytes without a limit;
--            file_bytes   the size of all tables on disk;
--            limit_bytes  the max_storage_bytes in effect; 0: none;
--            state        ok, near_limit (above 80 %), over_limit or disk_full;
--            summary      the same as a message.
-- Errors:    none.
-- Tables:    broker_limits, storage_used, storage_over_limit (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_status(
  OUT used_bytes bigint, OUT file_bytes bigint, OUT limit_bytes bigint, OUT state text, OUT summary text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _is_read_only CONSTANT boolean := NOT pg_is_in_recovery()
                                    AND (SELECT s.reset_val = 'on' FROM pg_settings s WHERE s.name = 'default_transaction_read_only');
BEGIN
  limit_bytes := (SELECT l.max_storage_bytes FROM broker_limits l);
  file_bytes := (SELECT sum(z.bytes)::bigint FROM table_file_sizes() z);
  used_bytes := coalesce(nullif(pg_sequence_last_value('storage_used'), 0), file_bytes);
  state := CASE WHEN _is_read_only OR is_reserve_released() OR is_disk_full() THEN 'disk_full'
                WHEN pg_sequence_last_value('storage_over_limit') > 0 THEN 'over_limit'
                WHEN limit_bytes > 0 AND used_bytes > 0.8 * limit_bytes THEN 'near_limit'
                ELSE 'ok' END;
  summary := CASE WHEN _is_read_only THEN 'PostgreSQL is read-only, as a managed service makes it when its disk is nearly full'
                                          ' (default_transaction_read_only is on): '
                  WHEN is_reserve_released() THEN 'the disk of PostgreSQL is full, or was so, and appends are rejected for up to'
                                                  ' five minutes while housekeeping frees space: '
                  WHEN state = 'disk_full' THEN 'the disk of PostgreSQL is full: '
                  WHEN state = 'over_limit' THEN 'publishes are rejected: '
                  WHEN state = 'near_limit' THEN 'close to the limit: '
                  ELSE '' END
             || format('%s in use, and max_storage_bytes is %s', pg_size_pretty(used_bytes),
                       coalesce(pg_size_pretty(nullif(limit_bytes, 0)), 'not set'));
END
$$;

-- table_file_sizes: the disk space of each table of the installation, with its indexes and TOAST table.
--
-- Returns:   is_rotated  whether it is a storage table, whose space returns by truncation.
-- Tables:    pg_class, storage_tables (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.table_file_sizes()
RETURNS TABLE (relation regclass, bytes bigint, is_rotated boolean)
LANGUAGE sql VOLATILE
AS $$
  SELECT c.oid::regclass, pg_total_relation_size(c.oid),
         c.oid IN (SELECT pgcursus_internal.storage_table(s.table_number) FROM pgcursus_internal.storage_tables s)
    FROM pg_class c
   WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r'
$$;

-- sample_table: estimates the space that the visible rows of a table need, with their index entries and TOAST values.
--
-- Arguments: _table  without its children; _pages  how many heap pages to read. A smaller table is read completely.
-- Returns:   bytes.
-- Errors:    none.
-- Tables:    _table (read).
--
-- The seed is fixed, so that an unchanged table gives the same result.
CREATE OR REPLACE FUNCTION pgcursus_internal.sample_table(_table regclass, _pages int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _share CONSTANT float8 := least(1, _pages * current_setting('block_size')::float8 / greatest(pg_relation_size(_table), 1));
  _bytes bigint;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  EXECUTE format('SELECT (coalesce(sum(%s), 0) / $1)::bigint FROM ONLY %s t TABLESAMPLE SYSTEM (100 * $1) REPEATABLE (0)',
                 row_size_expression(_table), _table)
    INTO _bytes
    USING _share;
  RETURN _bytes;
END
$$;

-- row_size_expression: an SQL expression for the space of a row, with its index entries and TOAST values.
--
-- Arguments: _table.
-- Returns:   an expression of type bigint, in which the table has the alias t.
-- Errors:    none.
-- Tables:    pg_attribute, pg_index (read).
--
-- pg_column_size() fetches no TOAST value of a column, but would fetch those of a whole row.
CREATE OR REPLACE FUNCTION pgcursus_internal.row_size_expression(_table regclass)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  -- The tuple header and line pointer, and an entry in each index.
  _overhead CONSTANT bigint := 36 + 48 * (SELECT count(*) FROM pg_index i WHERE i.indrelid = _table);
BEGIN
  RETURN (SELECT format('(%s::bigint + %s)', _overhead, string_agg(format('coalesce(pg_column_size(t.%I), 0)', a.attname), ' + '))
            FROM pg_attribute a
           WHERE a.attrelid = _table AND a.attnum > 0 AND NOT a.attisdropped);
END
$$;

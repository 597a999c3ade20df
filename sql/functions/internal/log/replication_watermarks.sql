-- The high watermark: hiding records that a synchronous standby may lack.
--
-- Problem
--   A record that was appended with acks=1 is visible on the primary before a standby has it. So is a commit whose wait
--   for the standbys was cancelled. A consumer that read such a record could see it disappear in a failover.
--
-- Design
--   high_watermarks stores a limit for a partition with such records. In set_watermark(), an append that does not wait
--   for the standbys sets the limit, and an append that waits lifts it. Readers apply replication_limit().
--
--   A broker advances a limit in two transactions. await_replication() reads the log end offsets and waits for the
--   standbys, and advance_high_watermarks() then stores those offsets. Housekeeping finds the remaining partitions with
--   find_unreplicated(). Before a broker cancels a waiting commit, it calls hold_high_watermarks(). See
--   docs/operations/high-availability.md#the-high-watermark.
--
-- Invariants
--   * The current row of a partition is the last by version and high_watermark (latest_watermark()). A change inserts a
--     row, and no row is updated.
--   * advance_high_watermarks() keeps the version, so a limit that an append has set or lifted in the meantime takes
--     precedence.
--   * hold_high_watermarks() skips one version, so its limit takes precedence over the uncommitted row of the waiting
--     backend.
--   * Readers ignore high_watermarks while synchronous_standby_names is empty, and find_unreplicated() then deletes its
--     rows.

-- set_watermark: maintains a partition's high watermark for an append. prepare_append() calls it while
-- synchronous_standby_names is set.
--
-- Arguments: _log_id, _partition  a partition that the caller has locked; _end_offset  its end before the append.
-- Returns:   true when consumers cannot read the new records until advance_high_watermarks() has covered them.
-- Errors:    none.
-- Tables:    high_watermarks (read, written).
--
-- A transaction that does not wait for the standbys sets a limit before its records, unless there is one already. A
-- transaction that waits lifts the limit: it becomes visible only once the standbys have it, and then they also have
-- all earlier commits.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_watermark(_log_id bigint, _partition int, _end_offset bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _no_limit    CONSTANT bigint := 9223372036854775807;
  _needs_limit CONSTANT boolean := current_setting('synchronous_commit') IN ('off', 'local');
  _version     bigint;
  _has_limit   boolean;
BEGIN
  SELECT coalesce(max(w.version), 0), coalesce(max(w.high_watermark) < _no_limit, false) INTO _version, _has_limit
    FROM pgcursus_internal.latest_watermark(_log_id, _partition) w;
  IF _has_limit <> _needs_limit THEN
    -- Delete earlier versions too: advance_high_watermarks() may have added a row to an already superseded version.
    DELETE FROM pgcursus_internal.high_watermarks w
     WHERE w.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM pgcursus_internal.high_watermarks o
                                WHERE o.log_id = _log_id AND o.partition = _partition AND o.version >= _version - 2
                                  FOR UPDATE SKIP LOCKED));
    INSERT INTO pgcursus_internal.high_watermarks (log_id, partition, version, high_watermark)
    VALUES (_log_id, _partition, _version + 1, CASE WHEN _needs_limit THEN _end_offset ELSE _no_limit END)
        ON CONFLICT DO NOTHING;
  END IF;
  RETURN _needs_limit;
END
$$;

-- high_watermark: the offset up to which consumers read a partition. It is the log end offset unless a synchronous
-- standby may lack the last records.
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; NULL when the partition does not exist.
-- Errors:    none.
-- Tables:    as partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.high_watermark(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT t.high_watermark FROM partition_tail(_log_id, _partition) t);
END
$$;

-- replication_limit: the offset at which consumers stop because the synchronous standbys may lack what follows.
--
-- Arguments: _log_id, _partition; _read_committed  the consumer's isolation level.
-- Returns:   the offset, which may be beyond the end; NULL: no limit.
-- Errors:    none.
-- Tables:    high_watermarks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.replication_limit(_log_id bigint, _partition int, _read_committed boolean)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT least(w.high_watermark, CASE WHEN _read_committed THEN w.stable_offset END)
            FROM pgcursus_internal.latest_watermark(_log_id, _partition) w);
END
$$;

-- latest_watermark: a partition's current row in high_watermarks.
--
-- Arguments: _log_id, _partition.
-- Returns:   at most one row.
-- Errors:    none.
-- Tables:    high_watermarks (read).
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.latest_watermark(_log_id bigint, _partition int)
RETURNS SETOF pgcursus_internal.high_watermarks
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT w.*
    FROM pgcursus_internal.high_watermarks w
   WHERE w.log_id = _log_id AND w.partition = _partition
   ORDER BY w.version DESC, w.high_watermark DESC
   LIMIT 1
$$;

-- await_replication: the first of two steps that advance high watermarks. It reads the ends of partitions, and makes
-- its transaction wait for the synchronous standbys, which then have every record below those ends.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   the arguments for advance_high_watermarks(): the partitions whose high watermark is behind, with the
--            version of the watermark and the end offset. log_ids is NULL when there are none, or a standby is known to
--            be missing.
-- Errors:    none.
-- Tables:    high_watermarks (read), and as partition_tail().
--
-- Two steps are needed because a commit becomes visible even if its wait for the standbys is cancelled.
CREATE OR REPLACE FUNCTION pgcursus_internal.await_replication(
  _log_ids bigint[], _partitions int[],
  OUT log_ids bigint[], OUT partitions int[], OUT versions bigint[], OUT end_offsets bigint[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
BEGIN
  SELECT array_agg(q.log_id), array_agg(q.partition), array_agg(w.version), array_agg(t.end_offset)
    INTO log_ids, partitions, versions, end_offsets
    FROM unnest(_log_ids, _partitions) AS q (log_id, partition)
   CROSS JOIN LATERAL latest_watermark(q.log_id, q.partition) w
   CROSS JOIN LATERAL partition_tail(q.log_id, q.partition) t
   WHERE w.high_watermark < t.end_offset;
  IF log_ids IS NULL THEN
    RETURN;
  ELSIF NOT begin_durable_appends() THEN
    log_ids := NULL;
  END IF;
END
$$;

-- advance_high_watermarks: lets consumers read the records that the synchronous standbys are known to have.
--
-- Arguments: the results of await_replication(), whose transaction has committed without its wait being cancelled.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    high_watermarks (read, written).
--
-- The version stays, so a limit that an append has set or lifted in the meantime takes precedence. The commit waits for
-- the standbys too, or a failover could take back a high watermark that clients have seen.
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_high_watermarks(
  _log_ids bigint[], _partitions int[], _versions bigint[], _end_offsets bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  -- A row that is locked is being replaced by another transaction.
  WITH replaced AS (
    SELECT o.ctid AS row_id, q.*
      FROM unnest(_log_ids, _partitions, _versions, _end_offsets) AS q (log_id, partition, version, end_offset)
     CROSS JOIN LATERAL latest_watermark(q.log_id, q.partition) w
      JOIN high_watermarks o
        ON (o.log_id, o.partition, o.version, o.high_watermark) = (w.log_id, w.partition, w.version, w.high_watermark)
     WHERE w.version = q.version AND w.high_watermark < q.end_offset
       FOR UPDATE OF o SKIP LOCKED
  ), deleted AS (
    DELETE FROM high_watermarks w WHERE w.ctid = ANY (ARRAY(SELECT r.row_id FROM replaced r))
  )
  INSERT INTO high_watermarks (log_id, partition, version, high_watermark)
  SELECT r.log_id, r.partition, r.version, r.end_offset FROM replaced r
      ON CONFLICT DO NOTHING;
END
$$;

-- find_unreplicated: a housekeeping step that notifies the brokers of lagging high watermarks. A broker advances those
-- of its own appends at once. This step covers the appends of SQL clients and of crashed brokers, and those made while
-- a standby was unavailable.
--
-- Arguments: _advances  no broker is live, so the step advances the high watermarks itself. Like an append of the
--              relay, that becomes visible only when the standbys have it, unless the commit's wait is cancelled.
-- Returns:   done  the partitions that were reported; more  whether there are others to check.
-- Errors:    none.
-- Tables:    high_watermarks (read; cleared while there are no synchronous standbys), and as partition_tail() and
--            advance_high_watermarks().
--
-- The session remembers the last partition that it checked, so that nothing is written.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_unreplicated(_advances boolean DEFAULT false, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _last       CONSTANT bigint[] := nullif(current_setting('pgcursus.last_watermark', true), '')::bigint[];
  _row        pgcursus_internal.high_watermarks;
  _log_ids    bigint[];
  _partitions int[];
BEGIN
  done := 0;
  more := false;
  PERFORM set_config('synchronous_commit', 'off', true);
  IF current_setting('synchronous_standby_names') = '' THEN
    DELETE FROM high_watermarks w WHERE w.ctid = ANY (ARRAY(SELECT o.ctid FROM high_watermarks o FOR UPDATE SKIP LOCKED));
    RETURN;
  END IF;
  _row.log_id := coalesce(_last[1], 9223372036854775807);
  _row.partition := coalesce(_last[2], 0)::int;
  FOR _checked IN 1 .. 500 LOOP
    SELECT w.* INTO _row
      FROM high_watermarks w
     WHERE (w.log_id, w.partition) < (_row.log_id, _row.partition)
     ORDER BY w.log_id DESC, w.partition DESC, w.version DESC, w.high_watermark DESC
     LIMIT 1;
    more := FOUND;
    EXIT WHEN NOT more;
    IF _row.high_watermark < 9223372036854775807 AND _row.high_watermark < partition_end(_row.log_id, _row.partition) THEN
      _log_ids := _log_ids || _row.log_id;
      _partitions := _partitions || _row.partition;
      done := done + 1;
    END IF;
  END LOOP;
  IF NOT _advances THEN
    PERFORM notify_brokers('control', format('unreplicated %s %s', p.log_id, p.partition))
       FROM unnest(_log_ids, _partitions) AS p (log_id, partition);
  ELSIF done > 0 THEN
    PERFORM set_config('synchronous_commit', 'on', true);
    PERFORM advance_high_watermarks(r.log_ids, r.partitions, r.versions, r.end_offsets)
       FROM await_replication(_log_ids, _partitions) r
      WHERE r.log_ids IS NOT NULL;
  END IF;
  PERFORM set_config('pgcursus.last_watermark', CASE WHEN more THEN ARRAY[_row.log_id, _row.partition]::text ELSE '' END, false);
END
$$;

-- hold_high_watermarks: keeps consumers from reading the appends of a backend whose wait for the synchronous standbys
-- is about to be cancelled. Cancelling makes its commit visible although no standby may have it.
--
-- Arguments: _pid  the backend. Call this in a transaction of its own, before cancelling or terminating the backend.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    pg_locks (read), high_watermarks (read, written), and as partition_tail() and first_unstable_offset().
--
-- The backend still holds the locks of its partitions. Its uncommitted transaction may have inserted the next version
-- in high_watermarks, so this function skips one version. The backend may also be ending producers' transactions, so
-- the last stable offset is held too.
CREATE OR REPLACE FUNCTION pgcursus_internal.hold_high_watermarks(_pid int)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  INSERT INTO high_watermarks (log_id, partition, version, high_watermark, stable_offset)
  SELECT k.log_id, k.partition, coalesce(w.version, 0) + 2, t.high_watermark, least(x.first_offset, w.stable_offset)
    FROM pg_locks l
   CROSS JOIN LATERAL (SELECT l.classid::bigint << 32 | l.objid::bigint AS key) a
   CROSS JOIN LATERAL (SELECT a.key >> 16 & 4294967295 AS log_id, (a.key & 65535)::int AS partition) k
   CROSS JOIN LATERAL partition_tail(k.log_id, k.partition) t
    LEFT JOIN LATERAL latest_watermark(k.log_id, k.partition) w ON true
    LEFT JOIN LATERAL first_unstable_offset(k.log_id, k.partition) x ON true
   WHERE l.pid = _pid AND l.locktype = 'advisory' AND l.objsubid = 1 AND l.granted
     AND a.key = partition_lock_key(k.log_id, k.partition)
      ON CONFLICT DO NOTHING;
END
$$;

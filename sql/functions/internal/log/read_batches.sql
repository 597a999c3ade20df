-- Reading stored batches, for brokers and queues.
--
-- Problem
--   A fetch needs a partition's batches together with its bounds, its leader epoch and the outcomes of transactions,
--   and all of these must agree. It must stay within a byte limit without loading the rows that exceed it. Most fetches
--   read the end of the log, where a query on all nine storage tables would double the cost.
--
-- Design
--   fetch_batches() reads the bounds, chooses a range of rows by their sizes alone, and then returns those rows. For an
--   offloaded offset it returns the locations of remote blocks instead (log/read_remote.sql). fetch_tails() reads the
--   newest batches of many partitions for a broker's tail cache.
--
--   batch_start() and batches_between() locate rows for other SQL functions. Like fetch_batches(), they try
--   newest_batches before record_batches. See docs/internals/architecture.md#fetch-path.
--
-- Invariants
--   * fetch_batches() is STABLE, so its bounds and its rows come from one snapshot, even while rows are moved or
--     merged.
--   * If the newest storage table has a row of a partition, it also has all later rows. Reading only that table relies
--     on this.
--   * fetch_batches() returns no batch from the high watermark on. It reports a transaction as open while the
--     synchronous standbys may lack the outcome, because brokers cache outcomes.
--   * On the primary at READ COMMITTED, fetch_batches() does not read batch_storage_guard, so a fetch never queues
--     behind housekeeping's lock on that view.

-- fetch_batches: reads a partition's batches from an offset, together with its bounds, in one snapshot.
--
-- Arguments: _log_id, _partition, _from_offset;
--            _max_records   stop after this many records at or after _from_offset; 0: return only the bounds;
--            _max_bytes     limit on the sum of byte_count; the first batch is always returned;
--            _known_stable  a last stable offset that the caller has seen, or 0;
--            _committed     return only batches below the last stable offset;
--            _known_epoch   the leader epoch in which the caller reached _from_offset; negative: unknown.
-- Returns:   the batches in order, from the one that contains or follows _from_offset; none if _from_offset is below
--              local_start_offset. Without batches, one row whose batch columns are NULL.
--            earliest_offset    the log start offset;
--            remote_blocks      if _from_offset is only in remote storage, the block_location() of its block and of the
--              next 39; otherwise NULL;
--            log_is_current     false if no topic has this log. The bounds are NULL then, or if there is no such
--              partition;
--            end_offset         the high watermark, which no returned batch reaches; log_end_offset may be greater;
--            stable_offset      the last stable offset, at most end_offset;
--            log_epoch          the current epoch; batch_epoch  the epoch of the batch's last record. Neither is below
--              partition_states.first_epoch;
--            known_epoch_end    the offset at which _known_epoch ended, or NULL (end_of_epoch());
--            transaction_state  open, committed, aborted or NULL. An outcome that the synchronous standbys may lack is
--              reported as open, because brokers cache it;
--            producer_epoch     the epoch of the batch's transaction if it has one, otherwise the batch's own.
-- Errors:    as check_storage_snapshot().
-- Tables:    topic_definitions, partition_states, newest_batches, record_batches, transaction_states,
--            transaction_partitions, stable_offset_floors, remote_objects (read), and as epochs_between().
--
-- The index of unresolved transactions keeps dead entries while an old snapshot exists. The last stable offset never
-- decreases, so _known_stable lets the search skip them. Without it, the search starts as in first_unstable_offset().
--
-- STABLE, so every statement uses the caller's snapshot. The first loop reads no array column; only returned rows are
-- detoasted, as they are sent.
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_batches(
  _log_id bigint, _partition int, _from_offset bigint, _max_records bigint, _max_bytes bigint,
  _known_stable bigint DEFAULT 0, _committed boolean DEFAULT false, _known_epoch int DEFAULT -1)
RETURNS TABLE (
  log_is_current boolean, earliest_offset bigint, end_offset bigint, stable_offset bigint,
  base_offset bigint, last_offset bigint, record_count int,
  appended_at timestamptz, kind smallint, producer_id text,
  producer_epoch bigint, first_sequence bigint, last_sequence bigint, transaction_id bigint,
  transaction_state text, offset_deltas int[], payloads bytea[], keys bytea[],
  timestamps bigint[], sequences bigint[], producer_ids text[], producer_epochs bigint[],
  event_types text[], schema_versions bigint[], aggregate_versions bigint[], event_ids text[],
  payload_digests text[], metadata text[], transactional_id text, headers bytea[], append_delays bigint[],
  batch_epoch int, log_end_offset bigint, log_epoch int, known_epoch_end bigint, compression smallint,
  packed bytea, packed_timestamp bigint, packed_skip int, max_timestamp bigint, local_start_offset bigint,
  remote_blocks bytea[])
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 8
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _first_base bigint;  -- base offsets of the first and last batch to return
  _last_base  bigint;
  _records    bigint := 0::bigint;
  _bytes      bigint := 0::bigint;
  _overhead   bigint := 0::bigint;  -- even empty records take memory in a broker
  _limit      bigint;
  _batches    pg_catalog.refcursor;
  _base       bigint;  -- the cursor's row. Variables cost less than the fields of a record
  _last       bigint;
  _count      bigint;
  _size       bigint;
  _is_newest  boolean;
  _first_epoch int;
  _last_offset bigint;  -- of the last batch
  _epochs     int[];    -- from epochs_between(); NULL if the log has only its first epoch
  _epoch_ends bigint[];
  _found      pg_catalog.record;
  _committed_limit bigint;
BEGIN
  IF pg_is_in_recovery() OR current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM FROM batch_storage_guard;
  END IF;
  SELECT true, p.log_start_offset, p.earliest_offset, p.end_offset,
         greatest((SELECT max(e.epoch) FROM log_epochs e), p.first_epoch), p.first_epoch,
         (SELECT x.first_offset
            FROM transaction_partitions x
           WHERE x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved
             AND x.first_offset >= coalesce(nullif(_known_stable, 0),
                                            (SELECT max(f.stable_offset) FROM stable_offset_floors f
                                              WHERE f.log_id = _log_id AND f.partition = _partition), 0)
           ORDER BY x.first_offset
           LIMIT 1)
    INTO log_is_current, earliest_offset, local_start_offset, log_end_offset, log_epoch, _first_epoch, stable_offset
    FROM topic_definitions t
    LEFT JOIN partition_tail(_log_id, _partition) p ON true
   WHERE t.log_id = _log_id;
  log_is_current := coalesce(log_is_current, false);
  end_offset := log_end_offset;
  _committed_limit := log_end_offset;
  IF current_setting('synchronous_standby_names') <> '' THEN
    SELECT p.high_watermark, p.committed_limit INTO end_offset, _committed_limit FROM partition_tail(_log_id, _partition) p;
  END IF;
  IF _known_epoch BETWEEN 0 AND log_epoch - 1 THEN
    known_epoch_end := (end_of_epoch(_log_id, _partition, _known_epoch)).end_offset;
  END IF;
  stable_offset := least(stable_offset, _committed_limit);
  _limit := CASE WHEN _committed THEN stable_offset ELSE end_offset END;

  IF _from_offset >= earliest_offset AND _from_offset < local_start_offset THEN
    remote_blocks := ARRAY(SELECT r.location FROM remote_blocks(_log_id, _partition, _from_offset, local_start_offset, 40) r);
  ELSIF _max_records > 0 AND _from_offset >= local_start_offset AND _from_offset < _limit THEN
    -- A consumer at the tail usually lacks only this row, and needs no loop.
    SELECT b.base_offset, CASE WHEN b.last_offset + 1 >= _limit THEN b.base_offset END, b.last_offset
      INTO _first_base, _last_base, _last_offset
      FROM newest_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset BETWEEN local_start_offset AND _from_offset
     ORDER BY b.base_offset DESC
     LIMIT 1;
    _is_newest := FOUND;
  END IF;
  IF _is_newest IS NOT NULL AND _last_base IS NULL THEN
    IF _is_newest THEN
      OPEN _batches FOR
      SELECT b.base_offset, b.last_offset, b.record_count::bigint, b.byte_count::bigint
        FROM newest_batches b
       WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _first_base
         AND b.base_offset < _limit AND b.last_offset >= _from_offset
       ORDER BY b.base_offset;
    ELSE
      OPEN _batches FOR
      SELECT b.base_offset, b.last_offset, b.record_count::bigint, b.byte_count::bigint
        FROM record_batches b
       WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _limit AND b.last_offset >= _from_offset
         AND b.base_offset >= coalesce((SELECT f.base_offset
                                          FROM record_batches f
                                         WHERE f.log_id = _log_id AND f.partition = _partition
                                           AND f.base_offset BETWEEN local_start_offset AND _from_offset
                                         ORDER BY f.base_offset DESC
                                         LIMIT 1), _from_offset)
       ORDER BY b.base_offset;
    END IF;
    LOOP
      FETCH _batches INTO _base, _last, _count, _size;
      EXIT WHEN NOT FOUND;
      _bytes := _bytes + _size;
      _overhead := _overhead + 256 + 8 * _count;
      IF _last_base IS NULL THEN
        _first_base := _base;
        -- Records before _from_offset do not count towards the limit.
        _records := least(0, _base - _from_offset);
      ELSIF _bytes > _max_bytes OR _overhead > greatest(_max_bytes, 1048576) THEN
        EXIT;
      END IF;
      _last_base := _base;
      _last_offset := _last;
      _records := _records + _count;
      EXIT WHEN _records >= _max_records;
    END LOOP;
    CLOSE _batches;
  END IF;

  IF _last_base IS NULL THEN
    RETURN NEXT;
    RETURN;
  END IF;
  IF log_epoch > _first_epoch THEN
    _found := epochs_between(_log_id, _partition, _from_offset, _last_offset, log_epoch);
    _epochs := _found.epochs;
    _epoch_ends := _found.ends;
  END IF;
  -- Both branches run the same query. Reading only the newest storage table costs half as much.
  -- OFFSET 0 forces an index lookup for each batch. A plain join that was planned while transaction_states had a few rows reads
  -- all of that table instead, which is 200 pages for 10,000 transactions.
  IF _is_newest THEN
    RETURN QUERY
    SELECT log_is_current, earliest_offset, end_offset, stable_offset,
           b.base_offset, b.last_offset, b.record_count, b.appended_at, b.kind, b.producer_id,
           coalesce(x.producer_epoch, b.producer_epoch), b.first_sequence, b.last_sequence, b.transaction_id,
           CASE WHEN b.transaction_id IS NULL THEN NULL
                WHEN x.state IN ('committed', 'aborted') AND b.base_offset < _committed_limit THEN x.state
                -- Includes prepared and unknown transactions: exposing records cannot be undone.
                ELSE 'open'
           END,
           b.offset_deltas, b.payloads, b.keys, b.timestamps, b.sequences, b.producer_ids,
           b.producer_epochs, b.event_types, b.schema_versions, b.aggregate_versions, b.event_ids,
           b.payload_digests, b.metadata, x.transactional_id, b.headers, b.append_delays,
           greatest(_epochs[1 + width_bucket(b.last_offset, _epoch_ends)], _first_epoch),
           log_end_offset, log_epoch, known_epoch_end, b.compression, b.packed, b.packed_timestamp, b.packed_skip,
           b.max_timestamp, local_start_offset, remote_blocks
      FROM newest_batches b
      LEFT JOIN LATERAL (SELECT s.* FROM transaction_states s WHERE s.transaction_id = b.transaction_id OFFSET 0) x ON true
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset BETWEEN _first_base AND _last_base
     ORDER BY b.base_offset;
  ELSE
    RETURN QUERY
    SELECT log_is_current, earliest_offset, end_offset, stable_offset,
           b.base_offset, b.last_offset, b.record_count, b.appended_at, b.kind, b.producer_id,
           coalesce(x.producer_epoch, b.producer_epoch), b.first_sequence, b.last_sequence, b.transaction_id,
           CASE WHEN b.transaction_id IS NULL THEN NULL
                WHEN x.state IN ('committed', 'aborted') AND b.base_offset < _committed_limit THEN x.state
                ELSE 'open'
           END,
           b.offset_deltas, b.payloads, b.keys, b.timestamps, b.sequences, b.producer_ids,
           b.producer_epochs, b.event_types, b.schema_versions, b.aggregate_versions, b.event_ids,
           b.payload_digests, b.metadata, x.transactional_id, b.headers, b.append_delays,
           greatest(_epochs[1 + width_bucket(b.last_offset, _epoch_ends)], _first_epoch),
           log_end_offset, log_epoch, known_epoch_end, b.compression, b.packed, b.packed_timestamp, b.packed_skip,
           b.max_timestamp, local_start_offset, remote_blocks
      FROM record_batches b
      LEFT JOIN LATERAL (SELECT s.* FROM transaction_states s WHERE s.transaction_id = b.transaction_id OFFSET 0) x ON true
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset BETWEEN _first_base AND _last_base
     ORDER BY b.base_offset;
  END IF;
END
$$;

-- fetch_tails: reads the newest batches of several partitions, for a broker's cache.
--
-- Arguments: _log_ids, _partitions, _from_offsets  parallel arrays;
--            _max_bytes  limit on the size of all batches.
-- Returns:   batches that begin at or after the offsets, with the columns as in fetch_batches().
-- Errors:    none.
-- Tables:    partition_states, newest_batches, log_epochs, log_epoch_ends (read), and as replication_limit().
--
-- It returns only batches of the current log epoch and the newest storage table that belong to no transaction, and at most 64
-- of a partition. A missing batch says nothing about the log: consumers get it from fetch_batches().
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_tails(
  _log_ids bigint[], _partitions int[], _from_offsets bigint[], _max_bytes bigint)
RETURNS TABLE (
  log_id bigint, partition int, base_offset bigint, last_offset bigint, record_count int, appended_at timestamptz,
  kind smallint, producer_id text, producer_epoch bigint, first_sequence bigint, last_sequence bigint, offset_deltas int[],
  payloads bytea[], keys bytea[], timestamps bigint[], sequences bigint[], producer_ids text[], producer_epochs bigint[],
  event_types text[], schema_versions bigint[], aggregate_versions bigint[], event_ids text[], payload_digests text[],
  metadata text[], headers bytea[], append_delays bigint[], compression smallint, packed bytea, packed_timestamp bigint,
  packed_skip int, max_timestamp bigint, batch_epoch int)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 8
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _has_standbys CONSTANT boolean := current_setting('synchronous_standby_names') <> '';
BEGIN
  RETURN QUERY
  SELECT b.log_id, b.partition, b.base_offset, b.last_offset, b.record_count, b.appended_at, b.kind, b.producer_id,
         b.producer_epoch, b.first_sequence, b.last_sequence, b.offset_deltas, b.payloads, b.keys, b.timestamps, b.sequences,
         b.producer_ids, b.producer_epochs, b.event_types, b.schema_versions, b.aggregate_versions, b.event_ids,
         b.payload_digests, b.metadata, b.headers, b.append_delays, b.compression, b.packed, b.packed_timestamp,
         b.packed_skip, b.max_timestamp, greatest((SELECT max(e.epoch) FROM log_epochs e), b.first_epoch)
    FROM (SELECT n.*, sum(n.byte_count + 256 + 8 * n.record_count) OVER (ROWS UNBOUNDED PRECEDING) AS total_bytes
            FROM unnest(_log_ids, _partitions, _from_offsets) AS w (log_id, partition, from_offset)
           CROSS JOIN LATERAL (
                 SELECT n.*, p.first_epoch
                   FROM partition_states p
                  CROSS JOIN LATERAL (
                        SELECT n.*
                          FROM newest_batches n
                         WHERE n.log_id = w.log_id AND n.partition = w.partition
                           AND n.base_offset >= greatest(w.from_offset, p.earliest_offset,
                                                         (SELECT e.end_offset FROM log_epoch_ends e
                                                           WHERE e.log_id = w.log_id AND e.partition = w.partition
                                                           ORDER BY e.epoch DESC, e.by_append DESC LIMIT 1))
                           AND n.base_offset < coalesce(CASE WHEN _has_standbys THEN replication_limit(w.log_id, w.partition, true) END,
                                                        9223372036854775807)
                         ORDER BY n.base_offset
                         LIMIT 64) n
                  WHERE p.log_id = w.log_id AND p.partition = w.partition AND n.transaction_id IS NULL
                 OFFSET 0) n) b  -- not flattened, so that each partition is an index lookup
   WHERE b.total_bytes <= _max_bytes;
END
$$;

-- batches_between: returns the stored rows of a partition that may have offsets in [_from, _end), in order.
--
-- Arguments: _max_rows  NULL: no limit.
-- Returns:   the columns that queues read. The first row may end before _from.
-- Tables:    newest_batches, record_batches (read).
--
-- A query on record_batches opens every storage table, so the newest one is tried first. If it has a row that starts at or
-- before _from, it has all later ones too.
CREATE OR REPLACE FUNCTION pgcursus_internal.batches_between(_log_id bigint, _partition int, _from bigint, _end bigint, _max_rows bigint)
RETURNS TABLE (
  base_offset bigint, last_offset bigint, record_count int, byte_count int, kind smallint, transaction_id bigint,
  appended_at timestamptz, offset_deltas int[], keys bytea[], payloads bytea[], timestamps bigint[], event_types text[],
  schema_versions bigint[], aggregate_versions bigint[], metadata text[], headers bytea[], append_delays bigint[])
LANGUAGE plpgsql STABLE ROWS 10
AS $$
BEGIN
  RETURN QUERY
  SELECT b.base_offset, b.last_offset, b.record_count, b.byte_count, b.kind, b.transaction_id, b.appended_at, b.offset_deltas,
         b.keys, b.payloads, b.timestamps, b.event_types, b.schema_versions, b.aggregate_versions, b.metadata, b.headers, b.append_delays
    FROM newest_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _end
     AND b.base_offset >= (SELECT f.base_offset
                             FROM newest_batches f
                            WHERE f.log_id = _log_id AND f.partition = _partition AND f.base_offset <= _from
                            ORDER BY f.base_offset DESC
                            LIMIT 1)
   ORDER BY b.base_offset
   LIMIT _max_rows;
  IF NOT FOUND THEN
    RETURN QUERY
    SELECT b.base_offset, b.last_offset, b.record_count, b.byte_count, b.kind, b.transaction_id, b.appended_at, b.offset_deltas,
           b.keys, b.payloads, b.timestamps, b.event_types, b.schema_versions, b.aggregate_versions, b.metadata, b.headers, b.append_delays
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _end
       AND b.base_offset >= (SELECT coalesce(batch_start(_log_id, _partition, _from), _from))
     ORDER BY b.base_offset
     LIMIT _max_rows;
  END IF;
END
$$;

-- batch_start: returns the base offset of the last row that starts at or before _offset; NULL if there is none.
--
-- Tables:    newest_batches, record_batches (read).
--
-- A query on record_batches opens every storage table, so the newest one is tried first. Call it in a subquery of its
-- own: as a plain index condition, it would be evaluated once per storage table.
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_start(_log_id bigint, _partition int, _offset bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _start bigint;
BEGIN
  SELECT b.base_offset INTO _start
    FROM newest_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset <= _offset
   ORDER BY b.base_offset DESC
   LIMIT 1;
  IF NOT FOUND THEN
    SELECT b.base_offset INTO _start
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset <= _offset
     ORDER BY b.base_offset DESC
     LIMIT 1;
  END IF;
  RETURN _start;
END
$$;

-- The compaction index, and the pass that removes superseded records.
--
-- Problem
--   Compaction needs the offset of the newest record of each key. Kafka builds that map in memory for each pass. Here a
--   pass consists of many short transactions, which different sessions may run, so the map must be in a table. Removing
--   records must also leave offsets and duplicate detection intact.
--
-- Design
--   index_latest() adds a chunk of a closed segment to latest_keys, and unindex_latest() removes the entries of records
--   that retention deletes. The difference between keyed_bytes and latest_bytes in the cleaner state tells how much a
--   pass can remove.
--
--   compact_batches() looks up each key of a chunk in the index. It deletes the rows that lose all their records, and
--   rewrites the others with keep_records(). compact_markers() then removes the markers of transactions that have no
--   record left, and merge_empty_segments() joins the segments that have no rows.
--
-- Invariants
--   * Rows are indexed in offset order, so a new entry in latest_keys always replaces the existing one (indexed_offset
--     in index_latest()). A record of an aborted transaction supersedes nothing.
--   * Only its key, its offset and the outcome of its transaction decide whether a record stays, and never the client that
--     wrote it. compact_batches() saves the producer's state before it deletes a row, and keeps the partition's last record.
--   * A row that keep_records() rewrites keeps its offset range and its sequence range. The function must filter every
--     column of record_batches that has one element per record.
--   * A tombstone stays for delete.retention.ms after the removal of the last older record of its key, because
--     compact_batches() renews deleted_at when it meets such a record.
--   * finish_chunk() calls notify_trimmed() after any change, so that brokers discard their cached batches.

-- compact_batches: compacts the next chunk of rows of a compaction pass.
--
-- Arguments: _cleaner  from lock_cleaner_state(), with a pass in progress;
--            _before  tombstones with an earlier deleted_at may be removed.
-- Returns:   cleaner  the new state, in which pass_offset and pass_end are NULL if the pass has finished;
--            done  the number of rows rewritten or deleted; records, bytes  the amounts removed.
-- Errors:    none.
-- Tables:    record_batches, log_segments, partition_states, latest_keys (written), transaction_states (read), and as
--            save_producer_states(), compact_markers(), forget_compacted_jobs() and merge_empty_segments().
--
-- Once index_latest() has indexed its key, a record is removed if a closed segment has a later record with that key, or
-- if its transaction was aborted.
--
-- A tombstone is removed when delete.retention.ms has passed since the last older record of its key was removed: a
-- consumer that has read such a record has that long to reach the tombstone.
--
-- The partition's last record is always kept, so that consumers reach the end offset. A partly compacted row keeps its
-- offset and sequence ranges, which lookups and duplicate detection depend on.
--
-- Each key is looked up. A join may read all keys of the partition for each row, if the statistics show few of them.
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_batches(
  _cleaner pgcursus_internal.cleaner_states, _before timestamptz, OUT cleaner pgcursus_internal.cleaner_states, OUT done bigint, OUT records bigint,
  OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _segment     log_segments := segment_at(_cleaner.log_id, _cleaner.partition, _cleaner.pass_offset);
  _end         bigint := least(_segment.end_offset, _cleaner.pass_end);
  _to          bigint := coalesce(chunk_end(_cleaner.log_id, _cleaner.partition, _cleaner.pass_offset, _end, compaction_chunk_records()), _end);
  _last        bigint := last_record_offset(_cleaner.log_id, _cleaner.partition);
  _empty_bases bigint[] := ARRAY[]::bigint[];
  _freed       bigint;
  _batch       record;
  _markers     record;
BEGIN
  cleaner := _cleaner;
  done := 0;
  records := 0;
  bytes := 0;
  IF coalesce(cleaner.deleted_since, cleaner.last_deleted_at) IS NOT NULL THEN
    UPDATE latest_keys k
       SET deleted_at = clock_timestamp()
     WHERE k.ctid = ANY (ARRAY(
             SELECT (SELECT l.ctid
                       FROM latest_keys l
                      WHERE l.log_id = _cleaner.log_id AND l.partition = _cleaner.partition AND l.record_key = short_key(e.key)
                        AND l.deleted_at IS NOT NULL AND l.record_offset > b.base_offset + coalesce(e.offset_delta, e.n - 1))
               FROM record_batches b
              CROSS JOIN LATERAL unnest(b.keys, b.offset_deltas) WITH ORDINALITY AS e (key, offset_delta, n)
              WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
                AND b.base_offset >= _cleaner.pass_offset AND b.base_offset < _to AND e.key IS NOT NULL));
  END IF;
  FOR _batch IN
    SELECT b.base_offset, j.*
      FROM record_batches b
      -- OFFSET 0: see fetch_batches().
      LEFT JOIN LATERAL (SELECT s.* FROM transaction_states s WHERE s.transaction_id = b.transaction_id OFFSET 0) x ON true
     CROSS JOIN LATERAL (
           SELECT array_agg(NOT r.is_removed) AS keep,
                  count(*) FILTER (WHERE NOT r.is_removed) AS kept_count,
                  count(*) FILTER (WHERE r.is_removed) AS removed_count,
                  sum(r.byte_count) FILTER (WHERE r.is_removed) AS removed_bytes,
                  array_agg(r.record_key) FILTER (WHERE r.is_removed AND r.is_newest) AS removed_keys,
                  min(r.deleted_at) FILTER (WHERE r.is_newest AND NOT r.is_last AND r.deleted_at >= _before) AS deleted_since,
                  min(r.deleted_at) FILTER (WHERE r.is_newest AND r.is_last) AS last_deleted_at
             FROM (SELECT e.byte_count, k.record_key, k.deleted_at, k.record_offset = o.record_offset AS is_newest,
                          o.record_offset = _last AS is_last,
                          is_obsolete(e.key, o.record_offset, _last => _last, _transaction_state => x.state, _newest => k.record_offset,
                                      _is_due_tombstone => k.deleted_at < _before) AS is_removed
                     FROM (SELECT unnest(record_sizes(b)), unnest(b.keys), unnest(b.offset_deltas), generate_series(1, b.record_count))
                          AS e (byte_count, key, offset_delta, n)
                    CROSS JOIN LATERAL (SELECT b.base_offset + coalesce(e.offset_delta, e.n - 1) AS record_offset) o
                     LEFT JOIN LATERAL (
                          SELECT l.record_key, l.record_offset, l.deleted_at
                            FROM latest_keys l
                           WHERE l.log_id = _cleaner.log_id AND l.partition = _cleaner.partition
                             AND l.record_key = short_key(e.key)
                          OFFSET 0) k ON true
                   OFFSET 0) r) j
     WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
       AND b.base_offset >= _cleaner.pass_offset AND b.base_offset < _to
       AND b.kind = batch_kind('data') AND b.keys IS NOT NULL
       AND (j.removed_count > 0 OR j.deleted_since IS NOT NULL OR j.last_deleted_at IS NOT NULL)
  LOOP
    cleaner.pass_deleted_since := least(cleaner.pass_deleted_since, _batch.deleted_since);
    cleaner.last_deleted_at := coalesce(_batch.last_deleted_at, cleaner.last_deleted_at);
    CONTINUE WHEN _batch.removed_count = 0;
    IF _batch.removed_keys IS NOT NULL THEN
      WITH gone AS (
        DELETE FROM latest_keys k
         WHERE k.log_id = cleaner.log_id AND k.partition = cleaner.partition AND k.record_key = ANY (_batch.removed_keys)
        RETURNING k.byte_count)
      SELECT sum(g.byte_count) INTO _freed FROM gone g;
      cleaner.latest_bytes := cleaner.latest_bytes - _freed;
    END IF;
    done := done + 1;
    records := records + _batch.removed_count;
    bytes := bytes + _batch.removed_bytes;
    IF _batch.kept_count = 0 THEN
      _empty_bases := _empty_bases || _batch.base_offset;
    ELSE
      PERFORM keep_records(cleaner.log_id, cleaner.partition, _batch.base_offset, _batch.keep,
                           _batch.removed_bytes);
    END IF;
  END LOOP;
  PERFORM delete_batches(cleaner.log_id, cleaner.partition, _empty_bases);
  PERFORM forget_compacted_jobs(cleaner.log_id, cleaner.partition, cleaner.pass_offset, _to);
  _markers := compact_markers(cleaner.log_id, cleaner.partition, cleaner.pass_offset, least(_to, _last), _before);
  cleaner.pass_deleted_since := least(cleaner.pass_deleted_since, _markers.emptied_since);
  done := done + _markers.removed_count;
  cleaner := finish_chunk(cleaner, _segment, _to, _is_changed => done > 0, _bytes => bytes + _markers.removed_bytes, _keyed_bytes => bytes,
                          _has_deleted_rows => cardinality(_empty_bases) > 0 OR _markers.removed_count > 0);
  cleaner.cleaned_offset := greatest(cleaner.cleaned_offset, _to);
  IF _to < cleaner.pass_end THEN
    cleaner.pass_offset := _to;
  ELSE
    cleaner.pass_offset := NULL;
    cleaner.pass_end := NULL;
    cleaner.deleted_since := cleaner.pass_deleted_since;
    cleaner.pass_deleted_since := NULL;
  END IF;
END
$$;

-- is_obsolete: whether compaction removes a record.
--
-- Arguments: _key, _offset, _transaction_state  of the record; _last  from last_record_offset();
--            _newest  the offset of the newest record of its key, or NULL;
--            _is_due_tombstone  that record is a tombstone, and has stayed for delete.retention.ms.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_obsolete(
  _key bytea, _offset bigint, _last bigint, _transaction_state text, _newest bigint, _is_due_tombstone boolean)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_key IS NOT NULL AND _offset <> _last
          AND (_newest > _offset OR _transaction_state IN ('prepare_abort', 'aborted') OR (_newest = _offset AND _is_due_tombstone))) IS TRUE
$$;

-- last_record_offset: the offset of a partition's last record or marker, which compaction keeps; NULL if it has no row.
--
-- Tables:    record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.last_record_offset(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT b.base_offset + coalesce(b.offset_deltas[b.record_count], b.record_count - 1)
            FROM record_batches b
           WHERE b.log_id = _log_id AND b.partition = _partition
           ORDER BY b.base_offset DESC
           LIMIT 1);
END
$$;

-- index_latest: adds the next chunk of a closed segment to the compaction index.
--
-- Arguments: _cleaner  from lock_cleaner_state(), with indexed_offset in a closed segment;
--            _stable  the last stable offset.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    record_batches, transaction_states (read), latest_keys, log_segments (written).
--
-- Rows are indexed in offset order, so a new entry always supersedes the existing one. Every tombstone sets deleted_since,
-- even if its key has a value again, so that a pass removes the deleted values whatever the dirty ratio.
CREATE OR REPLACE FUNCTION pgcursus_internal.index_latest(_cleaner pgcursus_internal.cleaner_states, _stable bigint)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _from    bigint := _cleaner.indexed_offset;
  _segment log_segments := segment_at(_cleaner.log_id, _cleaner.partition, _cleaner.indexed_offset);
  _end     bigint := least(_segment.end_offset, _stable);
  _to      bigint := chunk_end(_cleaner.log_id, _cleaner.partition, _from, _end, compaction_chunk_records());
  _seen    record;
BEGIN
  _cleaner.indexed_offset := coalesce(_to, _end);
  WITH records AS MATERIALIZED (
    SELECT b.base_offset + coalesce(r.offset_delta, r.n - 1) AS record_offset, r.byte_count,
           short_key(r.key) AS record_key,
           coalesce(x.state, '') NOT IN ('prepare_abort', 'aborted') AS is_valid,
           r.payload IS NULL AS is_deletion
      FROM record_batches b
      -- OFFSET 0: see fetch_batches().
      LEFT JOIN LATERAL (SELECT s.* FROM transaction_states s WHERE s.transaction_id = b.transaction_id OFFSET 0) x ON true
     CROSS JOIN LATERAL (
           SELECT unnest(record_sizes(b)), unnest(b.payloads), unnest(b.keys), unnest(b.offset_deltas), generate_series(1, b.record_count))
           AS r (byte_count, payload, key, offset_delta, n)
     WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
       AND b.base_offset >= _from AND b.base_offset < _cleaner.indexed_offset AND b.kind = batch_kind('data')
  ), newest AS MATERIALIZED (
    SELECT n.*, k.ctid AS old_row, k.byte_count AS old_bytes
      FROM (SELECT DISTINCT ON (r.record_key) r.record_key, r.record_offset, r.byte_count,
                   CASE WHEN r.is_deletion THEN clock_timestamp() END AS deleted_at
              FROM records r
             WHERE r.record_key IS NOT NULL AND r.is_valid
             ORDER BY r.record_key, r.record_offset DESC) n
      LEFT JOIN LATERAL (
           SELECT l.ctid, l.byte_count
             FROM latest_keys l
            WHERE l.log_id = _cleaner.log_id AND l.partition = _cleaner.partition AND l.record_key = n.record_key
           OFFSET 0) k ON true  -- a lookup for each key, not a scan of the partition's keys
  ), replaced AS (  -- lock_cleaner_state() excludes other writers, so ON CONFLICT would only repeat the lookup
    UPDATE latest_keys k
       SET (byte_count, record_offset, deleted_at) = (n.byte_count, n.record_offset, n.deleted_at)
      FROM newest n
     WHERE k.ctid = n.old_row AND n.old_row IS NOT NULL
  ), added AS (
    INSERT INTO latest_keys (log_id, partition, byte_count, record_offset, record_key, deleted_at)
    SELECT _cleaner.log_id, _cleaner.partition, n.byte_count, n.record_offset, n.record_key, n.deleted_at
      FROM newest n
     WHERE n.old_row IS NULL
  )
  SELECT (SELECT coalesce(sum(r.byte_count), 0) FROM records r WHERE r.record_key IS NOT NULL) AS keyed,
         (SELECT coalesce(sum(n.byte_count), 0) FROM newest n) AS latest,
         (SELECT coalesce(sum(n.old_bytes), 0) FROM newest n) AS superseded,
         (SELECT min(clock_timestamp()) FROM records r WHERE r.record_key IS NOT NULL AND r.is_valid AND r.is_deletion) AS deleted_since
    INTO _seen;
  _cleaner.deleted_since := least(_cleaner.deleted_since, _seen.deleted_since);
  _cleaner.keyed_bytes := _cleaner.keyed_bytes + _seen.keyed;
  _cleaner.latest_bytes := _cleaner.latest_bytes + _seen.latest - _seen.superseded;
  UPDATE log_segments s
     SET keyed_bytes = s.keyed_bytes + _seen.keyed
   WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition
     AND s.base_offset = _segment.base_offset;
  RETURN _cleaner;
END
$$;

-- unindex_latest: removes records that retention is about to delete from the compaction index.
--
-- Arguments: _cleaner  the partition's cleaner state;
--            _from, _to  the range of base offsets to be deleted, excluding _to. No row exists below _from.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    record_batches (read), latest_keys (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.unindex_latest(
  _cleaner pgcursus_internal.cleaner_states, _from bigint, _to bigint)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _bytes bigint;
BEGIN
  IF _cleaner.indexed_offset IS NULL THEN
    RETURN _cleaner;
  END IF;
  -- Each key is looked up. A join would be a quadratic nested loop while the statistics show few keys.
  WITH gone AS (
    DELETE FROM latest_keys k
     WHERE k.ctid = ANY (ARRAY(
             SELECT (SELECT f.ctid
                       FROM latest_keys f
                      WHERE f.log_id = _cleaner.log_id AND f.partition = _cleaner.partition AND f.record_key = short_key(e.key))
               FROM record_batches b
              CROSS JOIN LATERAL unnest(b.keys) AS e (key)
              WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
                AND b.base_offset >= _from AND b.base_offset < _to AND e.key IS NOT NULL))
       AND k.record_offset < _to
    RETURNING k.byte_count
  )
  SELECT coalesce(sum(g.byte_count), 0) INTO _bytes FROM gone g;
  _cleaner.latest_bytes := _cleaner.latest_bytes - _bytes;
  RETURN _cleaner;
END
$$;

-- keep_records: rewrites a row of record_batches with a subset of its records.
--
-- Arguments: _log_id, _partition, _base_offset  the row;
--            _keep  true for each record to keep, at least one; _removed_bytes  the record_sizes() of the others.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    record_batches (written).
--
-- Offsets and sequences no longer follow from the array index, so they are stored explicitly.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_records(
  _log_id bigint, _partition int, _base_offset bigint, _keep boolean[], _removed_bytes bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE record_batches b
     SET record_count = cardinality(array_positions(_keep, true)),
         byte_count = b.byte_count - _removed_bytes::int,
         payloads = keep_elements(b.payloads, _keep),
         keys = keep_elements(b.keys, _keep),
         timestamps = keep_elements(b.timestamps, _keep),
         offset_deltas = keep_elements(
           coalesce(b.offset_deltas, ARRAY(SELECT generate_series(0, b.record_count - 1))), _keep),
         sequences = CASE WHEN b.sequences IS NOT NULL THEN keep_elements(b.sequences, _keep)
                          WHEN b.last_sequence - b.first_sequence = b.record_count - 1
                          THEN keep_elements(
                                 ARRAY(SELECT generate_series(b.first_sequence, b.last_sequence)), _keep)
                     END,
         producer_ids = keep_elements(b.producer_ids, _keep),
         producer_epochs = keep_elements(b.producer_epochs, _keep),
         event_types = keep_elements(b.event_types, _keep),
         schema_versions = keep_elements(b.schema_versions, _keep),
         aggregate_versions = keep_elements(b.aggregate_versions, _keep),
         event_ids = keep_elements(b.event_ids, _keep),
         payload_digests = keep_elements(b.payload_digests, _keep),
         metadata = keep_elements(b.metadata, _keep),
         headers = keep_elements(b.headers, _keep),
         append_delays = keep_elements(b.append_delays, _keep)
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset;
END
$$;

-- delete_batches: deletes rows of record_batches that have lost all their records.
--
-- Tables:    record_batches, partition_states (written), producer_states (read), and as save_producer_states().
--
-- If an earlier row becomes a producer's newest, a retry of the deleted one would seem to continue it. Appends must then
-- read producer_states.
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_batches(_log_id bigint, _partition int, _base_offsets bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _producers text[];
BEGIN
  IF cardinality(_base_offsets) > 0 THEN
    PERFORM save_producer_states(_log_id, _partition, _base_offsets);
    WITH deleted AS (
      DELETE FROM record_batches b WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = ANY (_base_offsets)
      RETURNING b.producer_id, b.idempotent)
    SELECT array_agg(DISTINCT d.producer_id) INTO _producers FROM deleted d WHERE d.idempotent;
    UPDATE partition_states p
       SET has_delayed_epoch = true
     WHERE p.log_id = _log_id AND p.partition = _partition AND NOT p.has_delayed_epoch
       AND EXISTS (SELECT
                     FROM producer_states s, newest_sequence(_log_id, _partition, s.producer_id) n
                    WHERE s.log_id = _log_id AND s.partition = _partition AND s.producer_id = ANY (_producers)
                      AND (s.producer_epoch, s.last_sequence) > (n.producer_epoch, n.last_sequence));
  END IF;
END
$$;

-- add_marker: stores a commit marker in the place of a row that is being deleted.
--
-- Arguments: _table  the row's storage table; _row.
-- Tables:    that table (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.add_marker(_table regclass, _row pgcursus_internal.record_batches)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  EXECUTE format('INSERT INTO %s (log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count, kind,'
                 ' idempotent, payloads, max_timestamp, peak_timestamp, end_position)'
                 ' VALUES ($1.log_id, $1.partition, $1.last_offset, $1.last_offset, $2, 1, 0, $3, false, $4, -1,'
                 ' $1.peak_timestamp, $1.end_position)', _table)
    USING _row, append_time(_row.appended_at, _row.append_delays[_row.record_count]), batch_kind('commit_marker'), ARRAY[bytea ''];
END
$$;

-- finish_chunk: accounts for the records that were removed from the rows of a segment below _to, and notifies the brokers.
--
-- Arguments: _cleaner  from lock_cleaner_state(); _segment  NULL: the active one;
--            _bytes, _keyed_bytes  the amounts removed, as in log_segments.
-- Returns:   the new state, for store_cleaner_state().
-- Tables:    log_segments, partition_states (written), and as merge_empty_segments().
CREATE OR REPLACE FUNCTION pgcursus_internal.finish_chunk(
  _cleaner pgcursus_internal.cleaner_states, _segment pgcursus_internal.log_segments, _to bigint, _is_changed boolean, _bytes bigint,
  _keyed_bytes bigint, _has_deleted_rows boolean)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _has_deleted_rows THEN
    -- The end offset does not move, but the update lets check_snapshot() detect the deletion.
    UPDATE partition_states p
       SET end_offset = greatest(p.end_offset, _to)
     WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition;
  END IF;
  IF _is_changed AND _segment.base_offset IS NULL THEN
    _cleaner.active_bytes := _cleaner.active_bytes - _bytes;
  ELSIF _is_changed THEN
    UPDATE log_segments s
       SET (byte_count, keyed_bytes) = (s.byte_count - _bytes, s.keyed_bytes - _keyed_bytes)
     WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset = _segment.base_offset;
    _cleaner.closed_bytes := _cleaner.closed_bytes - _bytes;
    _cleaner.keyed_bytes := _cleaner.keyed_bytes - _keyed_bytes;
  END IF;
  PERFORM notify_trimmed(_cleaner.log_id, _cleaner.partition, _to) WHERE _is_changed;
  IF _to = _segment.end_offset THEN
    PERFORM merge_empty_segments(_cleaner.log_id, _cleaner.partition, _segment.base_offset);
  END IF;
  RETURN _cleaner;
END
$$;

-- compaction_chunk_records (private): the number of records that fill one step_duration().
--
-- In a larger chunk, more updates of a key share one write to the index.
CREATE OR REPLACE FUNCTION pgcursus_internal.compaction_chunk_records()
RETURNS int
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT 5000
$$;

-- forget_compacted_jobs (private): deletes the IDs and outcomes of the records that compaction has removed in [_from, _end).
--
-- Arguments: _from, _end  boundaries of rows of record_batches.
-- Tables:    record_batches (read), and as forget_job_states().
CREATE OR REPLACE FUNCTION pgcursus_internal.forget_compacted_jobs(_log_id bigint, _partition int, _from bigint, _end bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF EXISTS (SELECT FROM record_ids i
              WHERE i.log_id = _log_id AND i.partition = _partition AND i.base_offset >= _from AND i.base_offset < _end)
     OR EXISTS (SELECT FROM job_outcomes o
                 WHERE o.log_id = _log_id AND o.partition = _partition AND o.record_offset >= _from AND o.record_offset < _end) THEN
    PERFORM forget_job_states(
              _log_id, _partition, _from, _end,
              int8multirange(int8range(_end, NULL)) + coalesce(range_agg(CASE
                WHEN d.delta IS NULL THEN int8range(b.base_offset, b.base_offset + b.record_count)
                ELSE int8range(b.base_offset + d.delta, b.base_offset + d.delta + 1) END), '{}'))
       FROM record_batches b
       LEFT JOIN LATERAL unnest(b.offset_deltas) AS d (delta) ON true
      WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _end;
  END IF;
END
$$;

-- compact_markers (private): removes the markers of transactions that have no record left in a range of a compacted partition.
--
-- Arguments: _log_id, _partition; _from, _to  the range of offsets, excluding _to;
--            _before  a marker is removed if its transaction was found to be empty before this time.
-- Returns:   removed_count, removed_bytes; emptied_since  the earliest such time among the markers that have to wait.
-- Tables:    record_batches, transaction_partitions, removable_transactions (written).
--
-- As in Kafka (KIP-534), a consumer that has read a transaction's record has delete.retention.ms to reach the marker.
-- The caller excludes the partition's last row.
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_markers(
  _log_id bigint, _partition int, _from bigint, _to bigint, _before timestamptz,
  OUT removed_count bigint, OUT removed_bytes bigint, OUT emptied_since timestamptz)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  WITH empty AS MATERIALIZED (
    SELECT m.transaction_id, m.base_offset, m.byte_count, x.emptied_at, coalesce(x.emptied_at < _before, false) AS is_due
      FROM record_batches m
      JOIN transaction_partitions x USING (transaction_id, log_id, partition)
     WHERE m.log_id = _log_id AND m.partition = _partition AND m.base_offset >= _from AND m.base_offset < _to
       AND m.kind <> batch_kind('data') AND x.resolved
       AND NOT EXISTS (SELECT
                         FROM record_batches b
                        WHERE b.log_id = _log_id AND b.partition = _partition AND b.transaction_id = m.transaction_id
                          AND b.base_offset >= x.first_offset AND b.base_offset < m.base_offset
                       OFFSET 0)  -- a range scan for each marker, not a hash of the whole partition
  ), marked AS (
    UPDATE transaction_partitions x
       SET emptied_at = coalesce(e.emptied_at, clock_timestamp()),
           marker_offset = CASE WHEN e.is_due THEN -1 ELSE x.marker_offset END
      FROM empty e
     WHERE x.transaction_id = e.transaction_id AND x.log_id = _log_id AND x.partition = _partition
       AND (e.is_due OR e.emptied_at IS NULL)
  ), removed AS (
    DELETE FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset = ANY (ARRAY(SELECT e.base_offset FROM empty e WHERE e.is_due))
  ), removable AS (
    INSERT INTO removable_transactions (transaction_id) SELECT e.transaction_id FROM empty e WHERE e.is_due
        ON CONFLICT DO NOTHING
  )
  SELECT count(*) FILTER (WHERE e.is_due), coalesce(sum(e.byte_count) FILTER (WHERE e.is_due), 0),
         min(coalesce(e.emptied_at, clock_timestamp())) FILTER (WHERE NOT e.is_due)
    INTO removed_count, removed_bytes, emptied_since
    FROM empty e;
END
$$;

-- merge_empty_segments (private): merges the previous segment into a closed segment if compaction has left both without rows.
--
-- Arguments: _log_id, _partition, _base_offset  of the segment. The caller holds lock_cleaner_state().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    log_segments (written), record_batches (read).
--
-- This bounds a partition's segments, and the steps of a compaction pass, by its rows instead of by its age. The later
-- segment keeps its times, so no record expires later, and no consumer's offset falls below the log start offset sooner.
CREATE OR REPLACE FUNCTION pgcursus_internal.merge_empty_segments(_log_id bigint, _partition int, _base_offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _previous CONSTANT log_segments := segment_at(_log_id, _partition, _base_offset - 1);
  _segment  CONSTANT log_segments := segment_at(_log_id, _partition, _base_offset);
BEGIN
  IF _previous.byte_count = 0 AND _segment.byte_count = 0
     AND chunk_end(_log_id, _partition, _previous.base_offset, _segment.end_offset, 1) IS NULL THEN
    DELETE FROM log_segments s WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _previous.base_offset;
    UPDATE log_segments s  -- trim_local_records() prorates keyed_bytes, so they may not be 0
       SET (base_offset, keyed_bytes) = (_previous.base_offset, s.keyed_bytes + _previous.keyed_bytes)
     WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _base_offset;
  END IF;
END
$$;

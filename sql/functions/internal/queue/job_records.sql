-- Reading a queue's jobs from the log.
--
-- Problem
--   Not every offset is a job. The log also has transaction markers, aborted records and gaps from compaction, and a queue may
--   have cancelled a record. A cancellation can be uncommitted at the moment at which a worker reaches its record.
--
-- Design
--   visible_offsets() returns the offsets of deliverable records, without reading their payloads. next_jobs() omits those that the
--   queue has cancelled. claim_next_jobs() first takes the cancellation locks, for a caller that moves the position.
--
--   logged_jobs() and queued_jobs() then read the records at such offsets. A redriven job is read from job_copies, because
--   the log may no longer have it.
--
-- Invariants
--   * Every new job comes from next_jobs().
--   * The search ends at the first record of an open transaction, unless the queue reads uncommitted records.
--   * claim_next_jobs() never waits, and never passes a job whose cancellation may still commit.

-- claim_next_jobs: as next_jobs(), for a caller that moves the queue's position past them.
--
-- It stops before the block of a job whose cancellation may still commit, and never waits. Its locks make later
-- cancellations wait until the new position is visible. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_next_jobs(
  _group_id bigint, _log_id bigint, _partition int, _from bigint, _end bigint, _max_count bigint, _max_bytes bigint,
  _uncommitted boolean DEFAULT false, OUT offsets int8multirange, OUT next_offset bigint, OUT byte_count bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _block bigint := _from - _from % 32;
  _seen  record;
BEGIN
  IF NOT pg_try_advisory_xact_lock(cancellation_lock_key(_group_id, _log_id, _partition)) THEN
    WHILE _block < least(_end, _from + 1024) LOOP  -- after that, every stripe is locked
      IF NOT pg_try_advisory_xact_lock(cancellation_lock_key(_group_id, _log_id, cancellation_stripe(_block))) THEN
        _end := _block;
      END IF;
      _block := _block + 32;
    END LOOP;
  END IF;
  _seen := next_jobs(_group_id, _log_id, _partition, _from, _end, _max_count, _max_bytes, _uncommitted);
  offsets := _seen.offsets;
  next_offset := _seen.next_offset;
  byte_count := _seen.byte_count;
END
$$;

-- next_jobs: as visible_offsets(), without the jobs that the queue has cancelled. Every new job comes from here.
--
-- Tables:    job_outcomes (read), and as visible_offsets().
CREATE OR REPLACE FUNCTION pgcursus_internal.next_jobs(
  _group_id bigint, _log_id bigint, _partition int, _from bigint, _end bigint, _max_count bigint, _max_bytes bigint,
  _uncommitted boolean DEFAULT false, OUT offsets int8multirange, OUT next_offset bigint, OUT byte_count bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _stop      bigint;  -- the next cancelled job, or _end
  _is_erased boolean;
  _seen      record;
BEGIN
  offsets := '{}';
  next_offset := _from;
  byte_count := 0;
  WHILE next_offset < _end AND _max_count > 0 AND byte_count < _max_bytes LOOP
    SELECT o.record_offset, o.error = erased_job_error() INTO _stop, _is_erased
      FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.record_offset >= next_offset
       AND o.record_offset < _end AND o.group_id = _group_id AND o.outcome = 'cancelled'
     ORDER BY o.record_offset
     LIMIT 1;
    _stop := coalesce(_stop, _end);
    IF next_offset < _stop THEN
      _seen := visible_offsets(_log_id, _partition, next_offset, _stop, _max_count, _max_bytes - byte_count, _uncommitted);
      offsets := offsets + _seen.offsets;
      next_offset := _seen.next_offset;
      byte_count := byte_count + _seen.byte_count;
      EXIT WHEN _stop = _end OR next_offset < _stop;
      _max_count := _max_count - count_offsets(_seen.offsets);
    END IF;
    next_offset := _stop + 1;
    IF _is_erased THEN  -- passes a whole erased range at once
      _seen := visible_offsets(_log_id, _partition, next_offset, _end, 1, 1, _uncommitted);
      next_offset := coalesce(lower(_seen.offsets), _seen.next_offset);
    END IF;
  END LOOP;
END
$$;

-- erased_job_error: returns the error that job_status() gives for an erased job.
CREATE OR REPLACE FUNCTION pgcursus_internal.erased_job_error()
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT 'the record was erased'
$$;

-- erased_while_running: returns those of some offsets of a leased row whose jobs erase() has removed.
--
-- Tables:    job_outcomes, job_copies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.erased_while_running(_row pgcursus_internal.queue_deliveries, _offsets int8multirange)
RETURNS int8multirange
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _row.has_copy THEN  -- its offset may be that of another record
    RETURN _offsets - (SELECT coalesce(range_agg(int8range(r.record_offset, r.record_offset + 1)), '{}')
                         FROM job_copies r
                        WHERE r.log_id = _row.log_id AND r.partition = _row.partition AND r.group_id = _row.group_id
                          AND r.record_offset >= lower(_offsets) AND r.record_offset < upper(_offsets));
  END IF;
  RETURN (SELECT coalesce(range_agg(int8range(o.record_offset, o.record_offset + 1)), '{}')
            FROM job_outcomes o
           WHERE o.log_id = _row.log_id AND o.partition = _row.partition AND o.group_id = _row.group_id AND o.outcome = 'cancelled'
             AND o.record_offset >= lower(_offsets) AND o.record_offset < upper(_offsets) AND o.error = erased_job_error());
END
$$;

-- visible_offsets: returns the next offsets in [_from, _end) that a queue may deliver.
--
-- Arguments: _max_count, _max_bytes  limits on the result. _max_bytes is approximate, and the first record is always
--              included;
--            _uncommitted  include the records of open and aborted transactions.
-- Returns:   offsets      excludes control, aborted and removed records, and stops at an open transaction;
--            next_offset  where the next scan starts;
--            byte_count   estimated from each batch's average record size.
-- Tables:    partition_states, transaction_states (read), and as batches_between().
--
-- The result also ends after _max_ranges ranges of one compacted batch, because a broker scans the batch for each.
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_offsets(
  _log_id bigint, _partition int, _from bigint, _end bigint, _max_count bigint, _max_bytes bigint,
  _uncommitted boolean DEFAULT false,
  OUT offsets int8multirange, OUT next_offset bigint, OUT byte_count bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_ranges CONSTANT int := 100;
  _max_rows   CONSTANT bigint := least(_max_count, 500) + 8;  -- per query; markers and aborted rows have no jobs
  _resume_at  bigint := _from;
  _row_count  int;
  _batch      record;
  _state      text;    -- of its transaction
  _capacity   bigint;
  _first      bigint;
  _found      bigint;  -- visible records of the batch within the range
  _deltas     int[];
  _count      bigint := 0::bigint;
BEGIN
  offsets := '{}';
  next_offset := _from;
  byte_count := 0::bigint;
  <<batches>>
  LOOP
    _row_count := 0;
    FOR _batch IN
      SELECT b.base_offset, b.last_offset, b.record_count, b.byte_count::bigint,
             b.base_offset < p.earliest_offset AS is_expired,  -- such rows stay in their storage table until it is truncated
             b.kind = batch_kind('data') AND b.record_count > 0 AS has_records, b.transaction_id,
             CASE WHEN b.record_count <= b.last_offset - b.base_offset THEN b.offset_deltas END AS offset_deltas
        FROM partition_states p, batches_between(_log_id, _partition, greatest(_resume_at, p.earliest_offset), _end, _max_rows) b
       WHERE p.log_id = _log_id AND p.partition = _partition
    LOOP
      _row_count := _row_count + 1;
      CONTINUE WHEN _batch.last_offset < _resume_at OR _batch.is_expired;
      _resume_at := _batch.last_offset + 1;
      _state := 'committed';
      IF _batch.transaction_id IS NOT NULL AND NOT _uncommitted THEN
        _state := (SELECT x.state FROM transaction_states x WHERE x.transaction_id = _batch.transaction_id);
      END IF;
      IF _state NOT IN ('committed', 'aborted') THEN
        _end := _batch.base_offset;
        EXIT batches;
      END IF;
      IF _batch.has_records AND _state = 'committed' THEN
        _capacity := least(_max_count - _count, (_max_bytes - byte_count) * _batch.record_count / greatest(_batch.byte_count, 1));
        EXIT batches WHEN _capacity < 1 AND _count > 0;
        _capacity := greatest(_capacity, 1::bigint);
        IF _batch.offset_deltas IS NULL THEN
          _first := greatest(_batch.base_offset, _from);
          _found := greatest(least(_batch.base_offset + _batch.record_count, _end) - _first, 0);
          offsets := offsets + int8multirange(int8range(_first, _first + least(_found, _capacity)));
        ELSE
          _deltas := ARRAY(SELECT d.n FROM unnest(_batch.offset_deltas) AS d (n)
                            WHERE _batch.base_offset + d.n >= _from AND _batch.base_offset + d.n < _end
                            ORDER BY d.n LIMIT _capacity + 1);
          _found := cardinality(_deltas)::bigint;
          _capacity := least(_capacity, (SELECT i.n FROM generate_series(1, _found - 1) AS i (n)
                                          WHERE _deltas[i.n + 1] > _deltas[i.n] + 1
                                         OFFSET _max_ranges - 1 LIMIT 1));
          offsets := offsets + coalesce((SELECT range_agg(int8range(_batch.base_offset + d.n,
                                                                    _batch.base_offset + d.n + 1))
                                           FROM unnest(_deltas[:_capacity]) AS d (n)), '{}');
        END IF;
        _count := _count + least(_found, _capacity);
        byte_count := byte_count + least(_found, _capacity) * _batch.byte_count / _batch.record_count;
        IF _found > _capacity THEN
          next_offset := upper(offsets);
          RETURN;
        END IF;
      END IF;
      next_offset := least(_batch.last_offset + 1, _end);
      EXIT batches WHEN _count >= _max_count;
    END LOOP;
    EXIT WHEN _row_count < _max_rows;
  END LOOP;
  IF _count = 0 THEN
    next_offset := greatest(_from, _end);  -- also skips removed offset ranges
  END IF;
END
$$;

-- queued_jobs: as logged_jobs(), for offsets of a row of queue_deliveries, which may have been redriven.
--
-- Tables:    job_copies (read), and as logged_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.queued_jobs(
  _group_id bigint, _log_id bigint, _partition int, _offsets int8multirange, _has_copy boolean)
RETURNS TABLE (
  record_offset bigint, id bigint, key bytea, payload bytea, created_at timestamptz, event_type text, metadata text,
  headers jsonb, byte_count int)
LANGUAGE plpgsql STABLE ROWS 1
AS $$
DECLARE
  _max_gap CONSTANT int := 100;  -- passing so many records costs as much as another query
  _range   int8range;
  _near    int8multirange;
BEGIN
  IF _has_copy THEN
    RETURN QUERY
    SELECT r.record_offset, r.job_id, r.key, r.payload,
           coalesce(record_timestamp(r.unix_ms), now()), r.event_type, r.metadata,
           other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata), r.byte_count
      FROM job_copies r
     WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id
       AND r.record_offset >= lower(_offsets) AND r.record_offset < upper(_offsets) AND _offsets @> r.record_offset
     ORDER BY r.record_offset;
  ELSIF upper(_offsets) - lower(_offsets) <= 2 * count_offsets(_offsets) + _max_gap THEN
    RETURN QUERY SELECT j.* FROM logged_jobs(_log_id, _partition, _offsets) j;
  ELSE  -- the jobs of a keyed queue can be far apart
    FOR _range IN SELECT unnest(range_agg(int8range(lower(u.r), upper(u.r) + _max_gap))) FROM unnest(_offsets) AS u (r) LOOP
      _near := _offsets * int8multirange(_range);
      RETURN QUERY SELECT j.* FROM logged_jobs(_log_id, _partition, _near) j;
    END LOOP;
  END IF;
END
$$;

-- logged_jobs: returns the records of a partition that have the given offsets, in order, with the columns of take().
--
-- Tables:    record_ids (read), and as batch_slices().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.logged_jobs(_log_id bigint, _partition int, _offsets int8multirange)
RETURNS TABLE (
  record_offset bigint, id bigint, key bytea, payload bytea, created_at timestamptz, event_type text, metadata text,
  headers jsonb, byte_count int)
LANGUAGE sql STABLE
AS $$
  SELECT o.record_offset, j.id, r.key, r.payload,
         coalesce(pgcursus_internal.record_timestamp(r.unix_ms), r.appended_at + r.delay * interval '1 microsecond', r.appended_at),
         r.event_type, r.metadata,
         CASE WHEN r.headers IS NOT NULL
              THEN pgcursus_internal.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) END,
         pgcursus_internal.record_size(r.key, r.payload, r.headers, r.event_type, r.metadata)
    FROM (SELECT s.base_offset, s.appended_at, generate_series(s.low, s.high) AS n,
                 unnest(s.offset_deltas[s.low:s.high]) AS offset_delta, unnest(s.keys[s.low:s.high]) AS key,
                 unnest(s.payloads[s.low:s.high]) AS payload, unnest(s.timestamps[s.low:s.high]) AS unix_ms,
                 unnest(s.event_types[s.low:s.high]) AS event_type,
                 unnest(s.schema_versions[s.low:s.high]) AS schema_version,
                 unnest(s.aggregate_versions[s.low:s.high]) AS aggregate_version,
                 unnest(s.metadata[s.low:s.high]) AS metadata, unnest(s.headers[s.low:s.high]) AS headers,
                 unnest(s.append_delays[s.low:s.high]) AS delay
            FROM pgcursus_internal.batch_slices(_log_id, _partition, _offsets) s) r
   CROSS JOIN LATERAL (SELECT r.base_offset + coalesce(r.offset_delta, r.n - 1)) AS o (record_offset)
   CROSS JOIN LATERAL pgcursus_internal.job_id_at(_log_id, _partition, o.record_offset) j
   WHERE _offsets @> o.record_offset
$$;

-- batch_slices: returns the stored rows that may have some offsets, each with the subscripts of those records, from low to high.
--
-- Tables:    as batches_between().
--
-- The view record_rows unnests whole rows, which can have thousands of records. A caller of this function unnests only a slice.
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_slices(_log_id bigint, _partition int, _offsets int8multirange)
RETURNS TABLE (
  base_offset bigint, record_count int, byte_count int, appended_at timestamptz, offset_deltas int[], keys bytea[], payloads bytea[],
  timestamps bigint[], event_types text[], schema_versions bigint[], aggregate_versions bigint[], metadata text[], headers bytea[],
  append_delays bigint[], low int, high int)
LANGUAGE sql STABLE
AS $$
  SELECT b.base_offset, b.record_count, b.byte_count, b.appended_at, b.offset_deltas, b.keys, b.payloads, b.timestamps, b.event_types,
         b.schema_versions, b.aggregate_versions, b.metadata, b.headers, b.append_delays,
         -- width_bucket() counts the deltas that are not greater than its first argument.
         1 + coalesce(width_bucket(lower(_offsets) - 1 - b.base_offset, b.offset_deltas::bigint[]),
                      least(greatest(lower(_offsets) - b.base_offset, 0), b.record_count))::int,
         coalesce(width_bucket(upper(_offsets) - 1 - b.base_offset, b.offset_deltas::bigint[]),
                  least(upper(_offsets) - b.base_offset, b.record_count))::int
    FROM pgcursus_internal.batches_between(_log_id, _partition, lower(_offsets), upper(_offsets), NULL) b
  OFFSET 0  -- computes low and high once
$$;

-- stored_records: returns the records at some offsets of a partition, with their columns as stored.
--
-- Returns:   unix_ms  the record's timestamp or else its append time; byte_count  its record_size().
-- Tables:    record_batches, partition_states (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.stored_records(_log_id bigint, _partition int, _offsets int8multirange)
RETURNS TABLE (
  record_offset bigint, unix_ms bigint, byte_count int, key bytea, payload bytea, event_type text, metadata text,
  headers bytea, schema_version bigint, aggregate_version bigint, event_id text, payload_digest text)
LANGUAGE sql STABLE
AS $$
  SELECT b.base_offset + coalesce(r.offset_delta, r.n - 1),
         pgcursus_internal.record_time(r.unix_ms, pgcursus_internal.append_time(b.appended_at, r.delay)),
         pgcursus_internal.record_size(r.key, r.payload, r.headers, r.event_type, r.metadata, r.event_id, r.payload_digest),
         r.key, r.payload, r.event_type, r.metadata, r.headers, r.schema_version, r.aggregate_version, r.event_id, r.payload_digest
    FROM pgcursus_internal.record_batches b
   CROSS JOIN LATERAL (
      SELECT generate_series(1, b.record_count) AS n, unnest(b.payloads) AS payload, unnest(b.keys) AS key,
             unnest(b.timestamps) AS unix_ms, unnest(b.offset_deltas) AS offset_delta, unnest(b.append_delays) AS delay,
             unnest(b.event_types) AS event_type, unnest(b.metadata) AS metadata, unnest(b.headers) AS headers,
             unnest(b.schema_versions) AS schema_version, unnest(b.aggregate_versions) AS aggregate_version,
             unnest(b.event_ids) AS event_id, unnest(b.payload_digests) AS payload_digest) r
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.kind = pgcursus_internal.batch_kind('data')
     AND b.base_offset < upper(_offsets)
     AND b.base_offset >= (SELECT p.earliest_offset
                             FROM pgcursus_internal.partition_states p
                            WHERE p.log_id = _log_id AND p.partition = _partition)
     AND b.base_offset >= coalesce((SELECT f.base_offset
                                      FROM pgcursus_internal.record_batches f
                                     WHERE f.log_id = _log_id AND f.partition = _partition
                                       AND f.base_offset <= lower(_offsets)
                                     ORDER BY f.base_offset DESC
                                     LIMIT 1), 0)
     AND _offsets @> b.base_offset + coalesce(r.offset_delta, r.n - 1)
$$;

-- record_timestamp: converts a record's timestamp as the view record_rows does; NULL if it has none or is out of range.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_timestamp(_unix_ms bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _unix_ms BETWEEN -62135596800000 AND 253402300799999 AND _unix_ms <> -1
              THEN timestamptz 'epoch' + _unix_ms / 1000 * interval '1 second' + _unix_ms % 1000 * interval '1 millisecond' END
$$;

-- Reading individual records for SQL clients.
--
-- Problem
--   The view record_rows expands batches into records, but a condition on a record's offset, key or timestamp cannot
--   use the index of the batches. A PL/pgSQL function can use that index, but computes all its rows before the caller's
--   LIMIT applies.
--
-- Design
--   read_as() finds the batch that contains the first offset, and expands batches from there up to a limit that the
--   caller has given.
--
--   records() is inlined into its caller's query, and has three steps here. record_ranges_as() converts the arguments
--   into a range of offsets for each partition. next_batches_as() finds the next few batches that may match, without
--   reading payloads, and batch_records_as() expands them. listen_as() subscribes a session to the notifications of a
--   topic.
--
-- Invariants
--   * Readers can call each of these functions directly, so each verifies the ticket and calls readable_topic().
--   * The reading functions are STABLE, so all steps of records() see the same rows, even while batches are moved or
--     merged.
--   * read_as() and record_ranges_as() stop at the high watermark. They raise an error for an offloaded offset
--     (fail_offloaded()), and do not skip it.

-- read_as: implements read() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.read_as(
  _ticket text, topic text, partition int, from_offset bigint, max_records int, isolation text)
RETURNS SETOF pgcursus.log_record
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _log_id     bigint;
  _start      bigint;
  _earliest   bigint;
  _end        bigint;
  _from       bigint;
  _first_base bigint;
  _stable     bigint;
  _committed  boolean;
BEGIN
  _committed := lower(read_as.isolation COLLATE "C") = 'read_committed';
  IF lower(read_as.isolation COLLATE "C") IS DISTINCT FROM 'read_uncommitted' AND _committed IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid isolation level "%s"', read_as.isolation),
      HINT = 'Use read_committed or read_uncommitted.';
  END IF;
  IF read_as.partition IS NULL OR coalesce(read_as.from_offset, -1) < 0
     OR coalesce(read_as.max_records, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'partition, from_offset and max_records must not be null or negative';
  END IF;
  _log_id := (readable_topic(verified_caller(_ticket), 'fetch', read_as.topic, read_as.partition)).log_id;

  SELECT greatest(read_as.from_offset, p.log_start_offset), p.log_start_offset, p.earliest_offset, p.end_offset,
         CASE WHEN _committed THEN least(p.committed_limit,
                                         (SELECT x.first_offset FROM first_unstable_offset(_log_id, read_as.partition) x))
              ELSE p.high_watermark END
    INTO _from, _start, _earliest, _end, _stable
    FROM partition_tail(_log_id, read_as.partition) p;
  IF read_as.from_offset > _end THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('offset %s is beyond the end of partition %s of topic "%s" (log end offset %s)',
                       read_as.from_offset, read_as.partition, read_as.topic, _end);
  ELSIF read_as.from_offset BETWEEN 1 AND _start - 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('offset %s has been removed from partition %s of topic "%s" (log start offset %s)',
                       read_as.from_offset, read_as.partition, read_as.topic, _start),
      HINT = 'With from_offset 0, reading starts at the first record that is left.';
  ELSIF _from < _earliest THEN
    PERFORM fail_offloaded(_log_id, read_as.partition, _from, 'Start at the local start offset.');
  END IF;
  -- The batch that contains the first offset starts at or before it. Rows below the local start offset have expired.
  _first_base := CASE WHEN _from = _earliest THEN _from ELSE greatest(batch_start(_log_id, read_as.partition, _from), _earliest) END;

  RETURN QUERY
  SELECT read_as.topic, read_as.partition, r."offset", r.key,
         CASE WHEN r.unsupported_codec IS NULL THEN r.payload
              WHEN fail_unsupported_codec(read_as.topic, read_as.partition, r."offset", r.unsupported_codec) THEN NULL END,
         r."timestamp", r.appended_at, r.producer_id, r.producer_epoch, r.sequence, r.transaction_state, r.is_control,
         r.event_type, r.schema_version, r.aggregate_version, r.metadata, r.headers
    FROM record_rows r
   WHERE r.log_id = _log_id AND r.partition = read_as.partition AND r.base_offset >= _first_base AND r.base_offset < _stable
     AND r."offset" >= _from AND r."offset" < _stable
     AND (NOT _committed OR r.is_committed)
   ORDER BY r.base_offset  -- by index, so the records of a batch stay in order, and none beyond the limit is evaluated
   LIMIT read_as.max_records;
END
$$;

-- record_ranges_as: finds the offsets between which records() reads, for the role that _ticket proves.
--
-- Arguments: as records().
-- Returns:   the ranges that are not empty, in order of partition. end_offset is excluded. Each has the
--            patterns for _contains, so that they are computed once.
-- Errors:    as records().
-- Tables:    as partition_tails(), offset_appended_at() and batch_records_as().
CREATE OR REPLACE FUNCTION pgcursus_internal.record_ranges_as(
  _ticket text, _topic text, _partition int, _from_offset bigint, _since timestamptz, _until timestamptz, _key bytea,
  _timestamp_since timestamptz, _timestamp_until timestamptz, _last int, _max_records int, _raw boolean, _contains jsonb)
RETURNS TABLE (partition int, start_offset bigint, end_offset bigint, patterns pgcursus_internal.json_patterns)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found   CONSTANT pgcursus_internal.topic_definitions := readable_topic(verified_caller(_ticket), 'fetch', _topic, _partition);
  _n       int;
  _missing int;     -- of the last records
  _first   bigint;  -- the first of those that have been found
  _batches bigint[];
  _local   bigint;  -- the local log start offset
  _remote  bigint;  -- the first wanted offset, if it is below that
BEGIN
  IF _max_records < 0 OR _last < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'max_records and last must not be negative';
  END IF;
  patterns := json_patterns_of(_contains);
  FOR _n, start_offset, _local, end_offset IN
    SELECT p.partition, greatest(_from_offset, p.log_start_offset), p.earliest_offset, p.high_watermark
      FROM topic_tails(_found.log_id, _found.partition_count, _partition) p
     ORDER BY p.partition
  LOOP
    partition := _n;
    IF _since IS NOT NULL THEN
      start_offset := offset_appended_at(_found.log_id, _n, start_offset, end_offset, _since);
    END IF;
    -- A record without a valid timestamp shows its append time, which offset_at_timestamp() does not always consider.
    IF _timestamp_since IS NOT NULL THEN
      start_offset := greatest(start_offset, least(
        offset_at_timestamp(_found.log_id, _n, extract(epoch FROM _timestamp_since) * 1000),
        offset_appended_at(_found.log_id, _n, start_offset, end_offset, _timestamp_since),
        (SELECT min(b.base_offset)
           FROM remote_blocks_at_timestamp(_found.log_id, _n, extract(epoch FROM _timestamp_since) * 1000, false) b)));
    END IF;
    _remote := CASE WHEN start_offset < _local THEN start_offset END;
    start_offset := greatest(start_offset, _local);
    IF _until IS NOT NULL THEN
      end_offset := offset_appended_at(_found.log_id, _n, start_offset, end_offset, _until);
    END IF;

    IF _last IS NOT NULL THEN
      _missing := _last;
      _first := end_offset;
      WHILE _missing > 0 AND _first > start_offset LOOP
        -- The more records it has searched, the more it takes at once.
        SELECT b.base_offsets INTO _batches
          FROM next_batches_as(_ticket, _topic, _n, start_offset, _first, _key, _timestamp_since, _timestamp_until,
                               _record_count => least(greatest(_missing, (end_offset - _first) / 100), 10000)::int,
                               _is_backward => true) b;
        EXIT WHEN _batches IS NULL;
        SELECT _missing - count(*)::int, CASE WHEN count(*) = _missing THEN min(l."offset") ELSE _batches[cardinality(_batches)] END
          INTO _missing, _first
          FROM (SELECT r."offset"
                  FROM batch_records_as(_ticket, _topic, _n, start_offset, _first, _key, _timestamp_since, _timestamp_until,
                                        _batches, _raw, _contains, patterns) r
                 ORDER BY r."offset" DESC
                 LIMIT _missing) l;
      END LOOP;
      start_offset := greatest(start_offset, _first);
    END IF;
    IF _remote IS NOT NULL AND _missing IS DISTINCT FROM 0 THEN
      PERFORM fail_offloaded(_found.log_id, _n, _remote,
                             'Pass a later from_offset or since. The view pgcursus.raw_records has only the records in PostgreSQL.');
    END IF;
    IF start_offset < end_offset THEN
      RETURN NEXT;
    END IF;
  END LOOP;
END
$$;

-- next_batches_as: finds the next batches that may have records for records(), for the role that _ticket proves.
--
-- Arguments: _start, _end   the range of offsets, excluding _end;
--            _key, _timestamp_since, _timestamp_until  as in records();
--            _record_count  stop with the batch that reaches this number of records, or 1 MiB;
--            _is_backward   whether to search from _end.
-- Returns:   base_offsets  in search order; NULL if there are no more;
--            next_offset   the offset after the last of these batches.
-- Errors:    as readable_topic().
-- Tables:    partition_states, record_batches (read).
--
-- It does not read payloads. Packed rows have no array of keys, so any of them may have the key.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_batches_as(
  _ticket text, _topic text, _partition int, _start bigint, _end bigint, _key bytea, _timestamp_since timestamptz,
  _timestamp_until timestamptz, _record_count int, _is_backward boolean, OUT base_offsets bigint[], OUT next_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
DECLARE
  _log_id     CONSTANT bigint := (readable_topic(verified_caller(_ticket), 'fetch', _topic, _partition)).log_id;
  _from       CONSTANT bigint := (SELECT greatest(_start, p.earliest_offset) FROM partition_states p
                                   WHERE p.log_id = _log_id AND p.partition = _partition);
  _first_base CONSTANT bigint := coalesce(batch_start(_log_id, _partition, _from), _from);
  -- The limits replace infinity.
  _since_ms   CONSTANT bigint := floor(least(greatest(extract(epoch FROM _timestamp_since) * 1000, -1e18), 1e18))::bigint;
  _until_ms   CONSTANT bigint := floor(least(greatest(extract(epoch FROM _timestamp_until) * 1000, -1e18), 1e18))::bigint;
  _batches    pg_catalog.refcursor;  -- unlike a FOR loop, FETCH does not read ahead
  _batch      pg_catalog.record;
  _bytes      bigint := 0::bigint;
BEGIN
  OPEN _batches NO SCROLL FOR
    WITH candidates AS NOT MATERIALIZED (
      SELECT b.base_offset, b.last_offset, b.record_count, b.byte_count
        FROM record_batches b
       WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _first_base AND b.base_offset < _end
         AND b.last_offset >= _from AND b.record_count > 0
         AND (_key IS NULL OR b.packed IS NOT NULL OR _key = ANY (b.keys))
         -- The last alternative of each condition admits the records that show their append time.
         AND (_timestamp_since IS NULL OR (b.max_timestamp >= _since_ms) IS NOT FALSE OR (0 <= ALL (b.timestamps)) IS NOT TRUE)
         AND (_timestamp_until IS NULL OR _until_ms >= ANY (b.timestamps) OR b.appended_at < _timestamp_until))
    (SELECT * FROM candidates c WHERE NOT _is_backward ORDER BY c.base_offset)
    UNION ALL
    (SELECT * FROM candidates c WHERE _is_backward ORDER BY c.base_offset DESC);
  WHILE _record_count > 0 AND _bytes < 1048576 LOOP
    FETCH _batches INTO _batch;
    EXIT WHEN NOT FOUND;
    base_offsets := array_append(base_offsets, _batch.base_offset);
    next_offset := _batch.last_offset + 1;
    _record_count := _record_count - _batch.record_count;
    _bytes := _bytes + _batch.byte_count;
  END LOOP;
  CLOSE _batches;
END
$$;

-- batch_records_as: returns the records of some batches that records() selects, for the role that _ticket proves.
--
-- Arguments: as next_batches_as(); _base_offsets  its result; _raw, _contains  as in records();
--            _patterns  from record_ranges_as().
-- Returns:   columns of record_rows, in the order of the batches. A record with an unsupported_codec may have any key
--            and payload, so it is included.
-- Errors:    as readable_topic().
-- Tables:    partition_states, record_batches, transaction_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_records_as(
  _ticket text, _topic text, _partition int, _start bigint, _end bigint, _key bytea, _timestamp_since timestamptz,
  _timestamp_until timestamptz, _base_offsets bigint[], _raw boolean, _contains jsonb, _patterns pgcursus_internal.json_patterns)
RETURNS TABLE (
  "offset" bigint, key bytea, payload bytea, "timestamp" timestamptz, appended_at timestamptz, producer_id text,
  producer_epoch bigint, sequence bigint, transaction_state text, is_control boolean, event_type text, schema_version int,
  aggregate_version bigint, metadata text, header_block bytea, stored_schema_version bigint, unsupported_codec smallint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_memoize = off
AS $$
DECLARE
  _log_id CONSTANT bigint := (readable_topic(verified_caller(_ticket), 'fetch', _topic, _partition)).log_id;
  _from   CONSTANT bigint := (SELECT greatest(_start, p.earliest_offset) FROM partition_states p
                               WHERE p.log_id = _log_id AND p.partition = _partition);
BEGIN
  -- OFFSET 0 makes it look up one batch after the other, so the records need no sorting.
  RETURN QUERY
  SELECT found.*
    FROM unnest(_base_offsets) AS b (base_offset)
   CROSS JOIN LATERAL (
      SELECT r."offset", r.key, r.payload, r."timestamp", r.appended_at, r.producer_id, r.producer_epoch, r.sequence,
             r.transaction_state, r.is_control, r.event_type, r.schema_version, r.aggregate_version, r.metadata,
             r.header_block, r.stored_schema_version, r.unsupported_codec
        FROM record_rows r
       WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset = b.base_offset
         AND (_raw OR r.is_committed)
         -- A search discards most records, so it comes first.
         AND CASE WHEN _contains IS NULL OR r.unsupported_codec IS NOT NULL OR json_contains(r.payload, _contains, _patterns)
                  THEN (r.base_offset >= _from AND r.last_offset < _end OR r."offset" >= _from AND r."offset" < _end)
                   AND (_key IS NULL OR r.key = _key OR r.unsupported_codec IS NOT NULL)
                   AND (_timestamp_since IS NULL OR r."timestamp" >= _timestamp_since)
                   AND (_timestamp_until IS NULL OR r."timestamp" < _timestamp_until) END
      OFFSET 0) found;
END
$$;

-- listen_as: implements listen() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.listen_as(_ticket text, topic text)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _topic pg_catalog.text := (readable_topic(verified_caller(_ticket), 'fetch', listen_as.topic, NULL)).name;
BEGIN
  RETURN register_listener(_topic, _topic);
END
$$;

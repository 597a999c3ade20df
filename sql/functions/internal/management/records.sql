-- Management API: paging through the records of a topic.
--
-- Problem
--   The console shows the committed records of all partitions as one list in order of arrival, and pages in both
--   directions. A single offset or time cannot mark a position in that list. SQL also cannot read packed records or
--   remote storage, or filter by decoded values.
--
-- Design
--   A cursor has the log and its epoch, and one offset per partition. page_starts() parses the cursor, or has resolve_seek_target() convert an
--   offset or a time into one. For a plain page, show_records() takes up to a full page from each partition with
--   search_partition(), and keeps the records that are nearest in time. Otherwise choose_page_rows() only chooses rows
--   of the log and blocks in remote storage, and the broker unpacks and filters them
--   (broker/http/management/api_records.c).
--
-- Invariants
--   * page_starts() limits every offset of a cursor to the range from the log start offset to the last stable offset.
--   * search_partition() and choose_page_rows() omit the local records of open and aborted transactions.
--   * choose_page_rows() returns the rows of each partition in the order of their offsets, even if the clock was set
--     back, so the broker can stop after any row.
--   * The size of a result is bounded: show_records() truncates each field, and choose_page_rows() ends at 1,000 rows
--     or with the row that reaches 2 MiB.

-- show_records: returns a page of a topic's committed records for the console.
--
-- Arguments: _partition  NULL: all partitions;
--            _at         as in resolve_seek_target(); NULL: latest;
--            _cursor     `older` or `newer` from a previous result, instead of _at;
--            _is_back    whether to return the preceding records, newest first.
-- Returns:   first a row with the history, the offsets at which this page and the next one start in each partition, and
--            is_complete, which is true if no committed record follows. Then the records in search order, with timestamp_ms
--            and appended_us in Unix time and the headers as they are stored. hidden is as in page_starts().
-- Errors:    as page_starts() and fail_unsupported_codec(); see choose_page_rows().
-- Tables:    topic_definitions, partition_states, record_batches, transaction_partitions (read).
--
-- The broker has authorized the client. Skipping aborted records stops after about 300 ms. The broker buffers the whole
-- result, so each field is truncated to an equal share of 16 MiB, plus one byte that shows the truncation.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_records(
  _topic text, _partition int, _at text, _cursor text, _is_back boolean, _max_count int)
RETURNS TABLE (
  history text, starts bigint[], ends bigint[], is_complete boolean, partition int, "offset" bigint, timestamp_ms bigint,
  appended_us bigint, key bytea, key_bytes int, payload bytea, payload_bytes int, headers bytea, event_type text,
  schema_version bigint, aggregate_version bigint, metadata text, producer_id text, producer_epoch bigint,
  sequence bigint, in_transaction boolean, hidden bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#variable_conflict use_column
DECLARE
  _deadline pg_catalog.timestamptz := clock_timestamp() + interval '300 ms';
  _capacity CONSTANT int := 16777216 / _max_count + 1;
  _page     pg_catalog.record;
BEGIN
  _page := page_starts(_topic, _partition, _at, _cursor);

  -- Take a full page from each partition, then keep the records nearest in time.
  RETURN QUERY
  WITH found AS MATERIALIZED (
    SELECT p.n - 1 AS partition, p.start, f.*
      FROM unnest(_page.starts, _page.earliest, _page.stable) WITH ORDINALITY AS p (start, earliest, stable, n)
     CROSS JOIN LATERAL search_partition(
             _page.log_id, (p.n - 1)::int, CASE WHEN _is_back THEN p.earliest ELSE p.start END,
             CASE WHEN _is_back THEN p.start ELSE p.stable END, _is_back, _max_count, _deadline) f
     WHERE _partition IS NULL OR p.n - 1 = _partition
  ), candidates AS (
    SELECT f.partition, c.base_offset, c."offset", c.at,
           row_number() OVER (ORDER BY CASE WHEN _is_back THEN -extract(epoch FROM c.at) ELSE extract(epoch FROM c.at) END,
                                       f.partition, CASE WHEN _is_back THEN -c."offset" ELSE c."offset" END) AS ordinal
      FROM found f
     CROSS JOIN LATERAL unnest(f.base_offsets, f.offsets, f.times) AS c (base_offset, "offset", at)
  ), shown AS MATERIALIZED (
    SELECT * FROM candidates c WHERE c.ordinal <= _max_count
  ), reached AS (
    -- The next page starts at the first record of each partition that did not fit.
    SELECT f.partition, f.start,
           CASE WHEN s.count = cardinality(f.offsets) THEN f.reached
                WHEN s.count = 0 THEN f.start
                WHEN _is_back THEN s.lowest ELSE s.highest + 1 END AS next_start
      FROM found f
     CROSS JOIN LATERAL (SELECT count(*) AS count, min(s."offset") AS lowest, max(s."offset") AS highest
                           FROM shown s WHERE s.partition = f.partition) s
  ), cursors AS (
    SELECT array_agg(coalesce(r.next_start, p.start) ORDER BY p.n) AS ends,
           bool_and(r.next_start IS NULL OR r.next_start = CASE WHEN _is_back THEN p.earliest ELSE p.stable END) AS is_end
      FROM unnest(_page.starts, _page.earliest, _page.stable) WITH ORDINALITY AS p (start, earliest, stable, n)
      LEFT JOIN reached r ON r.partition = p.n - 1
  )
  SELECT _page.history, CASE WHEN s.ordinal = 0 THEN _page.starts END, CASE WHEN s.ordinal = 0 THEN p.ends END, p.is_end,
         r.partition, r."offset", floor(extract(epoch FROM r."timestamp") * 1000)::bigint,
         (extract(epoch FROM r.appended_at) * 1000000)::bigint,
         substr(r.key, 1, _capacity), coalesce(octet_length(r.key), 0),
         substr(r.payload, 1, _capacity), coalesce(octet_length(r.payload), 0), substr(r.header_block, 1, _capacity),
         left(r.event_type, _capacity), coalesce(r.stored_schema_version, 0), coalesce(r.aggregate_version, 0),
         left(r.metadata, _capacity), r.producer_id, coalesce(r.producer_epoch, 0), coalesce(r.sequence, 0),
         r.transaction_state IS NOT NULL, _page.hidden
    FROM cursors p
   CROSS JOIN (SELECT s.ordinal, s.partition, s.base_offset, s."offset" FROM shown s
                UNION ALL
               SELECT 0, NULL, NULL, NULL) s
    LEFT JOIN LATERAL (SELECT * FROM record_rows r
                        WHERE r.log_id = _page.log_id AND r.partition = s.partition
                          AND r.base_offset = s.base_offset AND r."offset" = s."offset"
                        LIMIT 1) r ON true
   WHERE CASE WHEN r.unsupported_codec IS NULL THEN true
              ELSE fail_unsupported_codec(_topic, r.partition, r."offset", r.unsupported_codec) END
   ORDER BY s.ordinal;
END
$$;

-- choose_page_rows: chooses the rows from which a broker builds a filtered page of records, or one of a packed topic.
--
-- Arguments: as show_records(); _max_records  stop with the row that reaches this number of records.
-- Returns:   first a row with page_history, page_starts and page_hidden, as page_starts(), and is_complete, which is true if no
--            committed record follows those returned. Then the partition and first offset of committed rows, nearest in time first.
--            For a block in remote storage, page_block is its block_location(), and page_offset the log start offset.
-- Errors:    as page_starts().
-- Tables:    record_batches, transaction_states (read), and as page_starts() and remote_blocks().
--
-- The rows of a partition are adjacent and in order, so the broker can stop anywhere. They end at 1,000 rows or with
-- the row that reaches 2 MiB.
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_page_rows(
  _topic text, _partition int, _at text, _cursor text, _is_back boolean, _max_records int)
RETURNS TABLE (
  page_log_id bigint, page_history text, page_starts bigint[], is_complete boolean, page_partition int, page_offset bigint,
  page_block bytea, page_hidden bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_rows CONSTANT int := least(_max_records, 1000);
  _page     pg_catalog.record := page_starts(_topic, _partition, _at, _cursor);
BEGIN
  RETURN QUERY
  WITH committed AS NOT MATERIALIZED (
    SELECT b.partition, b.base_offset, b.last_offset, b.byte_count, b.record_count, b.appended_at
      FROM record_batches b
     WHERE b.log_id = _page.log_id AND b.kind = batch_kind('data') AND b.record_count > 0
       AND (b.transaction_id IS NULL
            OR (SELECT x.state FROM transaction_states x WHERE x.transaction_id = b.transaction_id) = 'committed')
  ), candidates AS (
    -- `distance` never decreases within a partition, even if the clock was set back.
    SELECT s.partition, c.byte_count, c.position, c.record_count, c.location,
           CASE WHEN c.location IS NULL THEN greatest(c.base_offset, s.earliest_offset) ELSE p.earliest END AS base_offset,
           max(c.unix_time) OVER (PARTITION BY s.partition ORDER BY c.position) AS distance
      FROM unnest(_page.starts, _page.earliest, _page.stable) WITH ORDINALITY AS p (start, earliest, stable, n)
      JOIN partition_states s ON s.log_id = _page.log_id AND s.partition = p.n - 1
     CROSS JOIN LATERAL (
           (SELECT r.base_offset, r.byte_count, -r.base_offset AS position,
                   least(r.record_count, p.start - r.base_offset) AS record_count,
                   -extract(epoch FROM r.appended_at) AS unix_time, NULL::bytea AS location
              FROM committed r
             WHERE _is_back AND r.partition = s.partition AND r.last_offset >= s.earliest_offset AND r.base_offset < p.start
               AND p.start > s.earliest_offset
             ORDER BY r.base_offset DESC
             LIMIT _max_rows + 1)
           UNION ALL
           (SELECT r.base_offset, r.byte_count, r.base_offset,
                   least(r.record_count, r.last_offset + 1 - p.start), extract(epoch FROM r.appended_at), NULL
              FROM committed r
             WHERE NOT _is_back AND r.partition = s.partition AND r.last_offset >= greatest(p.start, s.earliest_offset)
               AND r.base_offset < p.stable AND p.start < p.stable
               AND r.base_offset >= coalesce((SELECT f.base_offset
                                                FROM record_batches f
                                               WHERE f.log_id = _page.log_id AND f.partition = s.partition
                                                 AND f.base_offset <= greatest(p.start, s.earliest_offset)
                                               ORDER BY f.base_offset DESC
                                               LIMIT 1), p.start)
             ORDER BY r.base_offset
             LIMIT _max_rows + 1)
           UNION ALL
           -- A block counts as an eighth of the page at least, so a ninth never fits.
           SELECT b.base_offset, greatest(b.memory, 262144), CASE WHEN _is_back THEN -b.base_offset ELSE b.base_offset END,
                  CASE WHEN _is_back THEN least(b.end_offset, p.start) - b.base_offset
                       ELSE b.end_offset - greatest(b.base_offset, p.start) END,
                  coalesce(CASE WHEN _is_back THEN -extract(epoch FROM b.last_appended_at)
                                ELSE extract(epoch FROM b.first_appended_at) END, '-infinity'),
                  r.location
             FROM remote_blocks(_page.log_id, s.partition, CASE WHEN _is_back THEN p.earliest ELSE p.start END,
                                least(CASE WHEN _is_back THEN p.start END, s.earliest_offset), 9, _is_back) r,
                  LATERAL (SELECT (r.block).*) b) c
     WHERE _partition IS NULL OR p.n - 1 = _partition
  ), ranked AS (
    SELECT c.partition, c.base_offset, c.location, row_number() OVER nearest AS ordinal,
           row_number() OVER nearest <= _max_rows AND sum(c.byte_count) OVER nearest - c.byte_count < 2097152
           AND sum(c.record_count) OVER nearest - c.record_count < _max_records AS fits
      FROM candidates c
    WINDOW nearest AS (ORDER BY c.distance, c.partition, c.position)
  )
  SELECT _page.log_id, _page.history, u.starts, u.complete, u.partition, u.base_offset, u.location, _page.hidden
    FROM (SELECT 0::bigint, _page.starts, coalesce(bool_and(r.fits), true), NULL::int, NULL::bigint, NULL::bytea FROM ranked r
           UNION ALL
          SELECT r.ordinal, NULL, NULL, r.partition, r.base_offset, r.location FROM ranked r WHERE r.fits)
         AS u (ordinal, starts, complete, partition, base_offset, location)
   ORDER BY u.ordinal;
END
$$;

-- page_starts (private): the offsets at which a page of records in the console begins.
--
-- Arguments: as show_records().
-- Returns:   log_id  of the topic; history  the part of a cursor before its colon;
--            starts, earliest, stable  per partition: the page's offset, the log start offset, the last stable offset;
--            hidden  the number of offsets from the last stable offset on, in _partition or in all.
-- Errors:    PC001 topic_not_found {topic}, partition_not_found {partition}, offsets_rejected {reason} for an invalid
--            target or cursor, history_changed {topic} for a cursor of another log, or beyond what a recovery has left.
-- Tables:    topic_definitions, partition_states, record_batches, transaction_partitions (read), and as end_of_epoch().
CREATE OR REPLACE FUNCTION pgcursus_internal.page_starts(
  _topic text, _partition int, _at text, _cursor text,
  OUT log_id bigint, OUT history text, OUT starts bigint[], OUT earliest bigint[], OUT stable bigint[], OUT hidden bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _parts CONSTANT text[] := regexp_match(_cursor, '^([0-9]{1,18})[.]([0-9]{1,9}):([0-9]{1,18}(?:,[0-9]{1,18})*)$');
  _found topic_definitions;
BEGIN
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  ELSIF _partition NOT BETWEEN 0 AND _found.partition_count - 1 THEN
    PERFORM raise_error('partition_not_found', jsonb_build_object('partition', _partition));
  END IF;

  log_id := _found.log_id;
  history := format('%s.%s', log_id, log_epoch());
  SELECT array_agg(p.log_start_offset ORDER BY p.partition),
         array_agg(coalesce(x.first_offset, e.end_offset) ORDER BY p.partition),
         coalesce(sum(e.end_offset - x.first_offset) FILTER (WHERE p.partition = coalesce(_partition, p.partition)), 0)::bigint
    INTO earliest, stable, hidden
    FROM partition_states p
   CROSS JOIN LATERAL partition_end(p.log_id, p.partition) AS e (end_offset)
    LEFT JOIN LATERAL first_unstable_offset(p.log_id, p.partition) x ON true
   WHERE p.log_id = _found.log_id;
  IF _cursor IS NOT NULL THEN
    IF _parts IS NULL THEN
      PERFORM raise_error('offsets_rejected', jsonb_build_object('reason', 'invalid cursor'));
    END IF;
    starts := string_to_array(_parts[3], ',')::bigint[];
    IF _parts[1]::bigint <> _found.log_id OR _parts[2]::int <> log_epoch() AND EXISTS (
         SELECT FROM unnest(starts) WITH ORDINALITY AS s (start, n), end_of_epoch(_found.log_id, (s.n - 1)::int, _parts[2]::int) e
          WHERE s.start > e.end_offset) THEN
      PERFORM raise_error('history_changed', jsonb_build_object('topic', _topic));
    END IF;
  ELSE
    starts := resolve_seek_target(_found.log_id, page_starts.earliest, page_starts.stable, coalesce(_at, 'latest'));
  END IF;
  SELECT array_agg(least(greatest(coalesce(s.start, p.earliest), p.earliest), p.stable) ORDER BY p.n)
    INTO starts
    FROM unnest(page_starts.earliest, page_starts.stable) WITH ORDINALITY AS p (earliest, stable, n)
    LEFT JOIN unnest(starts) WITH ORDINALITY AS s (start, n) USING (n);
END
$$;

-- resolve_seek_target (private): resolves a seek target to one offset per partition.
--
-- Arguments: _earliest, _latest  the bounds of each partition, in order;
--            _at  a target as in reset_offset(), or @ and a record timestamp in Unix milliseconds. For that, a partition with
--              offloaded records begins at its earliest offset.
-- Errors:    PC001 offsets_rejected {reason} for an invalid target.
-- Tables:    as offset_appended_at() and offset_at_timestamp().
CREATE OR REPLACE FUNCTION pgcursus_internal.resolve_seek_target(_log_id bigint, _earliest bigint[], _latest bigint[], _at text)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _time timestamptz;
BEGIN
  IF _at = 'earliest' THEN
    RETURN _earliest;
  ELSIF _at = 'latest' THEN
    RETURN _latest;
  ELSIF _at ~ '^[0-9]{1,18}$' THEN
    RETURN array_fill(_at::bigint, ARRAY[cardinality(_earliest)]);
  ELSIF _at ~ '^@-?[0-9]{1,18}$' THEN
    RETURN (SELECT array_agg(CASE WHEN p.log_start_offset < p.earliest_offset THEN p.log_start_offset
                                  ELSE coalesce(offset_at_timestamp(_log_id, p.partition, substr(_at, 2)::numeric), _latest[p.partition + 1])
                             END ORDER BY p.partition)
              FROM partition_states p
             WHERE p.log_id = _log_id);
  END IF;
  BEGIN
    _time := CASE WHEN _at ~ '^[0-9]{1,2}:[0-9]{2}(:[0-9]{2})?$' THEN (current_date + _at::time)::timestamptz
                  WHEN _at COLLATE "C" ~* ' ago$' THEN now() + _at::interval
                  ELSE _at::timestamptz END;
  EXCEPTION WHEN data_exception THEN
    PERFORM raise_error('offsets_rejected', jsonb_build_object('reason', format(
      'invalid offset or time "%s"', _at)));
  END;
  RETURN (SELECT array_agg(offset_appended_at(_log_id, (p.n - 1)::int, p.earliest, p.latest, _time) ORDER BY p.n)
            FROM unnest(_earliest, _latest) WITH ORDINALITY AS p (earliest, latest, n));
END
$$;

-- search_partition (private): searches one partition, forward or backward, for committed records.
--
-- Arguments: _from, _to  the offset range, excluding _to;
--            _is_back    whether to search backward from _to;
--            _deadline   the time after which the search stops.
-- Returns:   base_offsets, offsets, times  the records, in search order;
--            reached   the offset up to which the search is complete.
-- Tables:    record_batches (read).
--
-- It scans in chunks, and reads no more batches than it needs.
CREATE OR REPLACE FUNCTION pgcursus_internal.search_partition(
  _log_id bigint, _partition int, _from bigint, _to bigint, _is_back boolean, _max_count int, _deadline timestamptz,
  OUT base_offsets bigint[], OUT offsets bigint[], OUT times timestamptz[], OUT reached bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _low   bigint;
  _high  bigint;
  _found record;
BEGIN
  base_offsets := '{}';
  offsets := '{}';
  times := '{}';
  reached := CASE WHEN _is_back THEN _to ELSE _from END;
  WHILE cardinality(offsets) < _max_count AND (CASE WHEN _is_back THEN reached > _from ELSE reached < _to END) LOOP
    -- Find the batches of the next chunk. The first may start below the requested offset.
    IF _is_back THEN
      SELECT min(b.base_offset), max(b.last_offset) INTO _low, _high
        FROM (SELECT r.base_offset, r.last_offset, r.record_count,
                     sum(r.record_count) OVER (ORDER BY r.base_offset DESC) - r.record_count AS before
                FROM (SELECT * FROM record_batches r
                       WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset < reached
                         AND r.last_offset >= _from
                       ORDER BY r.base_offset DESC
                       LIMIT _max_count) r) b
       WHERE b.before < _max_count;
    ELSE
      SELECT min(b.base_offset), max(b.last_offset) INTO _low, _high
        FROM (SELECT r.base_offset, r.last_offset, r.record_count,
                     sum(r.record_count) OVER (ORDER BY r.base_offset) - r.record_count AS before
                FROM (SELECT * FROM record_batches r
                       WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset < _to
                         AND r.base_offset >= coalesce((SELECT f.base_offset
                                                          FROM record_batches f
                                                         WHERE f.log_id = _log_id AND f.partition = _partition
                                                           AND f.base_offset <= reached
                                                         ORDER BY f.base_offset DESC
                                                         LIMIT 1), reached)
                         AND r.last_offset >= reached
                       ORDER BY r.base_offset
                       LIMIT _max_count) r) b
       WHERE b.before < _max_count;
    END IF;
    IF _low IS NULL THEN
      reached := CASE WHEN _is_back THEN _from ELSE _to END;
      EXIT;
    END IF;

    SELECT coalesce(array_agg(f.base_offset), '{}') AS bases, coalesce(array_agg(f."offset"), '{}') AS offsets,
           coalesce(array_agg(f.appended_at), '{}') AS times, count(*) AS count
      INTO _found
      FROM (SELECT r.base_offset, r."offset", r.appended_at
              FROM record_rows r
             WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset BETWEEN _low AND _high
               AND r."offset" >= CASE WHEN _is_back THEN _from ELSE reached END
               AND r."offset" < CASE WHEN _is_back THEN reached ELSE _to END
               AND r.is_committed
             ORDER BY CASE WHEN _is_back THEN -r."offset" ELSE r."offset" END
             LIMIT _max_count - cardinality(offsets)) f;
    base_offsets := base_offsets || _found.bases;
    offsets := offsets || _found.offsets;
    times := times || _found.times;
    reached := CASE WHEN cardinality(offsets) < _max_count
                    THEN CASE WHEN _is_back THEN greatest(least(_low, reached), _from) ELSE least(_high + 1, _to) END
                    WHEN _is_back THEN offsets[_max_count]
                    ELSE offsets[_max_count] + 1 END;
    EXIT WHEN clock_timestamp() >= _deadline;
  END LOOP;
END
$$;

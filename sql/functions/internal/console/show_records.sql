-- show_records: returns a page of a topic's committed records for the console.
--
-- Arguments: _partition  NULL: all partitions;
--            _at         a target as in reset_offset(); NULL: latest;
--            _cursor     `older` or `newer` from a previous result, instead of _at;
--            _is_back    whether to return the preceding records, newest first;
--            _key, _text  the key, and a substring of the payload; NULL: no filter;
--            _max_characters  the length at which keys and payloads are truncated.
-- Returns:   records       a JSON array, in search order;
--            older, newer  cursors for the adjacent pages;
--            searched      the number of records examined;
--            is_end        whether the search reached the end of the log in this direction.
-- Errors:    as page_starts() and fail_packed_topic(); see packed_page().
-- Tables:    topic_definitions, partition_states, record_batches, transaction_partitions (read).
--
-- The broker has authorized the client. A search stops after about 300 ms and resumes with the cursor. The broker
-- buffers the whole result, so each field is limited to an equal share of 16 MiB: longer text is truncated and longer
-- headers are omitted.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_records(
  _topic text, _partition int, _at text, _cursor text, _is_back boolean, _max_count int, _key text, _text text,
  _max_characters int,
  OUT records json, OUT older text, OUT newer text, OUT searched bigint, OUT is_end boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
#variable_conflict use_column
DECLARE
  _deadline timestamptz := clock_timestamp() + interval '300 ms';
  _capacity CONSTANT int := 16777216 / _max_count;
  _shown    CONSTANT int := least(_max_characters, _capacity);
  _page     record;
BEGIN
  _page := page_starts(_topic, _partition, _at, _cursor);
  IF _page.is_packed THEN
    PERFORM fail_packed_topic(_topic);
  END IF;

  -- Take a full page from each partition, then keep the records nearest in time.
  WITH found AS MATERIALIZED (
    SELECT p.n - 1 AS partition, p.start, f.*
      FROM unnest(_page.starts, _page.earliest, _page.stable) WITH ORDINALITY AS p (start, earliest, stable, n)
     CROSS JOIN LATERAL search_partition(
             _page.log_id, (p.n - 1)::int, CASE WHEN _is_back THEN p.earliest ELSE p.start END,
             CASE WHEN _is_back THEN p.start ELSE p.stable END, _is_back, _max_count, convert_to(_key, 'UTF8'),
             convert_to(_text, 'UTF8'), _deadline) f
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
    SELECT f.partition, f.searched, f.start,
           CASE WHEN s.count = cardinality(f.offsets) THEN f.reached
                WHEN s.count = 0 THEN f.start
                WHEN _is_back THEN s.lowest ELSE s.highest + 1 END AS next_start
      FROM found f
     CROSS JOIN LATERAL (SELECT count(*) AS count, min(s."offset") AS lowest, max(s."offset") AS highest
                           FROM shown s WHERE s.partition = f.partition) s
  ), cursors AS (
    SELECT string_agg(coalesce(r.next_start, p.start)::text, ',' ORDER BY p.n) AS beyond,
           sum(r.searched)::bigint AS searched,
           bool_and(r.next_start IS NULL OR r.next_start = CASE WHEN _is_back THEN p.earliest ELSE p.stable END) AS is_end
      FROM unnest(_page.starts, _page.earliest, _page.stable) WITH ORDINALITY AS p (start, earliest, stable, n)
      LEFT JOIN reached r ON r.partition = p.n - 1
  )
  SELECT CASE WHEN _is_back THEN p.beyond ELSE array_to_string(_page.starts, ',') END,
         CASE WHEN _is_back THEN array_to_string(_page.starts, ',') ELSE p.beyond END, p.searched, p.is_end,
         (SELECT coalesce(json_agg(json_build_object(
                   'partition', r.partition, 'offset', r."offset",
                   -- Use UTC: historical offsets of other time zones can include seconds, which browsers cannot parse.
                   'timestamp', to_char(r."timestamp" AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"+00:00"'),
                   'appended_at', r.appended_at, 'key', bytes_to_json(r.key, _shown),
                   'payload', bytes_to_json(r.payload, _shown), 'payload_bytes', octet_length(r.payload),
                   'headers', CASE WHEN length(r.headers::text) <= _capacity THEN r.headers END,
                   'event_type', left(r.event_type, _capacity), 'schema_version', r.schema_version,
                   'aggregate_version', r.aggregate_version, 'metadata', left(r.metadata, _capacity),
                   'producer_id', r.producer_id,
                   'producer_epoch', r.producer_epoch, 'sequence', r.sequence,
                   'in_transaction', r.transaction_state IS NOT NULL) ORDER BY s.ordinal), '[]')
            FROM shown s
           CROSS JOIN LATERAL (SELECT * FROM record_rows r
                                WHERE r.log_id = _page.log_id AND r.partition = s.partition
                                  AND r.base_offset = s.base_offset AND r."offset" = s."offset") r)
    INTO older, newer, searched, is_end, records
    FROM cursors p;
END
$$;

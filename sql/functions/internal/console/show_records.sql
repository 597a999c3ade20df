-- show_records: returns a page of a topic's committed records for the console.
--
-- Arguments: _partition  NULL: all partitions;
--            _at         a target as in reset_offset(); NULL: latest;
--            _cursor     `older` or `newer` from a previous result, instead of _at;
--            _is_back    whether to return the preceding records, newest first.
-- Returns:   first a row with, per partition, the offsets at which this page and the next one start, and is_complete,
--            which is true if no committed record follows. Then the records in search order, with timestamp_ms and
--            appended_us in Unix time and the headers as they are stored.
-- Errors:    as page_starts() and fail_unsupported_codec(); see choose_page_rows().
-- Tables:    topic_definitions, partition_states, record_batches, transaction_partitions (read).
--
-- The broker has authorized the client. Skipping aborted records stops after about 300 ms. The broker buffers the whole
-- result, so each field is truncated to an equal share of 16 MiB, plus one byte that shows the truncation.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_records(
  _topic text, _partition int, _at text, _cursor text, _is_back boolean, _max_count int)
RETURNS TABLE (
  starts bigint[], ends bigint[], is_complete boolean, partition int, "offset" bigint, timestamp_ms bigint,
  appended_us bigint, key bytea, key_bytes int, payload bytea, payload_bytes int, headers bytea, event_type text,
  schema_version bigint, aggregate_version bigint, metadata text, producer_id text, producer_epoch bigint,
  sequence bigint, in_transaction boolean)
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
  SELECT CASE WHEN s.ordinal = 0 THEN _page.starts END, CASE WHEN s.ordinal = 0 THEN p.ends END, p.is_end,
         r.partition, r."offset", floor(extract(epoch FROM r."timestamp") * 1000)::bigint,
         (extract(epoch FROM r.appended_at) * 1000000)::bigint,
         substr(r.key, 1, _capacity), coalesce(octet_length(r.key), 0),
         substr(r.payload, 1, _capacity), coalesce(octet_length(r.payload), 0), substr(r.header_block, 1, _capacity),
         left(r.event_type, _capacity), coalesce(r.stored_schema_version, 0), coalesce(r.aggregate_version, 0),
         left(r.metadata, _capacity), r.producer_id, coalesce(r.producer_epoch, 0), coalesce(r.sequence, 0),
         r.transaction_state IS NOT NULL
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

-- records: reads a topic like the view records, but seeks to an offset, a time, a key or the last records.
--
-- Arguments: topic;
--            partition     NULL: all partitions;
--            from_offset   the first offset;
--            since, until  the range of append times, excluding until;
--            timestamp_since, timestamp_until  the same for the column timestamp;
--            key           only the records with this key, of any type as in publish();
--            last          only the last so many rows of each partition, among those that the arguments above select.
--              It counts rows, not offsets;
--            max_records   only the first so many rows of each partition, among those that all other arguments select;
--            raw           true: also transaction markers and the records of aborted and open transactions.
--            NULL means no restriction.
-- Returns:   the columns of the view except batch_offset, ordered by partition and offset, up to the high watermark.
-- Example:   SELECT * FROM pgcursus.records('orders', since => now() - interval '10 minutes');
--            SELECT * FROM pgcursus.records('orders', key => 'ann', last => 1);
-- Errors:    as read(), except that a partition that ends before from_offset returns no rows.
-- Tables:    as read().
--
-- PostgreSQL inlines the function, so a LIMIT ends the reading, and headers and the text and JSON columns are computed
-- only if the query uses them. It cannot do that if an argument contains a subquery or a volatile function.
CREATE OR REPLACE FUNCTION pgcursus.records(
  topic text, partition int DEFAULT NULL, from_offset bigint DEFAULT 0, since timestamptz DEFAULT NULL,
  max_records int DEFAULT NULL, until timestamptz DEFAULT NULL, key anycompatible DEFAULT NULL::text,
  last int DEFAULT NULL, timestamp_since timestamptz DEFAULT NULL, timestamp_until timestamptz DEFAULT NULL,
  raw boolean DEFAULT false)
RETURNS TABLE (
  topic text, partition int, "offset" bigint, key bytea, payload bytea, "timestamp" timestamptz,
  appended_at timestamptz, producer_id text, producer_epoch bigint, sequence bigint, transaction_state text,
  is_control boolean, event_type text, schema_version int, aggregate_version bigint, metadata text, headers jsonb,
  payload_text text, payload_json jsonb, key_text text)
LANGUAGE sql STABLE
AS $$
  SELECT records.topic, p.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at, r.producer_id,
         r.producer_epoch, r.sequence, r.transaction_state, r.is_control, r.event_type, r.schema_version,
         r.aggregate_version, r.metadata,
         CASE WHEN r.header_block IS NOT NULL THEN pgcursus_internal.other_headers(
           r.header_block, r.event_type, r.stored_schema_version, r.aggregate_version, r.metadata) END,
         pgcursus.text_of(r.payload), pgcursus.json_of(r.payload), pgcursus.text_of(r.key)
    FROM pgcursus_internal.record_ranges_as(
           pgcursus_internal.caller_ticket(), records.topic, records.partition, from_offset, since, until,
           pgcursus_internal.bytes_of(records.key), timestamp_since, timestamp_until, last, max_records, raw) p
   CROSS JOIN LATERAL (
      -- A PL/pgSQL function computes all its rows at once, but a recursive query only those that are fetched. So each
      -- step reads a few batches, and more than the step before.
      WITH RECURSIVE steps (base_offsets, next_offset, record_count) AS (
        SELECT NULL::bigint[], p.start_offset, 50
         UNION ALL
        SELECT n.base_offsets, n.next_offset, least(s.record_count OPERATOR(pg_catalog.*) 40, 10000)
          FROM steps s
         CROSS JOIN LATERAL pgcursus_internal.next_batches_as(
                 pgcursus_internal.caller_ticket(), records.topic, p.partition, s.next_offset, p.end_offset,
                 pgcursus_internal.bytes_of(records.key), timestamp_since, timestamp_until, s.record_count,
                 _is_backward => false) n
         WHERE s.next_offset OPERATOR(pg_catalog.<) p.end_offset)
      SELECT b.*
        FROM steps s
       CROSS JOIN LATERAL pgcursus_internal.batch_records_as(
               pgcursus_internal.caller_ticket(), records.topic, p.partition, p.start_offset, p.end_offset,
               pgcursus_internal.bytes_of(records.key), timestamp_since, timestamp_until, s.base_offsets, raw) b
       WHERE s.base_offsets IS NOT NULL
         AND CASE WHEN b.unsupported_codec IS NULL THEN true
                  ELSE pgcursus_internal.fail_unsupported_codec(records.topic, p.partition, b."offset", b.unsupported_codec) END
       LIMIT max_records) r
$$;

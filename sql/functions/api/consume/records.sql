-- records: reads a topic like the view records, but seeks to an offset or a time by index.
--
-- Arguments: topic;
--            partition    NULL: all partitions;
--            from_offset  the first offset;
--            since        the earliest append time; NULL: no restriction;
--            max_records  the maximum per partition; NULL: no limit. A LIMIT clause does not reduce the work.
-- Returns:   the columns of the view except batch_offset, ordered by partition and offset, including records of open
--            and aborted transactions.
-- Example:   SELECT * FROM pgcursus.records('orders', since => now() - interval '10 minutes');
-- Errors:    as read(), except that a partition that ends before from_offset returns no rows.
-- Tables:    as read().
CREATE OR REPLACE FUNCTION pgcursus.records(
  topic text, partition int DEFAULT NULL, from_offset bigint DEFAULT 0, since timestamptz DEFAULT NULL,
  max_records int DEFAULT NULL)
RETURNS TABLE (
  topic text, partition int, "offset" bigint, key bytea, payload bytea, "timestamp" timestamptz,
  appended_at timestamptz, producer_id text, producer_epoch bigint, sequence bigint, transaction_state text,
  is_control boolean, event_type text, schema_version int, aggregate_version bigint, metadata text, headers jsonb,
  payload_text text, payload_json jsonb)
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.records_as(
    pgcursus_internal.caller_ticket(), topic, partition, from_offset, since, max_records)
$$;

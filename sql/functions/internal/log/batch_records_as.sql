-- batch_records_as: returns the records of some batches that records() selects, for the role that _ticket proves.
--
-- Arguments: as next_batches_as(); _base_offsets  its result; _raw  as in records().
-- Returns:   columns of record_rows, in the order of the batches. A record with an unsupported_codec may have any key,
--            so it is included.
-- Errors:    as readable_topic().
-- Tables:    partition_states, record_batches, transaction_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_records_as(
  _ticket text, _topic text, _partition int, _start bigint, _end bigint, _key bytea, _timestamp_since timestamptz,
  _timestamp_until timestamptz, _base_offsets bigint[], _raw boolean)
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
         AND r."offset" >= _from AND r."offset" < _end
         AND (_raw OR r.is_committed)
         AND (_key IS NULL OR r.key = _key OR r.unsupported_codec IS NOT NULL)
         AND (_timestamp_since IS NULL OR r."timestamp" >= _timestamp_since)
         AND (_timestamp_until IS NULL OR r."timestamp" < _timestamp_until)
      OFFSET 0) found;
END
$$;

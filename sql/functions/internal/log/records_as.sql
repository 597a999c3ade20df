-- records_as: implements records() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.records_as(
  _ticket text, topic text, partition int, from_offset bigint, since timestamptz, max_records int)
RETURNS TABLE (
  topic text, partition int, "offset" bigint, key bytea, payload bytea, "timestamp" timestamptz,
  appended_at timestamptz, producer_id text, producer_epoch bigint, sequence bigint, transaction_state text,
  is_control boolean, event_type text, schema_version int, aggregate_version bigint, metadata text, headers jsonb,
  payload_text text, payload_json jsonb)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET jit = off
AS $$
  SELECT r.*, text_of(r.payload), json_of(r.payload)
    FROM readable_topic(verified_caller(_ticket), 'fetch', records_as.topic, records_as.partition) t,
         generate_series(coalesce(records_as.partition, 0), coalesce(records_as.partition, t.partition_count - 1)) AS p (n),
         read_as(_ticket, t.name, p.n,
                 greatest(least(coalesce(records_as.from_offset, 0), partition_end(t.log_id, p.n)),
                          (SELECT s.earliest_offset FROM partition_states s WHERE s.log_id = t.log_id AND s.partition = p.n),
                          CASE WHEN records_as.since IS NOT NULL THEN offset_at_as(_ticket, t.name, p.n, records_as.since) END),
                 coalesce(records_as.max_records, 2147483647), 'read_uncommitted') r
$$;

-- read_json: reads the records of one partition, with payloads as jsonb.
--
-- Arguments: as read_text().
-- Returns:   as read_text(). If a payload is not valid JSON, payload is NULL and raw has its bytes. JSON null is valid.
-- Example:   SELECT payload ->> 'id' FROM pgcursus.read_json('orders', 0, max_records => 10);
-- Errors:    as read_text(). The content of a record never causes an error.
-- Tables:    as read().
CREATE OR REPLACE FUNCTION pgcursus.read_json(
  topic text, partition int, from_offset bigint DEFAULT 0, max_records int DEFAULT 1000,
  since timestamptz DEFAULT NULL)
RETURNS TABLE ("offset" bigint, "timestamp" timestamptz, key text, payload jsonb, event_type text, headers jsonb, raw bytea)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT r."offset", r."timestamp", coalesce(text_of(r.key), E'\\x' || encode(r.key, 'hex')), j.payload, r.event_type, r.headers,
         CASE WHEN j.payload IS NULL THEN r.payload END
    FROM read(read_json.topic, read_json.partition,
              CASE WHEN read_json.since IS NULL THEN read_json.from_offset
                   ELSE offset_at(read_json.topic, read_json.partition, read_json.since) END,
              read_json.max_records) r
   CROSS JOIN LATERAL (SELECT json_of(r.payload) AS payload) j;
END
$$;

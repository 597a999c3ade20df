-- read_text: reads the records of one partition, with keys and payloads as text.
--
-- Arguments: topic, partition, from_offset, max_records  as in read();
--            since  start at the first record appended at or after this time, instead of from_offset.
-- Returns:   committed records in offset order. If a payload is not text (UTF-8 without NUL), payload is NULL and raw
--            has its bytes. Such a key is shown in hexadecimal after \x.
-- Example:   SELECT * FROM pgcursus.read_text('orders', 0, since => now() - interval '1 hour');
-- Errors:    as read() and offset_at().
-- Tables:    as read().
CREATE OR REPLACE FUNCTION pgcursus.read_text(
  topic text, partition int, from_offset bigint DEFAULT 0, max_records int DEFAULT 1000,
  since timestamptz DEFAULT NULL)
RETURNS TABLE ("offset" bigint, "timestamp" timestamptz, key text, payload text, event_type text, headers jsonb, raw bytea)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT r."offset", r."timestamp", coalesce(text_of(r.key), E'\\x' || encode(r.key, 'hex')), t.payload,
         r.event_type, r.headers, CASE WHEN t.payload IS NULL THEN r.payload END
    FROM read(read_text.topic, read_text.partition,
              CASE WHEN read_text.since IS NULL THEN read_text.from_offset
                   ELSE offset_at(read_text.topic, read_text.partition, read_text.since) END,
              read_text.max_records) r
   CROSS JOIN LATERAL (SELECT text_of(r.payload) AS payload) t;
END
$$;

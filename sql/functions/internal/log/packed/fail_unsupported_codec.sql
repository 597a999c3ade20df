-- fail_unsupported_codec: reports that a query has reached a packed record that SQL cannot decompress.
--
-- Arguments: _codec  record_rows.unsupported_codec.
-- Returns:   never. The result type lets a query call it in a condition.
-- Errors:    feature_not_supported.
--
-- A plan counts the COST for every record, although the function is called at most once.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_unsupported_codec(_topic text, _partition int, _offset bigint, _codec smallint)
RETURNS boolean
LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER COST 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'feature_not_supported',
    MESSAGE = format('cannot read offset %s of partition %s of packed topic "%s" in SQL, because it is compressed with %s',
                     _offset, _partition, _topic, CASE _codec WHEN 1 THEN 'gzip' WHEN 2 THEN 'snappy' ELSE 'zstd' END),
    HINT = 'Set compression.type=lz4 on the topic, so that SQL can read all new records. Read older ones through a broker.';
END
$$;

-- describe_sink_batch: the topic, partition and offsets of a sink's records, for an error message; NULL for NULL.
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_sink_batch(_records pgcursus.log_record[])
RETURNS text
LANGUAGE sql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT format('topic "%s", partition %s, %s', _records[1].topic, _records[1].partition,
                CASE cardinality(_records) WHEN 1 THEN format('offset %s', _records[1]."offset")
                ELSE format('offsets %s to %s', _records[1]."offset", _records[cardinality(_records)]."offset") END)
$$;

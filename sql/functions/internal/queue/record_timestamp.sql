-- record_timestamp: converts a record's timestamp as the view record_rows does; NULL if it has none or is out of range.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_timestamp(_unix_ms bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _unix_ms BETWEEN -62135596800000 AND 253402300799999 AND _unix_ms <> -1
              THEN timestamptz 'epoch' + _unix_ms / 1000 * interval '1 second' + _unix_ms % 1000 * interval '1 millisecond' END
$$;

-- max_timestamp_of: the maximum record timestamp of a batch, for record_batches.max_timestamp.
--
-- Arguments: _timestamps  the column of record_batches; _appended_at  used for records without a timestamp.
-- Returns:   Unix milliseconds; at least -1, as in Kafka, so that subtracting the current time cannot overflow.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.max_timestamp_of(_timestamps bigint[], _appended_at timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _appended_ms bigint := floor(extract(epoch FROM _appended_at) * 1000)::bigint;
BEGIN
  IF _timestamps IS NULL THEN
    RETURN _appended_ms;
  END IF;
  RETURN (SELECT greatest(max(coalesce(t, _appended_ms)), -1) FROM unnest(_timestamps) AS t);
END
$$;

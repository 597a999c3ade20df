-- max_timestamp_of: the greatest time of the records of a batch, as record_batches.max_timestamp has it.
--
-- Arguments: _timestamps   as record_batches has them;
--            _appended_at  counts for records without a time of their own.
-- Returns:   Unix milliseconds; at least -1, as in Kafka, so that the present can be subtracted without overflow.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.max_timestamp_of(_timestamps bigint[], _appended_at timestamptz)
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

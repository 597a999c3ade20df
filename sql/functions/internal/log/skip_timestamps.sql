-- skip_timestamps: removes the first records from the timestamp runs of a packed row.
--
-- Arguments: _timestamps, _starts  the columns timestamps and timestamp_starts of record_batches, or NULL;
--            _count  the number of records to remove; at least one must remain.
-- Returns:   the new values of the two columns.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_timestamps(
  _timestamps bigint[], _starts int[], _count int, OUT timestamps bigint[], OUT starts int[])
LANGUAGE sql IMMUTABLE
AS $$
  SELECT array_agg(r.unix_ms ORDER BY r.n), array_agg(greatest(r.start - _count, 0) ORDER BY r.n)
    FROM unnest(_timestamps, _starts) WITH ORDINALITY AS r (unix_ms, start, n)
   WHERE r.n >= width_bucket(_count, _starts)
$$;

-- trim_available: returns prefetched_offsets or returned_offsets of a position, without the delivered jobs at their start.
--
-- Arguments: _offsets  one of the two, as _is_prefetched says.
-- Tables:    queue_deliveries (read).
--
-- It looks beyond the first row that remains, so that a few locked ones do not keep the ranges behind them. The caller holds
-- lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_available(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _is_prefetched boolean)
RETURNS int8multirange
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_rows CONSTANT int := 8;
BEGIN
  RETURN (SELECT coalesce(range_agg(f.span), '{}')
                 + CASE WHEN count(*) < _max_rows THEN '{}' ELSE _offsets * multirange(int8range(max(upper(f.span)), NULL)) END
            FROM (SELECT delivery_span(d.first_offset, d.offsets) AS span
                    FROM available_in(_position, _offsets, _is_prefetched) d
                   LIMIT _max_rows) f);
END
$$;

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
            FROM (SELECT d.span
                    FROM unnest(_offsets) AS u (r)
                   CROSS JOIN LATERAL (
                      SELECT delivery_span(o.first_offset, o.offsets) AS span
                        FROM queue_deliveries o
                       WHERE o.log_id + 0 = _position.log_id AND o.partition + 0 = _position.partition
                         AND o.group_id + 0 = _position.group_id
                         AND o.leased_until IS NULL AND NOT o.is_blocked AND o.is_prefetched = _is_prefetched
                         AND o.available_at = '-infinity' AND o.first_offset + 0 >= lower(u.r) AND o.first_offset + 0 < upper(u.r)
                       ORDER BY o.first_offset + 0
                       LIMIT _max_rows) d
                   LIMIT _max_rows) f);
END
$$;

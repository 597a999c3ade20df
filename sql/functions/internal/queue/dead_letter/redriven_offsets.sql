-- redriven_offsets: like visible_offsets(), for the records that redrive() has returned to a queue.
--
-- Tables:    redriven_records (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.redriven_offsets(
  _group_id bigint, _log_id bigint, _partition int, _from bigint, _end bigint, _max_count bigint, _max_bytes bigint)
RETURNS TABLE (offsets int8multirange, next_offset bigint, byte_count bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT coalesce(range_agg(int8range(n.record_offset, n.record_offset + 1)), '{}'),
         coalesce(max(n.record_offset) + 1, _end), coalesce(sum(n.byte_count), 0)
    FROM (SELECT r.record_offset, r.byte_count, row_number() OVER earlier AS ordinal, sum(r.byte_count) OVER earlier AS total
            FROM pgcursus_internal.redriven_records r
           WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id
             AND r.record_offset >= _from AND r.record_offset < _end
          WINDOW earlier AS (ORDER BY r.record_offset)
           ORDER BY r.record_offset
           LIMIT _max_count) n
   WHERE n.ordinal = 1 OR n.total <= _max_bytes
$$;

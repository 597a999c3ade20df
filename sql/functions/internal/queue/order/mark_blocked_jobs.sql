-- mark_blocked_jobs: marks all jobs but the first of some keys as blocked, or none if the queue is no longer ordered.
--
-- Arguments: _position  the queue's position, with a keyed_from; _keys  order keys, which may repeat.
-- Returns:   the new position, which the caller must store.
-- Tables:    queue_deliveries, queue_changes (written).
--
-- In an ordered queue, it reads only the unmarked jobs of a key and the first marked one. If a job is locked, for example by
-- a cancellation that may roll back, its key is left for the next call. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.mark_blocked_jobs(
  _position pgcursus_internal.queue_positions, _keys bytea[], _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _result record;
BEGIN
  WITH keys AS MATERIALIZED (
    SELECT DISTINCT k.order_key FROM unnest(_keys) AS k (order_key)
  ), jobs AS MATERIALIZED (
    SELECT k.order_key, j.*
      FROM keys k
     CROSS JOIN LATERAL (
        SELECT u.*, u.first_offset = min(u.first_offset) OVER () AS is_first
          FROM ((SELECT d.ctid, d.first_offset, d.is_blocked, d.leased_until
                   FROM queue_deliveries d
                  WHERE d.order_key = k.order_key AND d.is_blocked
                    AND d.first_offset + 0 >= key_floor(_position, k.order_key) AND d.first_offset + 0 < _position.next_offset
                  ORDER BY d.first_offset + 0
                  LIMIT CASE WHEN _is_ordered THEN 1 END)
                 UNION ALL
                SELECT d.ctid, d.first_offset, d.is_blocked, d.leased_until
                  FROM queue_deliveries d
                 WHERE _is_ordered AND d.order_key = k.order_key AND NOT d.is_blocked
                   AND d.first_offset + 0 >= key_floor(_position, k.order_key) AND d.first_offset + 0 < _position.next_offset) u) j
  ), wrong AS MATERIALIZED (
    SELECT j.* FROM jobs j WHERE j.is_blocked <> (_is_ordered AND NOT j.is_first) AND j.leased_until IS NULL
  ), corrected AS (
    UPDATE queue_deliveries d SET is_blocked = NOT d.is_blocked
     WHERE d.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM queue_deliveries o
                                WHERE o.ctid = ANY (ARRAY(SELECT w.ctid FROM wrong w))
                                  FOR UPDATE SKIP LOCKED))
    RETURNING d.first_offset, d.offsets, d.is_blocked, d.is_prefetched, d.available_at
  ), left_over AS (
    INSERT INTO queue_changes (log_id, partition, group_id, order_key)
    SELECT _position.log_id, _position.partition, _position.group_id, w.order_key
      FROM wrong w
     WHERE w.first_offset NOT IN (SELECT c.first_offset FROM corrected c)
  )
  SELECT coalesce(range_agg(c.offsets) FILTER (WHERE c.is_prefetched), '{}') AS prefetched_offsets,
         coalesce(range_agg(c.offsets) FILTER (WHERE NOT c.is_prefetched AND c.available_at = '-infinity'), '{}') AS returned_offsets,
         coalesce(range_agg(backoff_end(c.available_at)), '{}') AS backoff_ends,
         ARRAY(SELECT encode(k.order_key, 'hex') FROM keys k) AS changed_keys,
         (SELECT coalesce(jsonb_object_agg(encode(j.order_key, 'hex'), j.first_offset), '{}')
            FROM jobs j
           WHERE j.is_first AND j.first_offset < _position.keyed_from) AS key_floors
    INTO _result
    FROM corrected c
   WHERE NOT c.is_blocked;
  _position.prefetched_offsets := _position.prefetched_offsets + _result.prefetched_offsets;
  _position.returned_offsets := _position.returned_offsets + _result.returned_offsets;
  _position.backoff_ends := _position.backoff_ends + _result.backoff_ends;
  _position.key_floors := (_position.key_floors - _result.changed_keys) || _result.key_floors;
  RETURN _position;
END
$$;

-- mark_blocked_jobs: marks all jobs but the first as blocked, for each key in order_key_changes.
--
-- Arguments: _position  of an ordered queue; _from  no change has a lower offset.
-- Returns:   the new position, which the caller stores.
-- Tables:    order_key_changes, queue_deliveries (written).
--
-- It reads only the unmarked jobs of a key and the first marked one. If a job is locked, for example by a cancellation
-- that may roll back, its key is left for the next call. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.mark_blocked_jobs(_position pgcursus_internal.queue_positions, _from bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _keys bytea[];
BEGIN
  WITH changes AS (
    DELETE FROM order_key_changes c
     WHERE c.log_id = _position.log_id AND c.partition = _position.partition AND c.group_id = _position.group_id
       AND c.first_offset >= _from
    RETURNING c.order_key, c.was_prefetched
  )
  SELECT array_agg(DISTINCT c.order_key), greatest(_position.prefetched_count - count(*) FILTER (WHERE c.was_prefetched), 0)
    INTO _keys, _position.prefetched_count
    FROM changes c;
  IF _keys IS NULL THEN
    RETURN _position;
  END IF;

  WITH wrong AS MATERIALIZED (
    SELECT j.ctid, j.first_offset, k.order_key
      FROM unnest(_keys) AS k (order_key)
     CROSS JOIN LATERAL (
        SELECT u.*, u.first_offset = min(u.first_offset) OVER () AS is_first
          FROM ((SELECT d.ctid, d.first_offset, d.is_blocked, d.leased_until
                   FROM queue_deliveries d
                  WHERE d.order_key = k.order_key AND d.is_blocked AND d.first_offset >= _position.keyed_from
                  ORDER BY d.first_offset
                  LIMIT 1)
                 UNION ALL
                SELECT d.ctid, d.first_offset, d.is_blocked, d.leased_until
                  FROM queue_deliveries d
                 WHERE d.order_key = k.order_key AND NOT d.is_blocked AND d.first_offset >= _position.keyed_from) u) j
     WHERE j.is_blocked = j.is_first AND j.leased_until IS NULL
  ), corrected AS (
    UPDATE queue_deliveries d SET is_blocked = NOT d.is_blocked
     WHERE d.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM queue_deliveries o
                                WHERE o.ctid = ANY (ARRAY(SELECT w.ctid FROM wrong w))
                                  FOR UPDATE SKIP LOCKED))
    RETURNING d.first_offset
  )
  INSERT INTO order_key_changes
  SELECT _position.log_id, _position.partition, _position.group_id, w.first_offset, w.order_key
    FROM wrong w
   WHERE w.first_offset NOT IN (SELECT c.first_offset FROM corrected c);
  RETURN _position;
END
$$;

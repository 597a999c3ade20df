-- remove_delivery: deletes a row of queue_deliveries that the caller has locked.
--
-- Tables:    queue_deliveries, queue_changes (written).
--
-- In an ordered queue, the next job of the key would stay blocked without the row in queue_changes. The caller cannot
-- unblock that job itself: its snapshot may not have it, and it does not hold the partition's lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_delivery(_row pgcursus_internal.queue_deliveries)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  DELETE FROM queue_deliveries d
   WHERE d.log_id = _row.log_id AND d.partition = _row.partition AND d.group_id = _row.group_id AND d.first_offset = _row.first_offset;
  IF _row.order_key IS NOT NULL THEN
    INSERT INTO queue_changes (log_id, partition, group_id, order_key, was_prefetched)
    VALUES (_row.log_id, _row.partition, _row.group_id, _row.order_key, _row.is_prefetched);
  END IF;
END
$$;

-- insert_delivery: inserts a row of queue_deliveries that replaces a deleted one.
--
-- Tables:    queue_deliveries, queue_changes (written).
--
-- It needs no lock on the partition. A leased or prefetched row is within the bounds of the deleted one, which had the same
-- state. For a returned or blocked row, queue_changes tells the next worker.
CREATE OR REPLACE FUNCTION pgcursus_internal.insert_delivery(_row pgcursus_internal.queue_deliveries)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO queue_deliveries VALUES (_row.*);
  IF _row.is_blocked THEN
    INSERT INTO queue_changes (log_id, partition, group_id, order_key) VALUES (_row.log_id, _row.partition, _row.group_id, _row.order_key);
  ELSIF _row.leased_until IS NULL AND NOT _row.is_prefetched THEN
    INSERT INTO queue_changes (log_id, partition, group_id, span, available_at)
    VALUES (_row.log_id, _row.partition, _row.group_id, delivery_span(_row.first_offset, _row.offsets), _row.available_at);
  END IF;
END
$$;

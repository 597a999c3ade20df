-- deleted_deliveries: returns a queue's rows of queue_deliveries that drop_deleted_jobs() must change, in offset order.
--
-- Arguments: _position  the queue's position; _earliest  the log start offset.
-- Tables:    queue_deliveries (read).
--
-- A running job counts only while its row has a copy of its record, or an error. There is no SET clause, so that it can be
-- inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.deleted_deliveries(_position pgcursus_internal.queue_positions, _earliest bigint)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE
AS $$
  SELECT d.first_offset
    FROM pgcursus_internal.queue_deliveries d
   WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
     AND d.first_offset >= _position.rows_from AND d.first_offset < least(_position.next_offset, _earliest)
     AND lower(d.offsets) < _earliest AND NOT d.is_redriven
     AND ((d.leased_until > statement_timestamp()) IS NOT TRUE
          OR num_nonnulls(d.key, d.payload, d.event_type, d.metadata, d.headers, d.last_error) > 0)
   ORDER BY d.first_offset
$$;

-- apply_queue_changes: deletes a queue's rows of queue_changes in a partition, and widens its bounds to include them.
--
-- Arguments: _position  the queue's position; _is_ordered  from queue_policy().
-- Returns:   the new position, which the caller must store.
-- Tables:    queue_changes (written), and as mark_blocked_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.apply_queue_changes(_position pgcursus_internal.queue_positions, _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _changes record;
BEGIN
  WITH changes AS (
    DELETE FROM queue_changes c
     WHERE c.ctid = ANY (ARRAY(SELECT p.row_id
                                 FROM pending_changes(_position.group_id, _position.log_id, _position.partition,
                                                      _position.changes_horizon) p))
    RETURNING c.*
  )
  SELECT (SELECT h FROM current_commit_horizon() h) AS horizon,
         max(upper(c.span)) AS end_offset, max(upper(c.span) - lower(c.span)) AS widest_row,
         coalesce(range_agg(c.span) FILTER (WHERE c.available_at = '-infinity'), '{}') AS returned_offsets,
         coalesce(range_agg(backoff_end(c.available_at)), '{}') AS backoff_ends,
         array_agg(c.order_key) FILTER (WHERE c.order_key IS NOT NULL) AS order_keys,
         count(*) FILTER (WHERE c.was_prefetched) AS prefetched_count
    INTO _changes
    FROM changes c;
  _position.changes_horizon := _changes.horizon;
  -- A redriven job can be anywhere below the log start offset, even where the queue has not been.
  _position.next_offset := greatest(_position.next_offset, _changes.end_offset);
  _position.widest_row := greatest(_position.widest_row, _changes.widest_row);
  _position.returned_offsets := _position.returned_offsets + _changes.returned_offsets;
  _position.backoff_ends := _position.backoff_ends + _changes.backoff_ends;
  _position.prefetched_count := greatest(_position.prefetched_count - _changes.prefetched_count, 0);
  IF _changes.order_keys IS NOT NULL AND _position.keyed_from IS NOT NULL THEN
    RETURN mark_blocked_jobs(_position, _changes.order_keys, _is_ordered);
  END IF;
  RETURN _position;
END
$$;

-- insert_redriven_deliveries: makes redriven records available to a queue, at offsets where it has no job.
--
-- Tables:    queue_deliveries, queue_changes, queue_positions (written), and as apply_queue_changes().
--
-- No row may start within the range of another, so rows that span one of the offsets are split first. The caller holds
-- the partition's consumer_lock_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.insert_redriven_deliveries(
  _group_id bigint, _log_id bigint, _partition int, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _first    bigint;
  _row      queue_deliveries;
  _range    int8range;
  _position queue_positions;
BEGIN
  LOOP  -- repeated, because a concurrent acknowledgement may replace a row by others
    FOR _first IN
      SELECT d.first_offset
        FROM queue_deliveries d
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
         AND d.first_offset < upper(_offsets) AND int8range(d.first_offset, upper(d.offsets)) && _offsets
         AND d.first_offset >= coalesce((SELECT f.first_offset FROM delivery_before(_group_id, _log_id, _partition, lower(_offsets)) f),
                                        lower(_offsets))
       ORDER BY d.first_offset
    LOOP
      DELETE FROM queue_deliveries d
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset = _first
      RETURNING d.* INTO _row;
      FOREACH _range IN ARRAY ARRAY(SELECT unnest(_row.offsets)) LOOP
        _row.offsets := int8multirange(_range);
        _row.first_offset := lower(_range);
        PERFORM insert_delivery(_row);
      END LOOP;
    END LOOP;
    EXIT WHEN NOT FOUND;
  END LOOP;
  WITH redriven AS (
    INSERT INTO queue_deliveries (log_id, partition, group_id, first_offset, delivery_count, offsets, is_redriven)
    SELECT _log_id, _partition, _group_id, lower(u.r), 0, int8multirange(u.r), true FROM unnest(_offsets) AS u (r)
    RETURNING first_offset, offsets, available_at
  )
  INSERT INTO queue_changes (log_id, partition, group_id, span, available_at)
  SELECT _log_id, _partition, _group_id, delivery_span(r.first_offset, r.offsets), r.available_at FROM redriven r;
  -- Lookups by offset do not read queue_changes, and the rows may be wider than any other.
  SELECT q.* INTO _position FROM queue_position(_group_id, _log_id, _partition) q;
  IF FOUND THEN
    _position := apply_queue_changes(_position, _position.is_keyed);
    _position.is_keyed := false;
    PERFORM store_queue_position(_position);
  END IF;
END
$$;

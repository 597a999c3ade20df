-- first_delivery_offset: returns first_offset of a queue's first row from rows_from on, or next_offset if it has none.
--
-- Tables:    queue_deliveries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.first_delivery_offset(_position pgcursus_internal.queue_positions)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN coalesce((SELECT d.first_offset
                     FROM queue_deliveries d
                    WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
                      AND d.first_offset >= _position.rows_from AND d.first_offset < _position.next_offset
                    ORDER BY d.first_offset
                    LIMIT 1), _position.next_offset);
END
$$;

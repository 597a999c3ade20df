-- trim_backoff_ends: returns backoff_ends of a position, from the first row that remains on.
--
-- Tables:    queue_deliveries (read).
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_backoff_ends(_position pgcursus_internal.queue_positions)
RETURNS tstzrange
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN coalesce((SELECT tstzrange(d.available_at, upper(_position.backoff_ends), '[]')
                     FROM queue_deliveries d
                    WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
                      AND d.leased_until IS NULL AND NOT d.is_blocked AND NOT d.is_prefetched
                      AND d.available_at BETWEEN lower(_position.backoff_ends) AND upper(_position.backoff_ends)
                    ORDER BY d.available_at
                    LIMIT 1), 'empty');
END
$$;

-- newest_sequence: the epoch and sequence of an idempotent producer's last record in the newest storage table.
-- Returns:   at most one row.
-- Tables:    newest_batches (read).
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.newest_sequence(_log_id bigint, _partition int, _producer_id text)
RETURNS TABLE (producer_epoch bigint, last_sequence bigint)
LANGUAGE sql STABLE
AS $$
  SELECT b.producer_epoch, b.last_sequence
    FROM pgcursus_internal.newest_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id AND b.idempotent
   ORDER BY b.producer_epoch DESC, b.last_sequence DESC
   LIMIT 1
$$;

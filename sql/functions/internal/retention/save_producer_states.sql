-- save_producer_states: store_producer_states() for rows of one partition that are about to be deleted.
--
-- Arguments: _log_id, _partition; _bases  the base offsets of the rows to be deleted.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    record_batches (read), producer_states (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.save_producer_states(_log_id bigint, _partition int, _bases bigint[])
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT store_producer_states(array_agg(ROW(b.log_id, b.partition, b.producer_id, b.producer_epoch, b.first_sequence,
                                             b.last_sequence, b.last_offset)::producer_batch))
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = ANY (_bases) AND b.idempotent
$$;

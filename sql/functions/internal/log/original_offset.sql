-- original_offset: the offset at which an idempotent producer's record was first appended.
--
-- Arguments: _log_id, _partition, _producer_id, _producer_epoch, _sequence.
-- Returns:   the offset. If retention or compaction has removed its row, the offset of the producer's next known
--            record; NULL if there is none.
-- Errors:    none.
-- Tables:    record_batches, producer_states (read).
--
-- An idempotent row has consecutive sequences, and keeps its offset and sequence ranges when it is compacted.
CREATE OR REPLACE FUNCTION pgcursus_internal.original_offset(
  _log_id bigint, _partition int, _producer_id text, _producer_epoch bigint, _sequence bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _batch record;
BEGIN
  -- A producer's rows never overlap, so only this one can contain the sequence.
  SELECT b.base_offset, b.first_sequence INTO _batch
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
     AND b.producer_epoch = _producer_epoch AND b.last_sequence >= _sequence AND b.idempotent
   ORDER BY b.last_sequence
   LIMIT 1;
  IF _batch.first_sequence <= _sequence THEN
    RETURN _batch.base_offset + _sequence - _batch.first_sequence;
  END IF;
  RETURN coalesce((SELECT s.last_offset
                     FROM producer_states s
                    WHERE s.log_id = _log_id AND s.partition = _partition
                      AND s.producer_id = _producer_id AND s.producer_epoch = _producer_epoch
                      AND s.last_sequence >= _sequence),
                  _batch.base_offset);
END
$$;

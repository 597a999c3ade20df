-- original_offset: the offset at which an idempotent producer's record was first appended.
--
-- Arguments: _log_id, _partition, _producer_id, _producer_epoch, _sequence.
-- Returns:   the offset. If find_sequence() no longer knows it, the offset of a later record of the producer, which CRS2
--            accepts as the acknowledgement; NULL if there is none.
-- Errors:    none.
-- Tables:    record_batches, producer_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.original_offset(
  _log_id bigint, _partition int, _producer_id text, _producer_epoch bigint, _sequence bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN coalesce(
    (SELECT _sequence + f.shift FROM find_sequence(_log_id, _partition, _producer_id, _producer_epoch, _sequence) f),
    (SELECT s.last_offset
       FROM producer_states s
      WHERE s.log_id = _log_id AND s.partition = _partition AND s.producer_id = _producer_id
        AND s.producer_epoch = _producer_epoch AND s.last_sequence >= _sequence),
    (SELECT b.base_offset
       FROM record_batches b
      WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
        AND b.producer_epoch = _producer_epoch AND b.last_sequence >= _sequence AND b.idempotent
      ORDER BY b.last_sequence
      LIMIT 1));
END
$$;

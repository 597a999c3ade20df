-- last_producer_sequence: the epoch and sequence of an idempotent producer's last record in a partition.
-- Arguments: _log_id, _partition, _producer_id; producer_epoch, last_sequence  from newest_sequence(), or NULL.
-- Returns:   NULLs for an unknown producer.
-- Tables:    record_batches, producer_states (read).
-- Removed batches, and those with delayed records, are only in producer_states.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_producer_sequence(
  _log_id bigint, _partition int, _producer_id text, INOUT producer_epoch bigint, INOUT last_sequence bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
#variable_conflict use_variable
DECLARE
  _saved record;
BEGIN
  IF producer_epoch IS NULL THEN
    SELECT b.producer_epoch, b.last_sequence INTO producer_epoch, last_sequence
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id AND b.idempotent
     ORDER BY b.producer_epoch DESC, b.last_sequence DESC
     LIMIT 1;
  END IF;
  SELECT p.producer_epoch, p.last_sequence INTO _saved
    FROM producer_states p
   WHERE p.log_id = _log_id AND p.partition = _partition AND p.producer_id = _producer_id
     AND (producer_epoch IS NULL OR (p.producer_epoch, p.last_sequence) > (producer_epoch, last_sequence));
  IF FOUND THEN
    producer_epoch := _saved.producer_epoch;
    last_sequence := _saved.last_sequence;
  END IF;
END
$$;

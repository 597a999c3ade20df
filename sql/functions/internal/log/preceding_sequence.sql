-- preceding_sequence: the sequence that an idempotent producer's batch must follow.
-- Arguments: _known_epoch, _known_sequence  from last_producer_sequence(); _epoch, _first_sequence  of the batch;
--            _may_start_anywhere  an unknown producer may start at any sequence, as in Kafka.
-- Returns:   NULL if the batch's epoch is stale.
CREATE OR REPLACE FUNCTION pgcursus_internal.preceding_sequence(
  _known_epoch bigint, _known_sequence bigint, _epoch bigint, _first_sequence bigint, _may_start_anywhere boolean)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _known_epoch = _epoch THEN _known_sequence
              WHEN _known_epoch > _epoch THEN NULL
              WHEN _known_epoch IS NULL AND _may_start_anywhere THEN _first_sequence - 1
              ELSE 0 END
$$;

-- whole_batch: what a batch is that does not simply go on, and is a duplicate as a whole or not at all.
--
-- Arguments: _log_id, _partition, _producer_id, _producer_epoch;
--            _known_sequence  the producer's last sequence in this epoch, 0 when it has none yet;
--            _first_sequence  of the batch, from 1 to 2147483648: clients go on with 1 after that, while what is
--                             stored goes on counting;
--            _record_count.
-- Returns:   status  0: it is the next after all; 1: it is stored already, with its last record at last_offset;
--                    6: a gap, or a batch of which not all is stored; 7: the first of an epoch is not 1;
--            got_value, expected_value  of the last two, as clients count.
-- Errors:    none.
-- Tables:    record_batches, producer_states (read).
--
-- A number that went round is told from an earlier one by which is nearer. What is lower than the last one
-- counts as stored only when it is found, or is the last of which a state was kept: a producer that is not
-- known may begin anywhere, and what it failed to send before that was never stored.
CREATE OR REPLACE FUNCTION pgcursus.whole_batch(
  _log_id bigint, _partition int, _producer_id text, _producer_epoch bigint, _known_sequence bigint,
  _first_sequence bigint, _record_count int,
  OUT status int, OUT last_offset bigint, OUT got_value bigint, OUT expected_value bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _ahead bigint := (_first_sequence - _known_sequence - 1) & 2147483647;
  _first bigint := _known_sequence + 1 + _ahead - 2147483648;  -- as it would be stored
  _last  bigint := _first + _record_count - 1;
BEGIN
  IF _ahead = 0 THEN
    status := 0;
    RETURN;
  END IF;
  IF _ahead > 1073741824 THEN
    SELECT s.last_offset INTO last_offset
      FROM ((SELECT b.base_offset + _last - b.first_sequence AS last_offset, b.first_sequence
               FROM record_batches b
              WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
                AND b.producer_epoch = _producer_epoch AND b.last_sequence >= _last AND b.idempotent
              ORDER BY b.last_sequence
              LIMIT 1)
            UNION ALL
            SELECT p.last_offset, _first
              FROM producer_states p
             WHERE p.log_id = _log_id AND p.partition = _partition AND p.producer_id = _producer_id
               AND p.producer_epoch = _producer_epoch AND p.last_sequence = _last) s
     WHERE s.first_sequence <= _first
     LIMIT 1;
  END IF;
  IF last_offset IS NOT NULL THEN
    status := 1;
  ELSE
    status := CASE WHEN _known_sequence = 0 THEN 7 ELSE 6 END;
    got_value := _first_sequence;
    expected_value := (_known_sequence & 2147483647) + 1;
  END IF;
END
$$;

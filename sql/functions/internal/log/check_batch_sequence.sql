-- check_batch_sequence: classifies an out-of-sequence batch by Kafka's rules: only a whole batch can be a duplicate.
--
-- Arguments: _log_id, _partition, _producer_id, _producer_epoch, _record_count;
--            _known_sequence  the producer's last sequence in this epoch, or 0;
--            _first_sequence  1 to 2147483648. Client sequences wrap around to 1; stored ones do not;
--            _is_part  the records are one of several rows of the client's batch.
-- Returns:   status  appended: next in sequence after a wraparound; duplicate, ending at last_offset; sequence_gap,
--              also for a partial duplicate; wrong_first_sequence;
--            got_value, expected_value  set for the last two statuses, as client sequence numbers.
-- Errors:    none.
-- Tables:    producer_states (read), and as find_sequence().
--
-- Sequences are compared modulo 2^31: a batch counts as earlier or later than expected, whichever is nearer. An earlier
-- batch is a duplicate only if it is found in the log or in producer_states: an unknown producer may start at any
-- sequence, so earlier ones may never have been stored. Batches with delayed records are not in the log as they were
-- sent, so any batch from the first of those on is a duplicate, with last_offset -1.
--
-- How a large batch is split into rows depends on compression.type, which may change before a retry. A duplicate may
-- therefore span stored rows with consecutive offsets, if it is itself a part or consists of whole rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_batch_sequence(
  _log_id bigint, _partition int, _producer_id text, _producer_epoch bigint, _known_sequence bigint,
  _first_sequence bigint, _record_count int, _is_part boolean,
  OUT status pgcursus_internal.append_status, OUT last_offset bigint, OUT got_value bigint,
  OUT expected_value bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _ahead bigint := (_first_sequence - _known_sequence - 1) & 2147483647;
  _first bigint := _known_sequence + 1 + _ahead - 2147483648;  -- as a stored sequence
  _last  bigint := _first + _record_count - 1;
BEGIN
  IF _ahead = 0 THEN
    status := 'appended';
    RETURN;
  END IF;
  IF _ahead > 1073741824 AND _last <= _known_sequence THEN
    SELECT _last + l.shift INTO last_offset
      FROM find_sequence(_log_id, _partition, _producer_id, _producer_epoch, _first) f,
           find_sequence(_log_id, _partition, _producer_id, _producer_epoch, _last) l
     WHERE f.shift = l.shift
       AND (_is_part OR f.sequences = l.sequences
            OR ((f.is_removed OR lower(f.sequences) = _first) AND (l.is_removed OR upper(l.sequences) = _last + 1)));
    IF NOT FOUND THEN
      SELECT CASE WHEN p.last_sequence = _last THEN p.last_offset ELSE -1 END INTO last_offset
        FROM producer_states p
       WHERE p.log_id = _log_id AND p.partition = _partition AND p.producer_id = _producer_id
         AND p.producer_epoch = _producer_epoch AND (p.last_sequence = _last OR p.first_delayed_sequence <= _first);
    END IF;
  END IF;
  IF last_offset IS NOT NULL THEN
    status := 'duplicate';
  ELSE
    status := CASE WHEN _known_sequence = 0 THEN 'wrong_first_sequence' ELSE 'sequence_gap' END::append_status;
    got_value := _first_sequence;
    expected_value := (_known_sequence & 2147483647) + 1;
  END IF;
END
$$;

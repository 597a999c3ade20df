-- Sequence numbers of idempotent producers.
--
-- Problem
--   A producer resends a batch whose acknowledgement was lost. The log must store that batch once, and report its
--   original offset (KIP-98). A row of state per producer would need an update in every append.
--
-- Design
--   The log itself is the state: each row has its producer, epoch and sequence range. newest_sequence() finds the
--   producer's last row in the newest storage table, which is enough for a batch that continues it.
--   last_producer_sequence() also searches the older tables and producer_states, which covers removed and delayed
--   batches. preceding_sequence() then gives the number that the batch must follow.
--
--   append() classifies any other batch with check_batch_sequence() by Kafka's rules, under which only a whole batch is
--   a duplicate, or with check_sequences() record by record. find_sequence() and original_offset() locate a duplicate.
--
-- Invariants
--   * These functions only read. Their results hold because append() and append_many() call them under the partition's
--     lock.
--   * An idempotent row has consecutive sequence numbers, and the rows of one producer epoch never overlap.
--     find_sequence() relies on both.
--   * Stored sequence numbers start at 1 and never wrap around. check_batch_sequence() compares a Kafka client's
--     numbers with them modulo 2^31.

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
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
     AND pgcursus_internal.is_in_producer_index(b.idempotent)
   ORDER BY b.producer_epoch DESC, b.last_sequence DESC
   LIMIT 1
$$;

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
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
       AND is_in_producer_index(b.idempotent)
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

-- check_sequences: checks each record's sequence number against the producer's last one.
--
-- Arguments: _last_known  the producer's last sequence in this epoch, or 0; the rest as append().
-- Returns:   status  appended if any record is new, duplicate if none is, sequence_gap or wrong_first_sequence;
--            keep  true for each new record; kept_count  their number;
--            got_value, expected_value  for sequence_gap and wrong_first_sequence.
-- Errors:    none.
-- Tables:    none.
--
-- The slow path of append(), used only if the batch does not simply continue the sequence.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_sequences(
  _last_known bigint, _record_count int, _first_sequence bigint, _last_sequence bigint,
  _sequences bigint[],
  OUT status pgcursus_internal.append_status, OUT keep boolean[], OUT kept_count int,
  OUT got_value bigint, OUT expected_value bigint)
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _consecutive boolean := _last_sequence - _first_sequence = _record_count - 1;
  _last     bigint := _last_known;
  _sequence bigint;
BEGIN
  status := 'duplicate';
  keep := array_fill(false, ARRAY[_record_count]);
  kept_count := 0;
  FOR _i IN 1 .. _record_count LOOP
    _sequence := CASE WHEN _sequences IS NOT NULL THEN _sequences[_i]
                      WHEN _consecutive THEN _first_sequence + (_i - 1)
                      ELSE _first_sequence END;
    -- Subtract, because adding could overflow.
    IF _sequence - _last = 1 THEN
      status := 'appended';
      keep[_i] := true;
      kept_count := kept_count + 1;
      _last := _sequence;
    ELSIF _sequence - _last > 1 THEN
      status := CASE WHEN _last = 0 THEN 'wrong_first_sequence' ELSE 'sequence_gap' END::append_status;
      got_value := _sequence;
      expected_value := _last + 1;
      RETURN;
    END IF;
  END LOOP;
END
$$;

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
        AND b.producer_epoch = _producer_epoch AND b.last_sequence >= _sequence
        AND is_in_producer_index(b.idempotent)
      ORDER BY b.last_sequence
      LIMIT 1));
END
$$;

-- is_in_producer_index: the condition of the index record_batches_producer, in a form that makes the planner use it.
--
-- Arguments: _idempotent  the column of record_batches.
--
-- Storage tables have no statistics, so the planner expects one row from the primary key too. It would choose that while
-- its tree is the lower one, and the session would then scan a whole partition for each append. The second condition is
-- never evaluated beyond its first operand, but it looks expensive, and only that index makes it redundant.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_in_producer_index(_idempotent boolean)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _idempotent AND (_idempotent OR pgcursus_internal.looks_expensive(_idempotent))
$$;

-- find_sequence (private): locates a sequence number of an idempotent producer, in the log or among its last removed batches.
--
-- Returns:   at most one row: sequences  those of its row or run; shift  the offset minus the sequence number;
--            is_removed  it is in a run, which may consist of several batches.
-- Tables:    record_batches, producer_states (read).
--
-- An idempotent row has consecutive sequences, and keeps its offset and sequence ranges when it is compacted. A
-- producer's rows never overlap, so only the first one that ends at or after the sequence can contain it.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_sequence(
  _log_id bigint, _partition int, _producer_id text, _producer_epoch bigint, _sequence bigint)
RETURNS TABLE (sequences int8range, shift bigint, is_removed boolean)
LANGUAGE sql STABLE
AS $$
  SELECT s.*
    FROM ((SELECT int8range(b.first_sequence, b.last_sequence, '[]') AS sequences, b.base_offset - b.first_sequence, false
             FROM pgcursus_internal.record_batches b
            WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
              AND b.producer_epoch = _producer_epoch AND b.last_sequence >= _sequence
              AND pgcursus_internal.is_in_producer_index(b.idempotent)
            ORDER BY b.last_sequence
            LIMIT 1)
          UNION ALL
          SELECT r.sequences, r.shift, true
            FROM pgcursus_internal.producer_states p, unnest(p.removed_runs) r
           WHERE p.log_id = _log_id AND p.partition = _partition AND p.producer_id = _producer_id
             AND r.producer_epoch = _producer_epoch) s
   WHERE s.sequences @> _sequence
   LIMIT 1
$$;

-- looks_expensive (private): returns its argument, at a high estimated cost.
CREATE OR REPLACE FUNCTION pgcursus_internal.looks_expensive(_value boolean)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE COST 10000
AS $$
BEGIN
  RETURN _value;
END
$$;

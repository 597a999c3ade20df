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

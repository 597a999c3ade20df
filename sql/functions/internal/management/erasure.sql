-- Erasure through the management API.
--
-- Problem
--   A broker takes any error other than PC001 for its own failure, but erase_records() reports a wrong selection as
--   invalid_parameter_value. A client also confirms the counts of a preview, and more records may match by the time it erases.
--
-- Design
--   erase_for_client() converts the parameters of the request and that error. It compares the counts after the erasure, which
--   its own error then undoes.
--
-- Invariants
--   * No message has the key.

-- erase_for_client: erases the selected records of a topic and their copies, or counts them.
--
-- Arguments: _offsets    as in parse_offsets(); _since_ms, _until_ms  Unix times;
--            _max_count  for the sum of the three counts; NULL: none. The others are as in erase().
-- Returns:   as erase().
-- Errors:    PC001 topic_not_found {topic}, topic_rejected {topic, reason}.
-- Tables:    as erase_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_for_client(
  _topic text, _key bytea, _partition int, _offsets text, _since_ms bigint, _until_ms bigint, _max_count bigint, _is_preview boolean,
  OUT records bigint, OUT delayed bigint, OUT dead_letters bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
BEGIN
  SELECT e.* INTO records, delayed, dead_letters
    FROM erase_records(_topic, _key, _partition, parse_offsets(_topic, _offsets), to_timestamp(_since_ms / 1000.0),
                       to_timestamp(_until_ms / 1000.0), _is_preview) e;
  IF records + delayed + dead_letters > _max_count THEN
    PERFORM refuse_erasure(_topic, format('with its copies, the selection has %s now, and at most %s may be erased',
                                          counted(records + delayed + dead_letters, 'record'), _max_count));
  END IF;
EXCEPTION WHEN invalid_parameter_value THEN
  PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', SQLERRM));
END
$$;

-- parse_offsets (private): expands a list of offsets and inclusive ranges, such as 3,5,10-20.
--
-- Arguments: _topic  for the message; _list.
-- Returns:   NULL for NULL.
-- Errors:    as refuse_erasure().
CREATE OR REPLACE FUNCTION pgcursus_internal.parse_offsets(_topic text, _list text)
RETURNS bigint[]
LANGUAGE plpgsql STABLE STRICT
AS $$
#print_strict_params off
DECLARE
  _max_offsets CONSTANT int := 1000000;  -- bounds the memory of the array
  _ranges      int8multirange;
  _is_valid    boolean;
BEGIN
  SELECT bool_and((r.low <= r.high) IS TRUE), range_agg(int8range(r.low, r.high, '[]')) FILTER (WHERE r.low <= r.high)
    INTO _is_valid, _ranges
    FROM string_to_table(_list, ',') AS i (item), regexp_match(i.item, '^([0-9]{1,18})(?:-([0-9]{1,18}))?$') AS m (ends),
         LATERAL (SELECT m.ends[1]::bigint, coalesce(m.ends[2], m.ends[1])::bigint) AS r (low, high);
  IF _is_valid IS NOT TRUE THEN
    PERFORM refuse_erasure(_topic, 'offsets must be a list of offsets and ascending ranges, such as 3,5,10-20');
  ELSIF count_offsets(_ranges) > _max_offsets THEN
    PERFORM refuse_erasure(_topic, format('more than %s offsets are listed. Select the records by time', _max_offsets));
  END IF;
  RETURN ARRAY(SELECT generate_series(lower(u.r), upper(u.r) - 1) FROM unnest(_ranges) AS u (r));
END
$$;

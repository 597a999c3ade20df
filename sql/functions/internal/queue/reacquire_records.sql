-- reacquire_records: leases released and expired records to a worker. Arguments and result are those of acquire_records().
--
-- Errors:    as dead_letter_records().
-- Tables:    queue_deliveries (written), and as visible_offsets() and dead_letter_records().
--
-- Records that were delivered five times are dead-lettered instead, a limited number per call, so that they cannot
-- stall the queue. Records removed by retention or compaction are dropped.
CREATE OR REPLACE FUNCTION pgcursus_internal.reacquire_records(
  _group_id bigint, _log_id bigint, _partition int, _holder text, _max_count bigint, _max_bytes bigint, _until timestamptz)
RETURNS TABLE (offsets int8multirange, delivery_count int, byte_count bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
  _dead_letter_budget bigint := 1000::bigint;  -- dead-letter limits per call
  _dead_letter_bytes  bigint := 16777216::bigint;
  _is_exhausted       boolean;
  _can_dead_letter    boolean;
  _row                queue_deliveries;
  _rest               int8multirange;
  _seen               record;
BEGIN
  FOR _row IN
    SELECT d.*
      FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.leased_until IS NULL
     ORDER BY d.first_offset
       FOR UPDATE SKIP LOCKED
  LOOP
    EXIT WHEN _max_count <= 0 OR _max_bytes <= 0;
    _is_exhausted := _row.delivery_count >= max_deliveries();
    CONTINUE WHEN _is_exhausted AND (_dead_letter_budget <= 0 OR _dead_letter_bytes <= 0);
    IF _is_exhausted THEN
      _can_dead_letter := coalesce(_can_dead_letter, can_dead_letter(_log_id));
      CONTINUE WHEN NOT _can_dead_letter;
    END IF;
    _rest := _row.offsets;
    LOOP
      SELECT v.offsets * _rest AS offsets, v.next_offset, v.byte_count INTO _seen
        FROM visible_offsets(_log_id, _partition, lower(_rest), upper(_rest),
                             CASE WHEN _is_exhausted THEN _dead_letter_budget ELSE _max_count END,
                             CASE WHEN _is_exhausted THEN _dead_letter_bytes ELSE _max_bytes END) v;
      _rest := CASE WHEN _seen.next_offset < upper(_rest) AND _seen.next_offset > lower(_rest)
                    THEN _rest * int8multirange(int8range(_seen.next_offset, NULL)) ELSE '{}' END;
      EXIT WHEN NOT isempty(_seen.offsets) OR isempty(_rest);
    END LOOP;
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
       AND d.first_offset = _row.first_offset;
    INSERT INTO queue_deliveries (
      log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets)
    SELECT _log_id, _partition, _group_id, lower(n.offsets), n.delivery_count, n.leased_until, n.holder, n.offsets
      FROM (VALUES (_row.delivery_count + 1, _until, _holder, _seen.offsets),
                   (_row.delivery_count, NULL, _row.holder, _rest)) AS n (delivery_count, leased_until, holder, offsets)
     WHERE NOT isempty(n.offsets) AND NOT (_is_exhausted AND n.leased_until IS NOT NULL);
    CONTINUE WHEN isempty(_seen.offsets);
    IF _is_exhausted THEN
      PERFORM dead_letter_records(_log_id, _partition, _seen.offsets, _row.delivery_count);
      _dead_letter_budget := _dead_letter_budget - count_offsets(_seen.offsets);
      _dead_letter_bytes := _dead_letter_bytes - _seen.byte_count;
      CONTINUE;
    END IF;
    offsets := _seen.offsets;
    delivery_count := _row.delivery_count + 1;
    byte_count := _seen.byte_count;
    _max_count := _max_count - count_offsets(offsets);
    _max_bytes := _max_bytes - byte_count;
    RETURN NEXT;
  END LOOP;
END
$$;

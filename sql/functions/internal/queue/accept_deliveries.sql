-- accept_deliveries: the fast path of acknowledge(), for consecutive receipts that cover whole rows of one worker.
--
-- Returns:   the receipts that it has not accepted, or NULL. acknowledge_receipts() decides on those, and raises
--            the errors.
-- Tables:    queue_deliveries (written), group_definitions, topic_definitions (read), and as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.accept_deliveries(_caller pgcursus_internal.sql_caller, _receipts text[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _receipt   text := _receipts[1];
  _group_id  bigint;
  _log_id    bigint;
  _partition int;
  _first     bigint;
  _end       bigint;
  _holder    text;
  _accepted  int8multirange;
BEGIN
  IF is_receipt(_receipt) IS NOT TRUE THEN
    RETURN _receipts;
  END IF;
  _group_id := split_part(_receipt, '-', 1)::bigint;
  _log_id := split_part(_receipt, '-', 2)::bigint;
  _partition := split_part(_receipt, '-', 3)::int;
  _first := split_part(_receipt, '-', 4)::bigint;
  _holder := split_part(_receipt, '-', 5);
  _end := _first;
  FOREACH _receipt IN ARRAY _receipts LOOP
    IF _receipt IS DISTINCT FROM format_receipt(_group_id, _log_id, _partition, _end, _holder) THEN
      RETURN _receipts;
    END IF;
    _end := _end + 1;
  END LOOP;

  PERFORM pg_advisory_xact_lock_shared(group_lock_key(g.name))
     FROM group_definitions g, topic_definitions t
    WHERE g.group_id = _group_id AND t.log_id = _log_id
      AND coalesce(find_denial(_caller, 'consume', 'group', g.name), find_denial(_caller, 'consume', 'topic', t.name, t)) IS NULL;
  IF NOT FOUND THEN
    RETURN _receipts;
  END IF;
  WITH accepted AS (
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
       AND d.first_offset >= _first AND d.first_offset < _end
       AND d.holder = _holder AND upper(d.offsets) <= _end AND NOT d.is_redriven
    RETURNING d.offsets
  )
  SELECT range_agg(a.offsets) INTO _accepted FROM accepted a;
  IF _accepted @> int8range(_first, _end) THEN
    RETURN NULL;
  END IF;
  RETURN ARRAY(SELECT format_receipt(_group_id, _log_id, _partition, n, _holder)
                 FROM generate_series(_first, _end - 1) n
                WHERE (_accepted @> n) IS NOT TRUE);
END
$$;

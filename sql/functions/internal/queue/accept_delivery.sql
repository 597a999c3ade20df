-- accept_delivery: the fast path of acknowledge(), for all receipts of one delivery without gaps, in order.
--
-- Returns:   false, with nothing written, in every other case. acknowledge_receipts() then decides, and raises the errors.
-- Tables:    queue_deliveries (written), group_definitions, topic_definitions (read), and as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.accept_delivery(_caller pgcursus_internal.sql_caller, _receipts text[])
RETURNS boolean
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
BEGIN
  IF is_receipt(_receipt) IS NOT TRUE THEN
    RETURN false;
  END IF;
  _group_id := split_part(_receipt, '-', 1)::bigint;
  _log_id := split_part(_receipt, '-', 2)::bigint;
  _partition := split_part(_receipt, '-', 3)::int;
  _first := split_part(_receipt, '-', 4)::bigint;
  _holder := split_part(_receipt, '-', 5);
  _end := _first;
  FOREACH _receipt IN ARRAY _receipts LOOP
    IF _receipt IS DISTINCT FROM format_receipt(_group_id, _log_id, _partition, _end, _holder) THEN
      RETURN false;
    END IF;
    _end := _end + 1;
  END LOOP;

  PERFORM pg_advisory_xact_lock_shared(group_lock_key(g.name))
     FROM group_definitions g, topic_definitions t
    WHERE g.group_id = _group_id AND t.log_id = _log_id
      AND coalesce(find_denial(_caller, 'consume', 'group', g.name), find_denial(_caller, 'consume', 'topic', t.name, t)) IS NULL;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  DELETE FROM queue_deliveries d
   WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset = _first
     AND d.holder = _holder AND d.offsets = int8multirange(int8range(_first, _end)) AND NOT d.is_redriven;
  RETURN FOUND;
END
$$;

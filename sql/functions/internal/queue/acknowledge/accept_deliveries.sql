-- accept_deliveries: the fast path of acknowledge(), for consecutive receipts that cover whole rows of one worker.
--
-- Arguments: _ticket  from caller_ticket(), or NULL to save its cost: then only if the topic is open to every caller.
-- Returns:   the receipts that it has not accepted, or NULL. acknowledge_receipts() decides on those, and raises the
--            errors.
-- Tables:    queue_deliveries, queue_changes (written), group_definitions, topic_definitions (read), and as
--            find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.accept_deliveries(_ticket text, _receipts text[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _receipt       pg_catalog.text := _receipts[1];
  _parts         pg_catalog.text[];
  _ids           bigint[];  -- group ID, log ID, partition and the first offset
  _end           bigint;
  _is_authorized boolean;
  _offsets       pg_catalog.int8multirange;
  _order_key     pg_catalog.bytea;
  _accepted      pg_catalog.int8multirange;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  IF is_receipt(_receipt) IS NOT TRUE THEN
    RETURN _receipts;
  END IF;
  _parts := string_to_array(_receipt, '-');
  _ids := _parts[:4]::bigint[];
  _end := _ids[4];
  FOREACH _receipt IN ARRAY _receipts LOOP
    IF _receipt IS DISTINCT FROM format_receipt(_ids[1], _ids[2], _ids[3]::int, _end, _parts[5]) THEN
      RETURN _receipts;
    END IF;
    _end := _end + 1;
  END LOOP;

  IF _ticket IS NOT NULL THEN
    SELECT coalesce(find_denial(c, 'consume', 'group', g.name), find_denial(c, 'consume', 'topic', t.name, t)) IS NULL
      INTO _is_authorized
      FROM verified_caller(_ticket) c, group_definitions g, topic_definitions t
     WHERE g.group_id = _ids[1] AND t.log_id = _ids[2];
  END IF;
  FOR _offsets, _order_key IN
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _ids[2] AND d.partition = _ids[3]::int AND d.group_id = _ids[1]
       AND d.first_offset >= _ids[4] AND d.first_offset < _end
       AND d.holder = _parts[5] AND upper(d.offsets) <= _end AND NOT d.is_redriven
       AND EXISTS (SELECT
                     FROM topic_definitions t
                    WHERE t.log_id = _ids[2] AND (_is_authorized OR EXISTS (SELECT FROM open_to_all(t.name, t.auth_policy, true))))
       AND (SELECT pg_advisory_xact_lock_shared(group_lock_key(g.name))  -- evaluated before the scan
              FROM group_definitions g
             WHERE g.group_id = _ids[1]) IS NOT NULL
    RETURNING d.offsets, d.order_key
  LOOP
    _accepted := coalesce(_accepted + _offsets, _offsets);
    IF _order_key IS NOT NULL THEN  -- as in remove_delivery()
      INSERT INTO queue_changes (log_id, partition, group_id, order_key) VALUES (_ids[2], _ids[3]::int, _ids[1], _order_key);
    END IF;
  END LOOP;
  IF _accepted @> int8range(_ids[4], _end) THEN
    RETURN NULL;
  END IF;
  RETURN ARRAY(SELECT u.receipt
                 FROM unnest(_receipts) WITH ORDINALITY AS u (receipt, n)
                WHERE (_accepted @> (_ids[4] + u.n - 1)) IS NOT TRUE);
END
$$;

-- locate_record: finds the record that has an ID; see publish_status().
--
-- Arguments: _id  as job_id_at() returns it.
-- Tables:    record_ids, partition_states, outbox_records, delayed_records, published_keys, job_outcomes,
--            dropped_records (read).
--
-- It is STABLE, so its statements share a snapshot and cannot miss a record that the relay is moving.
CREATE OR REPLACE FUNCTION pgcursus_internal.locate_record(_log_id bigint, _id bigint)
RETURNS pgcursus.publish_state
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found publish_state;
BEGIN
  IF _id < 0 THEN
    _found := ROW('appended', (-1 - _id) % 100000, (-1 - _id) / 100000, NULL, NULL)::publish_state;
    PERFORM FROM job_id_at(_log_id, _found.partition, _found."offset") j
      WHERE j.id = _id AND _found."offset" < partition_end(_log_id, _found.partition);
  ELSE
    SELECT 'appended', i.partition, i.base_offset + array_position(i.ids, _id) - 1
      INTO _found.state, _found.partition, _found."offset"
      FROM record_ids i
     WHERE i.max_id BETWEEN _id AND _id | 255 AND i.log_id + 0 = _log_id  -- "+ 0" avoids the primary key
       AND _id = ANY (i.ids);
  END IF;
  IF FOUND THEN
    PERFORM FROM partition_states p
      WHERE p.log_id = _log_id AND p.partition = _found.partition AND p.earliest_offset <= _found."offset";
  ELSE
    SELECT r.state, r.partition, NULL::bigint, r.deliver_at,
           (SELECT nullif(k.record_id, _id)
              FROM published_keys k
             WHERE k.log_id = _log_id AND k.idempotency_key = r.idempotency_key
               AND NOT EXISTS (SELECT FROM job_cancellations(_log_id, k.record_id)))
      INTO _found
      FROM (SELECT 'pending' AS state, o.log_id, o.partition, NULL::timestamptz AS deliver_at, o.idempotency_key
              FROM outbox_records o
             WHERE o.id = _id AND o.delayed_id IS NULL
             UNION ALL
            SELECT 'pending', o.log_id, o.partition, NULL, o.idempotency_key FROM outbox_records o WHERE o.delayed_id = _id
             UNION ALL
            SELECT 'delayed', d.log_id, d.partition, d.deliver_at, d.idempotency_key FROM delayed_records d WHERE d.id = _id) r
     WHERE r.log_id = _log_id;
    IF NOT FOUND THEN
      SELECT CASE WHEN d.duplicate_of IS NULL THEN 'cancelled' ELSE 'duplicate' END, d.duplicate_of
        INTO _found.state, _found.duplicate_of
        FROM dropped_records d
       WHERE d.id = _id AND d.log_id = _log_id;
    END IF;
  END IF;
  IF NOT FOUND THEN
    _found := NULL;
    _found.state := 'unknown';
  END IF;
  RETURN _found;
END
$$;

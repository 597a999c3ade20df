-- acknowledge_receipts: applies an outcome of acknowledge_records() to receipts from take().
--
-- Errors:    invalid_parameter_value for an invalid receipt; insufficient_privilege as authorize();
--            object_not_in_prerequisite_state if the caller no longer holds a record.
-- Tables:    topic_definitions, group_definitions (read), and as acknowledge_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.acknowledge_receipts(
  _caller pgcursus_internal.sql_caller, _receipts text[], _outcome text, _duration_ms bigint, _error text,
  _max_attempts int DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _batch record;
  _group text;
  _topic text;
BEGIN
  FOR _batch IN SELECT b.* FROM receipt_batches(_receipts) b LOOP
    IF _batch.holder IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = 'invalid receipt: ' || coalesce('"' || left(_batch.receipt, 100) || '"', 'NULL'),
        HINT = 'Pass the receipt column returned by take(). Write VARIADIC before an array of receipts.';
    END IF;
    SELECT g.name INTO _group FROM group_definitions g WHERE g.group_id = _batch.group_id;
    PERFORM authorize(_caller, 'consume', 'group', _group) WHERE FOUND;
    PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
    SELECT t.name INTO _topic FROM topic_definitions t WHERE t.log_id = _batch.log_id;
    IF _topic IS NOT NULL THEN
      PERFORM readable_topic(_caller, 'consume', _topic, NULL);
      IF acknowledge_records(_batch.group_id, _batch.log_id, _batch.partition, _batch.holder, _batch.offsets, _batch.offsets,
                        array_fill(_outcome, ARRAY[_batch.records]), _duration_ms, _error, _max_attempts) THEN
        IF _outcome IN ('release', 'postpone', 'retry') THEN  -- wake waiting share consumers
          PERFORM notify_brokers('control', 'group ' || _group);
        END IF;
        CONTINUE;
      END IF;
    END IF;
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('the lease on %s is no longer held', CASE _batch.records WHEN 1 THEN 'the record' ELSE 'a record' END),
      DETAIL = coalesce('topic ' || _topic || ', ', '') || format('partition %s, offset %s', _batch.partition,
                                                                    array_to_string(_batch.offsets[:10], ', ')),
      HINT = 'The record was already acknowledged or its lease expired. Roll back the work done for it.';
  END LOOP;
END
$$;

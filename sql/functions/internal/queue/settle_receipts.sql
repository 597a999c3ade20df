-- settle_receipts: applies an outcome of settle_records() to receipts from take().
--
-- Errors:    invalid_parameter_value for an invalid receipt; insufficient_privilege if the role may not read the topic;
--            object_not_in_prerequisite_state if the caller no longer holds a record.
-- Tables:    topic_definitions, group_definitions (read), and as settle_records().
CREATE OR REPLACE FUNCTION pgcursus.settle_receipts(_receipts text[], _outcome text, _lease_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _lot   record;
  _group text;
  _topic text;
BEGIN
  FOR _lot IN
    SELECT p.part[1]::bigint AS group_id, p.part[2]::bigint AS log_id, p.part[3]::int AS partition, p.part[5] AS holder,
           array_agg(p.part[4]::bigint) AS offsets, count(*)::int AS records
      FROM (SELECT CASE WHEN r.receipt ~ '^[0-9]{1,18}-[0-9]{1,18}-[0-9]{1,9}-[0-9]{1,18}-[0-9a-f]+$'
                        THEN string_to_array(r.receipt, '-') END AS part
              FROM unnest(_receipts) AS r (receipt)) p
     GROUP BY 1, 2, 3, 4
     ORDER BY 2, 3, 1, 4
  LOOP
    IF _lot.holder IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'a receipt is what take() has returned';
    END IF;
    SELECT g.name INTO _group FROM group_definitions g WHERE g.group_id = _lot.group_id;
    PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
    _topic := topic_of_log(_lot.log_id);
    IF _topic IS NOT NULL THEN
      PERFORM readable_topic(_topic, NULL);
      IF settle_records(_lot.group_id, _lot.log_id, _lot.partition, _lot.holder, _lot.offsets, _lot.offsets,
                        array_fill(_outcome, ARRAY[_lot.records]), _lease_ms) THEN
        IF _outcome = 'release' THEN  -- wake waiting share consumers
          PERFORM announce('control', 'group ' || _group);
        END IF;
        CONTINUE;
      END IF;
    END IF;
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('the lease of %s has ended', CASE _lot.records WHEN 1 THEN 'the record' ELSE 'a record' END),
      DETAIL = coalesce('topic ' || _topic || ', ', '') || format('partition %s, offset %s', _lot.partition,
                                                                    array_to_string(_lot.offsets[:10], ', ')),
      HINT = 'It was settled already, or another worker may have it. Roll back what this one has made of it.';
  END LOOP;
END
$$;

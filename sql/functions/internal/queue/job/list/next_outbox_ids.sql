-- next_outbox_ids: returns the IDs of a topic's next records in the outbox, in ascending or descending order.
--
-- Arguments: _after  the ID that precedes them in that order; _count  the maximum number.
-- Returns:   ids; examined_to  the _after with which to continue; NULL if nothing is left.
-- Tables:    partition_states, outbox_records (read), and as unrelayed_records().
--
-- No index has a topic's records by ID. If they are few, they are sorted. Otherwise the primary key is read, which also has
-- the records of other topics and, beside an old snapshot, relayed ones.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_outbox_ids(
  _log_id bigint, _after bigint, _is_descending boolean, _count int, OUT ids bigint[], OUT examined_to bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _few      CONSTANT int := 2000;
  _max_rows CONSTANT int := 20000;
  _row      record;
  _examined int := 0;
BEGIN
  ids := ARRAY(SELECT o.id FROM partition_states p, unrelayed_records(_log_id, p.partition) o WHERE p.log_id = _log_id LIMIT _few);
  IF cardinality(ids) < _few THEN
    ids := ARRAY(SELECT u.id
                   FROM unnest(ids) AS u (id)
                  WHERE CASE WHEN _is_descending THEN u.id < _after ELSE u.id > _after END
                  ORDER BY CASE WHEN _is_descending THEN -u.id ELSE u.id END
                  LIMIT _count);
    examined_to := ids[cardinality(ids)];
    RETURN;
  END IF;
  ids := '{}';
  FOR _row IN
    (SELECT o.id, o.log_id FROM outbox_records o WHERE NOT _is_descending AND o.id > _after ORDER BY o.id)
     UNION ALL
    (SELECT o.id, o.log_id FROM outbox_records o WHERE _is_descending AND o.id < _after ORDER BY o.id DESC)
  LOOP
    IF _row.log_id = _log_id THEN
      ids := ids || _row.id;
    END IF;
    examined_to := _row.id;
    _examined := _examined + 1;
    EXIT WHEN cardinality(ids) = _count OR _examined = _max_rows;
  END LOOP;
END
$$;

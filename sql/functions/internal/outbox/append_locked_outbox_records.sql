-- append_locked_outbox_records: appends outbox records in an application's transaction, unless the relay is quicker.
--
-- Arguments: _ids  the records. The caller has locked their partitions.
-- Returns:   the number of records appended, which excludes those with a duplicate idempotency key.
-- Errors:    as fail_append(); serialization_failure above READ COMMITTED if the relay has reached a record
--            since the snapshot.
-- Tables:    outbox_records (locked), and as claim_published_keys() and append_outbox_records().
--
-- A broker keeps the relay's advisory lock for its whole session, so row locks exclude it instead. If it reaches a
-- record first, it finds the partition locked and replaces the row with a held one, which the waiting statement cannot
-- see. Skipping that record would let later ones overtake it, so the loop repeats until every lock was granted.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_locked_outbox_records(_ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _count  bigint := 0::bigint;
  _result relay_result;
BEGIN
  LOOP
    _ids := ARRAY(SELECT o.id FROM outbox_records o WHERE o.id = ANY (_ids) ORDER BY o.id);
    EXIT WHEN cardinality(_ids) = (
      SELECT count(*) FROM (SELECT FROM outbox_records o WHERE o.id = ANY (_ids) ORDER BY o.id FOR UPDATE) locked);
  END LOOP;
  PERFORM claim_published_keys(_ids);
  FOR _result IN SELECT * FROM append_outbox_records(_ids) LOOP
    IF _result.is_held THEN
      PERFORM fail_append(_result.log_id, _result.partition, _result.rejection);
    ELSIF _result.dropped_count > 0 THEN
      RAISE WARNING 'dropped % published records: topic "%" was truncated or deleted', _result.dropped_count, _result.topic;
    END IF;
    _count := _count + _result.record_count;
  END LOOP;
  RETURN _count;
END
$$;

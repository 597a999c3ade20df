-- lock_outbox_records: locks the visible outbox records and their partitions, for relay_outbox().
--
-- Returns:   the IDs of the records.
-- Tables:    outbox_records (locked).
--
-- A broker keeps the relay's advisory lock for its whole session, so row locks exclude it instead. If it reaches a
-- record first, it finds the partition locked and replaces the row with a held one, which the waiting statement cannot
-- see. Skipping that record would let later ones overtake it, so the loop repeats until every lock was granted.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_outbox_records()
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _ids  bigint[];
  _keys bigint[];
  _key  bigint;
BEGIN
  SELECT coalesce(array_agg(o.id), '{}'), coalesce(array_agg(DISTINCT partition_lock_key(o.log_id, o.partition)), '{}')
    INTO _ids, _keys
    FROM outbox_records o;
  FOR _key IN SELECT k FROM unnest(_keys) k ORDER BY k LOOP
    PERFORM pg_advisory_xact_lock(_key);
  END LOOP;
  -- With the partitions locked, no other session can append these records.
  LOOP
    _ids := ARRAY(SELECT o.id FROM outbox_records o WHERE o.id = ANY (_ids) ORDER BY o.id);
    EXIT WHEN cardinality(_ids) = (
      SELECT count(*) FROM (SELECT FROM outbox_records o WHERE o.id = ANY (_ids) ORDER BY o.id FOR UPDATE) locked);
  END LOOP;
  RETURN _ids;
END
$$;

-- claim_published_keys: records the idempotency keys of outbox records, for append_outbox_records().
--
-- Arguments: _ids  the records, which the caller has locked. Of several with one key, the first gets it.
-- Tables:    outbox_records (read), published_keys (written).
--
-- It waits for an open transaction that has claimed one of the keys.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_published_keys(_ids bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO published_keys (log_id, idempotency_key, record_id)
  SELECT o.log_id, o.idempotency_key, o.id
    FROM outbox_records o
   WHERE o.id = ANY (_ids) AND o.idempotency_key IS NOT NULL
   ORDER BY o.id
      ON CONFLICT DO NOTHING;
END
$$;

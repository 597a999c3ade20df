-- claim_published_keys: records the idempotency keys of outbox records, for append_outbox_records().
--
-- Arguments: _ids  the records, which the caller has locked. Of several with one key, the first that is not
--              cancelled gets it.
-- Tables:    outbox_records, job_outcomes (read), published_keys (written), and as record_dropped().
--
-- A cancelled job loses its key to the next record that has it. The call waits for an open transaction that has claimed
-- one of the keys.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_published_keys(_ids bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  DELETE FROM published_keys k
   WHERE k.ctid = ANY (ARRAY(
           SELECT (SELECT p.ctid
                     FROM published_keys p
                    WHERE p.log_id = o.log_id AND p.idempotency_key = o.idempotency_key
                      AND EXISTS (SELECT FROM job_cancellations(p.log_id, p.record_id)))
             FROM outbox_records o
            WHERE o.id = ANY (_ids) AND o.idempotency_key IS NOT NULL));
  INSERT INTO published_keys (log_id, idempotency_key, record_id)
  SELECT o.log_id, o.idempotency_key, coalesce(o.delayed_id, o.id)
    FROM outbox_records o
   WHERE o.id = ANY (_ids) AND o.idempotency_key IS NOT NULL
   ORDER BY EXISTS (SELECT FROM job_cancellations(o.log_id, coalesce(o.delayed_id, o.id))), o.id
      ON CONFLICT DO NOTHING;
  PERFORM record_dropped(array_agg(d.log_id), array_agg(d.id), array_agg(d.original))
     FROM (SELECT o.log_id, coalesce(o.delayed_id, o.id) AS id,
                  (SELECT k.record_id FROM published_keys k
                    WHERE k.log_id = o.log_id AND k.idempotency_key = o.idempotency_key) AS original
             FROM outbox_records o
            WHERE o.id = ANY (_ids) AND o.idempotency_key IS NOT NULL
           OFFSET 0) d
    WHERE d.original <> d.id
   HAVING count(*) > 0;
END
$$;

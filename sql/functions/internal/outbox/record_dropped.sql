-- record_dropped: notes that published records will never enter the log, for publish_status().
--
-- Arguments: _log_ids, _ids, _originals  parallel arrays. An original is the record that has the idempotency key; NULL:
--            the record was cancelled.
-- Tables:    dropped_records, job_outcomes (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.record_dropped(_log_ids bigint[], _ids bigint[], _originals bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO dropped_records (log_id, id, duplicate_of) SELECT * FROM unnest(_log_ids, _ids, _originals)
      ON CONFLICT DO NOTHING;
  DELETE FROM job_outcomes o
   WHERE o.log_id = ANY (ARRAY(SELECT DISTINCT unnest(_log_ids))) AND o.job_id = ANY (_ids);
END
$$;

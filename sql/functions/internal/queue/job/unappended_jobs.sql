-- unappended_jobs: returns some of a topic's records in the outbox and in delayed_records as jobs, even cancelled ones.
--
-- Arguments: _row_ids  keys of either table, which share a sequence; _max_bytes  the length to which payloads are cut.
-- Tables:    outbox_records, delayed_records (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.unappended_jobs(_log_id bigint, _row_ids bigint[], _max_bytes int)
RETURNS TABLE (row_id bigint, deliver_at timestamptz, job pgcursus.job_details)
LANGUAGE sql STABLE
AS $$
  SELECT r.row_id, r.deliver_at,
         ROW(r.id, CASE WHEN r.deliver_at > statement_timestamp() THEN 'scheduled' ELSE 'waiting' END, r.event_type, 0, NULL,
             CASE WHEN r.deliver_at > statement_timestamp() THEN r.deliver_at END,
             coalesce(pgcursus_internal.record_timestamp(r.created_at), r.staged_at), NULL, r.key,
             pgcursus_internal.utf8_prefix(r.payload, _max_bytes), octet_length(r.payload),
             CASE WHEN r.headers IS NOT NULL
                  THEN pgcursus_internal.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) END,
             r.metadata, r.partition, NULL, NULL)::pgcursus.job_details
    FROM (SELECT o.id AS row_id, coalesce(o.delayed_id, o.id) AS id, NULL::timestamptz AS deliver_at, o.log_id, o.partition, o.key,
                 o.payload, o.created_at, o.staged_at, o.event_type, o.metadata, o.headers, o.schema_version, o.aggregate_version
            FROM pgcursus_internal.outbox_records o
           WHERE o.id = ANY (_row_ids)
           UNION ALL
          SELECT d.id, d.id, d.deliver_at, d.log_id, d.partition, d.key, d.payload, d.created_at, d.staged_at, d.event_type,
                 d.metadata, d.headers, d.schema_version, d.aggregate_version
            FROM pgcursus_internal.delayed_records d
           WHERE d.id = ANY (_row_ids)) r
   WHERE r.log_id + 0 = _log_id  -- "+ 0" avoids the indexes on log_id
$$;

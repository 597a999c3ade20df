-- unsettled_jobs: returns the rows of the view jobs for one queue and log: delivered jobs first, and scheduled ones last.
--
-- Arguments: _parts  delivered: the jobs with a row in queue_deliveries, in any state; waiting, scheduled: the other jobs.
-- Tables:    queue_deliveries, queue_positions, partition_states, outbox_records, delayed_records, job_outcomes (read),
--            and as queued_jobs() and next_jobs().
--
-- There is no SET clause, so that it can be inlined. A condition on the state then removes the other branches, and the
-- backlog is read 1,000 jobs at a time, so a LIMIT ends the work.
CREATE OR REPLACE FUNCTION pgcursus_internal.unsettled_jobs(
  _group_id bigint, _log_id bigint, _parts text[] DEFAULT '{delivered,waiting,scheduled}')
RETURNS SETOF pgcursus_internal.unsettled_job
LANGUAGE sql STABLE
AS $$
  SELECT j.id, s.state, s.attempts, s.error, s.until, d.partition, j.record_offset, j.key, j.payload, j.created_at,
         j.event_type, j.metadata, j.headers
    FROM pgcursus_internal.partition_states p
   CROSS JOIN LATERAL pgcursus_internal.current_deliveries(_group_id, _log_id, p.partition) d
   CROSS JOIN LATERAL pgcursus_internal.delivery_state(d, statement_timestamp()) s
   CROSS JOIN LATERAL pgcursus_internal.queued_jobs(_group_id, _log_id, d.partition, d.offsets, d.is_redriven) j
   WHERE 'delivered' = ANY (_parts) AND p.log_id = _log_id AND (d.is_redriven OR j.record_offset >= p.earliest_offset)
   UNION ALL
  SELECT j.id, 'waiting', 0, NULL, NULL, p.partition, j.record_offset, j.key, j.payload, j.created_at, j.event_type,
         j.metadata, j.headers
    FROM pgcursus_internal.partition_states p
   CROSS JOIN LATERAL pgcursus_internal.partition_tail(_log_id, p.partition) t
    LEFT JOIN LATERAL pgcursus_internal.queue_position(_group_id, _log_id, p.partition) q ON true
   CROSS JOIN LATERAL (
      WITH RECURSIVE steps (offsets, next_offset) AS (
        SELECT int8multirange(), greatest(q.next_offset, t.earliest_offset)
         UNION ALL
        SELECT n.offsets, n.next_offset
          FROM steps s, pgcursus_internal.next_jobs(_group_id, _log_id, p.partition, s.next_offset, t.committed_limit, 1000, 16777216) n
         WHERE n.next_offset > s.next_offset)  -- it stops at the end, and at an open transaction
      SELECT s.offsets FROM steps s WHERE NOT isempty(s.offsets)) c
   CROSS JOIN LATERAL pgcursus_internal.queued_jobs(_group_id, _log_id, p.partition, c.offsets, false) j
   WHERE 'waiting' = ANY (_parts) AND p.log_id = _log_id
   UNION ALL
  SELECT r.id, r.state, 0, NULL, r.deliver_at, r.partition, NULL, r.key, r.payload,
         coalesce(pgcursus_internal.record_timestamp(r.created_at), r.staged_at), r.event_type, r.metadata,
         CASE WHEN r.headers IS NOT NULL
              THEN pgcursus_internal.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) END
    FROM (SELECT coalesce(o.delayed_id, o.id) AS id, 'waiting' AS state, NULL::timestamptz AS deliver_at, o.partition, o.key,
                 o.payload, o.created_at, o.staged_at, o.event_type, o.metadata, o.headers, o.schema_version, o.aggregate_version
            FROM pgcursus_internal.partition_states p, pgcursus_internal.unrelayed_records(_log_id, p.partition) o
           WHERE p.log_id = _log_id
           UNION ALL
          SELECT d.id, 'waiting', NULL, d.partition, d.key, d.payload, d.created_at, d.staged_at, d.event_type,
                 d.metadata, d.headers, d.schema_version, d.aggregate_version
            FROM pgcursus_internal.delayed_records d
           WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
             AND d.deliver_at BETWEEN (SELECT pgcursus_internal.earliest_due_time()) AND statement_timestamp()
           UNION ALL
          SELECT d.id, 'scheduled', d.deliver_at, d.partition, d.key, d.payload, d.created_at, d.staged_at, d.event_type,
                 d.metadata, d.headers, d.schema_version, d.aggregate_version
            FROM pgcursus_internal.delayed_records d
           WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
             AND d.deliver_at > statement_timestamp()) r
   WHERE r.state = ANY (_parts)
     AND NOT EXISTS (SELECT FROM pgcursus_internal.job_outcomes o
                      WHERE o.log_id = _log_id AND o.job_id = r.id AND o.group_id = _group_id
                     OFFSET 0)  -- one lookup for each job
$$;

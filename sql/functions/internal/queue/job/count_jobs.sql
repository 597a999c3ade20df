-- count_jobs: counts the unsettled jobs of a queue's topic by partition, wherever they are stored.
--
-- Returns:   no rows unless the group is a queue of the topic. Otherwise a row for each partition:
--            waiting, taken, next_lease_expiry, delayed, oldest_waiting_at  as in the view queues;
--            first_offset, retrying, postponed  as in count_deliveries(); due  as in count_unappended_jobs().
-- Tables:    group_definitions, topic_definitions, partition_states, queue_positions, job_outcomes, redriven_records (read),
--            and as count_deliveries(), count_unappended_jobs(), next_jobs() and append_time_at().
--
-- SECURITY DEFINER and granted to readers because the public views call it.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_jobs(_group_id bigint, _log_id bigint)
RETURNS TABLE (
  partition int, waiting bigint, taken bigint, next_lease_expiry timestamptz, delayed bigint, oldest_waiting_at timestamptz,
  first_offset bigint, retrying bigint, postponed bigint, due bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM FROM group_definitions g, topic_definitions t
    WHERE g.group_id = _group_id AND g.selector = 'queue' AND t.log_id = _log_id AND t.name = ANY (g.topics);
  IF NOT FOUND THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT p.partition, l.waiting + d.waiting + coalesce(u.waiting, 0), d.taken, d.next_lease_expiry, d.delayed,
         least(u.oldest_waiting_at, d.retry_at,
               CASE WHEN f.first_waiting >= p.earliest_offset
                    THEN (SELECT a.appended_at FROM append_time_at(_log_id, p.partition, f.first_waiting) a)
                    ELSE (SELECT record_timestamp(r.unix_ms)  -- a redriven job can outlive its record
                            FROM redriven_records r
                           WHERE r.log_id = _log_id AND r.partition = p.partition AND r.group_id = _group_id
                             AND r.record_offset = f.first_waiting AND f.first_waiting IS NOT NULL) END),
         d.first_offset, d.retrying, d.postponed, coalesce(u.due, 0)
    FROM (SELECT s.partition, s.earliest_offset, partition_end(_log_id, s.partition) AS end_offset,
                 greatest((SELECT q.next_offset FROM queue_position(_group_id, _log_id, s.partition) q), s.earliest_offset) AS next_offset
            FROM partition_states s
           WHERE s.log_id = _log_id
          OFFSET 0) p
    LEFT JOIN count_unappended_jobs(_group_id, _log_id) u ON u.partition = p.partition
   CROSS JOIN LATERAL count_deliveries(_group_id, _log_id, p.partition, p.earliest_offset) d
   CROSS JOIN LATERAL (
      SELECT greatest(p.end_offset - p.next_offset, 0) - count(*) AS waiting
        FROM job_outcomes o
       WHERE o.log_id = _log_id AND o.partition = p.partition AND o.record_offset >= p.next_offset
         AND o.group_id = _group_id AND o.outcome = 'cancelled') l
   CROSS JOIN LATERAL (
      SELECT coalesce(d.first_waiting, (SELECT lower(n.offsets)
                                          FROM next_jobs(_group_id, _log_id, p.partition, p.next_offset, p.end_offset, 1, 1) n
                                         WHERE l.waiting > 0))
      OFFSET 0) AS f (first_waiting);
END
$$;

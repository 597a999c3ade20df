-- retention_due: when retention next has work in a partition, assuming no further appends.
--
-- Arguments: _log_id, _partition; _hours, _bytes, _roll_ms  as retain_logs(); _now.
-- Returns:   one row:
--            work_at      when retention next has work; -infinity: now; NULL: never;
--            appended_at  the last row's append time; NULL if there is no row or no topic;
--            planned      the partition's times in retention_schedule.
-- Errors:    none.
-- Tables:    partition_states, topic_definitions, record_batches, cleaner_states, log_segments, retention_schedule,
--            queue_holds (read), and as remote_retention_due().
--
-- Starting a query costs far more than checking a partition, so this function has no SET clause and PostgreSQL inlines
-- it.
CREATE OR REPLACE FUNCTION pgcursus_internal.retention_due(
  _log_id bigint, _partition int, _hours bigint, _bytes bigint, _roll_ms bigint, _now timestamptz)
RETURNS TABLE (work_at timestamptz, appended_at timestamptz, planned timestamptz[])
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT least(
         min(CASE WHEN l.base_offset IS NULL THEN NULL
                  WHEN u.log_id IS NULL
                    OR l.last_offset >= u.measured_offset
                    OR (u.removed_offset < p.earliest_offset AND (l.base_offset > u.removed_offset OR l.record_count > 0))
                    OR (u.active_since IS NOT NULL AND u.last_appended_at > _now)
                    OR EXISTS (SELECT FROM pgcursus_internal.queue_holds h WHERE h.log_id = _log_id AND h.partition = _partition)
                    OR (oldest.byte_count IS NOT NULL
                        AND (u.closed_bytes + u.active_bytes - oldest.byte_count >= r.size_limit
                             OR pgcursus_internal.has_clock_stepped(oldest.segment, _now)))
                  THEN '-infinity'
                  ELSE least(pgcursus_internal.roll_time(t, _partition, u.active_base, u.active_since, _roll_ms),
                             pgcursus_internal.active_expiry(u, r.period, r.size_limit),
                             pgcursus_internal.segment_time(oldest.segment, _now) + r.period)
             END),
         min(CASE WHEN t.is_tiered OR p.remote_end_offset IS NOT NULL
                  THEN pgcursus_internal.remote_retention_due(t, p, u, r.period, r.size_limit, _now) END)),
         max(l.appended_at),
         ARRAY(SELECT a.due_at
                 FROM pgcursus_internal.retention_schedule a
                WHERE a.log_id = _log_id AND a.partition = _partition
                ORDER BY a.due_at)
    FROM pgcursus_internal.partition_states p
    JOIN pgcursus_internal.topic_definitions t USING (log_id)
    LEFT JOIN (
         SELECT b.base_offset, b.last_offset, b.record_count, b.appended_at
           FROM pgcursus_internal.record_batches b
          WHERE b.log_id = _log_id AND b.partition = _partition
          ORDER BY b.base_offset DESC
          LIMIT 1) l ON true
    LEFT JOIN pgcursus_internal.cleaner_states u ON u.log_id = _log_id AND u.partition = _partition
    LEFT JOIN LATERAL pgcursus_internal.retention_rules(t, _hours, _bytes) r ON true
    LEFT JOIN LATERAL (
         SELECT s AS segment, s.byte_count
           FROM pgcursus_internal.log_segments s
          WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset >= p.earliest_offset
          ORDER BY s.base_offset
          LIMIT 1) oldest ON t.cleanup_policy LIKE 'delete%'
   WHERE p.log_id = _log_id AND p.partition = _partition
$$;

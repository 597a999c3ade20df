-- The invariants of the storage tables and of the logs in them, as a query.
--
-- Problem
--   A table in the wrong state is truncated with records that are still needed. A move that loses or repeats a row damages a
--   log. Neither causes an error before a consumer reaches those offsets.
--
-- Design
--   storage_violations() reads the offsets of all rows, but no payload; retention/verification.sql checks the contents. No hot
--   path calls it.
--
-- Invariants
--   * The rules hold in every snapshot, so the function takes only the locks of a reader.

-- storage_violations: verifies the states of the storage tables, the policy's rules, and the continuity of each log.
--
-- Returns:   as invariant_violations().
-- Tables:    storage_tables, disk_budget, record_batches, partition_states, topic_definitions (read), and as partitions_with_gaps().
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_violations()
RETURNS TABLE (invariant text, object text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  -- After a restore, the view can select from a table whose state is not yet `newest`; see log/storage_tables.sql.
  _newest CONSTANT int := newest_batches_table();
BEGIN
  RETURN QUERY
  SELECT r.invariant, 'the storage tables'
    FROM (SELECT count(*) FILTER (WHERE s.state = 'newest') AS newest_count,
                 count(*) FILTER (WHERE s.state = 'moving') AS moving_count,
                 min(s.step_order) FILTER (WHERE s.state IN ('expired', 'released'))
                   < max(s.step_order) FILTER (WHERE s.state = 'moving') AS has_moved_early,
                 bool_or(s.has_moved_rows) FILTER (WHERE s.state IN ('empty', 'newest')) AS has_misplaced_rows
            FROM storage_tables s) n
   CROSS JOIN disk_budget b
   CROSS JOIN LATERAL (VALUES
      ('exactly one storage table is the newest', n.newest_count = 1),
      ('at most one storage table is moving', n.moving_count <= 1),
      ('no move begins while another storage table is expired or released', NOT n.has_moved_early),
      ('no move begins whose rows exceed the allowance and the free pages', b.planned_bytes <= b.allowance_bytes),
      ('housekeeping has borrowed at most its allowance of disk space', b.borrowed_bytes <= b.allowance_bytes),
      ('only a closed storage table receives moved rows', NOT n.has_misplaced_rows)
    ) AS r (invariant, holds)
   WHERE NOT r.holds;

  RETURN QUERY
  WITH batches AS (
    SELECT b.log_id, b.partition, b.base_offset, b.last_offset, s.table_number, s.state, t.name, p.earliest_offset, p.end_offset,
           t.name IS NOT NULL AND b.last_offset >= p.earliest_offset AS is_retained,
           g.log_id IS NOT NULL AS may_have_gaps
      FROM batch_storage_guard
     CROSS JOIN record_batches b
      JOIN storage_tables s ON storage_table(s.table_number) = b.tableoid
      LEFT JOIN topic_definitions t ON t.log_id = b.log_id
      LEFT JOIN partition_states p ON p.log_id = b.log_id AND p.partition = b.partition
      LEFT JOIN partitions_with_gaps() g ON g.log_id = b.log_id AND g.partition = b.partition
  ), ordered AS (
    SELECT b.*, lag(b.last_offset + 1, 1, b.earliest_offset) OVER w AS expected_offset, lead(b.base_offset) OVER w IS NULL AS is_last,
           lag(b.table_number) OVER w AS previous_table
      FROM batches b
    WINDOW w AS (PARTITION BY b.log_id, b.partition, b.is_retained ORDER BY b.base_offset)
  )
  SELECT r.invariant, format('offset %s in partition %s of topic "%s", in storage table %s', b.base_offset, b.partition, b.name, b.table_number)
    FROM ordered b
   CROSS JOIN LATERAL (VALUES
      ('an empty storage table has no rows', b.table_number <> _newest, b.state <> 'empty'),
      ('an expired or released storage table has no retained rows', b.is_retained, b.state NOT IN ('expired', 'released')),
      ('no two rows of a log overlap', b.is_retained, b.base_offset >= b.expected_offset),
      ('a log has no gap, unless it is compacted, imported or erased', b.is_retained AND NOT b.may_have_gaps, b.base_offset <= b.expected_offset),
      ('a log has rows up to its end, unless it is compacted, imported or erased', b.is_retained AND b.is_last AND NOT b.may_have_gaps,
       b.last_offset + 1 >= b.end_offset),
      ('the newest storage table has the end of each of its logs', b.is_retained AND b.previous_table = _newest, b.table_number = _newest)
    ) AS r (invariant, applies, holds)
   WHERE r.applies AND r.holds IS NOT TRUE;

  RETURN QUERY
  SELECT 'a log has rows up to its end, unless it is compacted, imported or erased', format('partition %s of topic "%s"', p.partition, t.name)
    FROM topic_definitions t
    JOIN partition_states p USING (log_id)
    LEFT JOIN partitions_with_gaps() g USING (log_id, partition)
   WHERE p.earliest_offset < p.end_offset AND g.log_id IS NULL
     AND NOT EXISTS (SELECT FROM record_batches b
                      WHERE b.log_id = p.log_id AND b.partition = p.partition AND b.base_offset >= p.earliest_offset);
END
$$;

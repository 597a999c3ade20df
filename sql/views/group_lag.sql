-- group_lag: how far each consumer group is behind, a row for each partition it consumes.
--
-- committed is the next offset to read, NULL when nothing was ever committed. lag counts what is
-- retained: a group whose committed offset has been removed lags by what is left, one that has never
-- committed by everything. Markers of transactions count too. member is NULL while nobody has the
-- partition.
--
-- Columns:
--   group            its name
--   topic            that it consumes
--   partition        from 0 on
--   member           who has it; NULL: nobody, or workers that call consume()
--   committed        the next offset to read; NULL: nothing was ever committed. Of a work queue that of the first
--                    record that is not done
--   earliest_offset  that of the first record that is kept
--   end_offset       that of the next record
--   stable_offset    where readers of committed records stop
--   lag              how many records are still to be read, at most
--   committed_at     when the offset was committed
CREATE OR REPLACE VIEW pgcursus.group_lag AS
SELECT g.name AS "group",
       x.topic,
       x.partition,
       m.member_id AS member,
       done.committed,
       p.earliest_offset,
       bounds.end_offset,
       coalesce(undecided.first_offset, bounds.end_offset) AS stable_offset,
       greatest(bounds.end_offset - greatest(coalesce(done.committed, 0), p.earliest_offset), 0) AS lag,
       done.committed_at
  FROM pgcursus.group_definitions g
  CROSS JOIN LATERAL (
    SELECT t.topic, n.partition, row_number() OVER (ORDER BY t.place, n.partition) - 1 AS position
      FROM unnest(g.topics, g.partition_counts) WITH ORDINALITY AS t (topic, partitions, place)
     CROSS JOIN LATERAL generate_series(0, t.partitions - 1) AS n (partition)) x
  JOIN pgcursus.topic_definitions t ON t.name = x.topic
  -- One by one: PostgreSQL expects that a group has thousands, and would go through all that there are for each.
 CROSS JOIN LATERAL (
    SELECT s.*
      FROM pgcursus.partition_states s
     WHERE s.log_id = t.log_id AND s.partition = x.partition
     LIMIT 1) p
 CROSS JOIN LATERAL pgcursus.partition_end(p.log_id, p.partition) AS bounds (end_offset)
  LEFT JOIN LATERAL (
    SELECT u.first_offset
      FROM pgcursus.transaction_partitions u
     WHERE u.log_id = p.log_id AND u.partition = p.partition AND NOT u.resolved
       AND u.first_offset >= coalesce((SELECT f.stable_offset
                                         FROM pgcursus.stable_floors f
                                        WHERE f.log_id = p.log_id AND f.partition = p.partition
                                        ORDER BY f.stable_offset DESC
                                        LIMIT 1), 0)
     ORDER BY u.first_offset
     LIMIT 1) undecided ON true
  LEFT JOIN pgcursus.group_members m
    ON m.group_id = g.group_id AND x.position >= m.first_position
   AND x.position < m.first_position + m.position_count
  LEFT JOIN LATERAL (
    (SELECT o.next_offset AS committed, o.committed_at
       FROM pgcursus.offset_commits o
      WHERE o.group_id = g.group_id AND o.log_id = p.log_id AND o.partition = p.partition
      ORDER BY o.next_offset DESC
      LIMIT 1)
     UNION ALL  -- a group has the one or the other
    (SELECT coalesce((SELECT lower(d.offsets)
                        FROM pgcursus.queue_deliveries d
                       WHERE d.log_id = p.log_id AND d.partition = p.partition AND d.group_id = g.group_id
                       ORDER BY d.first_offset
                       LIMIT 1), q.next_offset), q.moved_at
       FROM pgcursus.queue_positions q
      WHERE q.log_id = p.log_id AND q.partition = p.partition AND q.group_id = g.group_id
      ORDER BY q.version DESC
      LIMIT 1)) done ON true
 WHERE g.registered AND EXISTS (SELECT FROM pgcursus.batch_slice_guard);

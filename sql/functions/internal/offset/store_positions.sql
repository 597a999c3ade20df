-- store_positions: makes offsets the committed ones of a group, whether they are greater or less than before.
--
-- Arguments: _group_id; the rest as commit_positions().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    offset_commits (written), topic_definitions (read), offset_trim_progress (locked).
--
-- Partitions that are not there are passed over. The greatest offset counts, so a lower one takes those above away;
-- trimming stands aside meanwhile, as in move_committed_offset(). What is committed again and again is noted once a
-- day, as a sign of life (expire_groups()).
CREATE OR REPLACE FUNCTION pgcursus.store_positions(
  _group_id bigint, _log_ids bigint[], _partitions int[], _offsets bigint[], _leader_epochs int[], _metadata text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM
     FROM unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
     JOIN offset_commits o
       ON o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
      AND o.next_offset > p.next_offset
    LIMIT 1;
  IF FOUND THEN
    PERFORM FROM offset_trim_progress FOR SHARE;
    DELETE FROM offset_commits o
     USING unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
     WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
       AND o.next_offset > p.next_offset;
  END IF;
  INSERT INTO offset_commits AS o (group_id, log_id, partition, next_offset, leader_epoch, metadata)
  SELECT _group_id, p.log_id, p.partition, p.next_offset, p.leader_epoch, p.metadata
    FROM unnest(_log_ids, _partitions, _offsets, _leader_epochs, _metadata)
           AS p (log_id, partition, next_offset, leader_epoch, metadata)
    JOIN topic_definitions t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
   WHERE p.next_offset >= 0
   ORDER BY p.log_id, p.partition
      ON CONFLICT (group_id, log_id, partition, next_offset)
      DO UPDATE SET leader_epoch = excluded.leader_epoch, metadata = excluded.metadata,
                    committed_at = excluded.committed_at
             WHERE (o.leader_epoch, o.metadata) IS DISTINCT FROM (excluded.leader_epoch, excluded.metadata)
                OR o.committed_at < excluded.committed_at - interval '1 day';
END
$$;

-- store_offsets: the only function that commits offsets. The caller holds the group's advisory lock.
--
-- Arguments: _group_id; _log_ids, _partitions, _offsets, _leader_epochs, _metadata  parallel arrays;
--            _may_rewind  false: an offset at or below the committed one has no effect, and the partitions must exist.
--              true: the last entry of a partition counts, NULL deletes its offset, and unknown partitions are skipped.
-- Tables:    offset_commits (written), assignable_topics (read), offset_trim_progress (locked), and as
--            record_lost_offsets().
--
-- The highest stored offset is the committed one, so rewinding deletes higher rows. The lock on offset_trim_progress keeps
-- trim_offset_commits() from deleting the same rows in another order, which could deadlock. An unchanged offset is
-- rewritten once a day, so that expire_groups() sees the group as active.
--
-- Kafka reads back a negative offset, which to every other reader must mean that there is none. It is therefore stored
-- under the partition number -1 - N, where only fetch_group_offsets() looks. It replaces the partition's earlier rows, and
-- any later offset is greater.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_offsets(
  _group_id bigint, _log_ids bigint[], _partitions int[], _offsets bigint[], _may_rewind boolean DEFAULT false,
  _leader_epochs int[] DEFAULT NULL, _metadata text[] DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT _may_rewind THEN
    INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
    SELECT _group_id, unnest(_log_ids), unnest(_partitions), unnest(_offsets)
        ON CONFLICT DO NOTHING;
    RETURN;
  END IF;

  IF (0 <= ALL (_offsets)) IS NOT TRUE THEN
    PERFORM FROM offset_trim_progress FOR SHARE;
    PERFORM record_lost_offsets(_group_id, array_agg(p.log_id), array_agg(p.partition))
       FROM unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
      WHERE coalesce(p.next_offset, -1) < 0;
    DELETE FROM offset_commits o
     USING unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
     WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition IN (p.partition, -1 - p.partition)
       AND p.partition >= 0 AND coalesce(p.next_offset < 0, true);
  END IF;
  PERFORM
     FROM unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
    WHERE p.next_offset < (SELECT o.next_offset
                             FROM offset_commits o
                            WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
                              AND o.next_offset > p.next_offset
                            ORDER BY o.next_offset
                            LIMIT 1)
    LIMIT 1;
  IF FOUND THEN
    PERFORM FROM offset_trim_progress FOR SHARE;
    DELETE FROM offset_commits o
     USING unnest(_log_ids, _partitions, _offsets) AS p (log_id, partition, next_offset)
     WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
       AND o.next_offset > p.next_offset;
  END IF;
  INSERT INTO offset_commits AS o (group_id, log_id, partition, next_offset, leader_epoch, metadata)
  SELECT _group_id, p.log_id, CASE WHEN p.next_offset < 0 THEN -1 - p.partition ELSE p.partition END, p.next_offset,
         p.leader_epoch, p.metadata
    FROM (SELECT DISTINCT ON (u.log_id, u.partition) u.*
            FROM unnest(_log_ids, _partitions, _offsets, _leader_epochs, _metadata) WITH ORDINALITY
                   AS u (log_id, partition, next_offset, leader_epoch, metadata, ordinal)
           ORDER BY u.log_id, u.partition, u.ordinal DESC) p
    JOIN assignable_topics t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
   WHERE p.next_offset IS NOT NULL
   ORDER BY p.log_id, p.partition
      ON CONFLICT (group_id, log_id, partition, next_offset)
      DO UPDATE SET leader_epoch = excluded.leader_epoch, metadata = excluded.metadata,
                    committed_at = excluded.committed_at
             WHERE (o.leader_epoch, o.metadata) IS DISTINCT FROM (excluded.leader_epoch, excluded.metadata)
                OR o.committed_at < excluded.committed_at - interval '1 day';
END
$$;

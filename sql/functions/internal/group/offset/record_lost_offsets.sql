-- record_lost_offsets: saves committed offsets that are about to be deleted, so that consume() can report their loss.
--
-- Arguments: _group_id  a group whose advisory lock the caller holds;
--            _log_ids, _partitions  parallel arrays; NULL: all partitions.
-- Tables:    group_definitions, topic_definitions, offset_commits (read), lost_offsets (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.record_lost_offsets(_group_id bigint, _log_ids bigint[], _partitions int[])
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  INSERT INTO lost_offsets (log_id, partition, group_name, next_offset)
  SELECT o.log_id, o.partition, g.name, max(o.next_offset)
    FROM group_definitions g
    JOIN offset_commits o USING (group_id)
    JOIN topic_definitions t USING (log_id)
   WHERE g.group_id = _group_id AND o.partition >= 0
     AND (_log_ids IS NULL OR (o.log_id, o.partition) IN (SELECT * FROM unnest(_log_ids, _partitions)))
   GROUP BY o.log_id, o.partition, g.name
      ON CONFLICT (log_id, partition, group_name)
      DO UPDATE SET (next_offset, lost_at) = (excluded.next_offset, excluded.lost_at)
$$;

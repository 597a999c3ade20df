-- start_partitions: commits the log start offset in the partitions of a topic in which a group has no offset yet.
--
-- Arguments: _group, _group_id  a group whose advisory lock the caller holds; _topic.
-- Returns:   false if another transaction is doing the same.
-- Errors:    as fail_lost_position().
-- Tables:    partition_states, lost_offsets (read), offset_commits (written).
--
-- With a position in every partition, consume() also notices records that are removed before the group's first one.
CREATE OR REPLACE FUNCTION pgcursus_internal.start_partitions(
  _group text, _group_id bigint, _topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _lost lost_offsets;
BEGIN
  IF NOT pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _topic.log_id, -1)) THEN
    RETURN false;
  END IF;
  SELECT l.* INTO _lost
    FROM lost_offsets l
    JOIN partition_states p USING (log_id, partition)
   WHERE l.group_name = _group AND l.log_id = _topic.log_id AND l.next_offset <> p.log_start_offset
     AND committed_offset(_group_id, l.log_id, l.partition) IS NULL
   ORDER BY l.partition
   LIMIT 1;
  IF FOUND THEN
    PERFORM fail_lost_position(_group, _topic.name, _lost.partition, format(
      'its committed offset %s expired or was deleted at %s', _lost.next_offset, date_trunc('second', _lost.lost_at)));
  END IF;
  PERFORM store_offsets(_group_id, array_agg(p.log_id), array_agg(p.partition), array_agg(p.log_start_offset))
     FROM (SELECT s.* FROM partition_states s WHERE s.log_id = _topic.log_id ORDER BY s.partition) p
    WHERE committed_offset(_group_id, p.log_id, p.partition) IS NULL;
  RETURN true;
END
$$;

-- apply_offset_commit: atomically stores offsets of distinct partitions after a successful check_commit_fence().
--
-- Returns:   NULL on success; otherwise the result of offset_commit_error(), and nothing is stored.
-- Tables:    offset_commits (written), and as offset_commit_error().
CREATE OR REPLACE FUNCTION pgcursus_internal.apply_offset_commit(
  _fence pgcursus_internal.commit_fence, _group text, _topic text, _partitions int[], _offsets bigint[])
RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _error jsonb;
BEGIN
  -- Fast path: one offset, which advances and is within the log.
  PERFORM store_offsets(_fence.group_id, ARRAY[_fence.log_id], _partitions, _offsets)
    WHERE cardinality(_partitions) = 1
      AND NOT EXISTS (SELECT FROM offset_commits o
                       WHERE o.group_id = _fence.group_id AND o.log_id = _fence.log_id AND o.partition = _partitions[1]
                         AND o.next_offset >= _offsets[1])
      AND _offsets[1] <= (SELECT t.end_offset FROM partition_tail(_fence.log_id, _partitions[1]) t);
  IF FOUND THEN
    RETURN NULL;
  END IF;
  _error := offset_commit_error(_fence, _group, _topic, _partitions, _offsets);
  IF _error IS NULL THEN
    PERFORM store_offsets(_fence.group_id, array_agg(_fence.log_id), array_agg(c.partition), array_agg(c.next_offset))
       FROM (SELECT u.* FROM unnest(_partitions, _offsets) AS u (partition, next_offset) ORDER BY u.partition) c;
  END IF;
  RETURN _error;
END
$$;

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
  _group_id  bigint := _fence.group_id;
  _log_id    bigint := _fence.log_id;
  _partition int := _partitions[1];
  _offset    bigint := _offsets[1];
  _error     jsonb;
BEGIN
  IF cardinality(_partitions) = 1 THEN
    -- Fast path: the offset advances and is within the log.
    INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
    SELECT _group_id, _log_id, _partition, _offset
     WHERE NOT EXISTS (SELECT FROM offset_commits o
                        WHERE o.group_id = _group_id AND o.log_id = _log_id
                          AND o.partition = _partition AND o.next_offset >= _offset)
       AND _offset <= (SELECT t.end_offset FROM partition_tail(_log_id, _partition) t)
    ON CONFLICT DO NOTHING;
    IF FOUND THEN
      RETURN NULL;
    END IF;
  END IF;
  _error := offset_commit_error(_fence, _group, _topic, _partitions, _offsets);
  IF _error IS NULL THEN
    INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
    SELECT _group_id, _log_id, c.partition, c.next_offset
      FROM unnest(_partitions, _offsets) AS c (partition, next_offset)
     WHERE committed_offset(_group_id, _log_id, c.partition) IS DISTINCT FROM c.next_offset
     ORDER BY c.partition
    ON CONFLICT DO NOTHING;
  END IF;
  RETURN _error;
END
$$;

-- committed_offset: returns a group's committed offset for a partition, or NULL.
--
-- Tables:    offset_commits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.committed_offset(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (
    SELECT o.next_offset
      FROM pgcursus_internal.offset_commits o
     WHERE o.group_id = _group_id AND o.log_id = _log_id AND o.partition = _partition
     ORDER BY o.next_offset DESC
     LIMIT 1);
END
$$;

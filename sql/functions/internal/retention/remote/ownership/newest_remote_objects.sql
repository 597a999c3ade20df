-- newest_remote_objects: the objects that an outdated or incomplete copy of the store is most likely to lack.
--
-- Returns:   the keys of the last stored object of up to 100 partitions, the most recent first.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.newest_remote_objects()
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN ARRAY(
    SELECT o.key::text
      FROM topic_definitions t
      JOIN partition_states p USING (log_id)
      JOIN remote_objects o ON (o.log_id, o.partition, o.end_offset) = (p.log_id, p.partition, p.remote_end_offset)
     WHERE t.is_tiered AND o.state = 'stored'
     ORDER BY o.last_appended_at DESC NULLS LAST
     LIMIT 100);
END
$$;

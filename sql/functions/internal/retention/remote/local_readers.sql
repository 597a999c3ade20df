-- local_readers: the groups that still need local records of a partition, because they cannot read remote storage.
--
-- Arguments: _log_id, _partition; _earliest  the local log start offset; _end  consider the records below this offset.
-- Returns:   the work queues, and the groups of consume() and of sink connectors, each with the first offset that it needs.
-- Errors:    none.
-- Tables:    topic_definitions, group_definitions, connector_definitions, lost_offsets (read), and as
--            unsettled_queues(), queue_policy() and committed_offset().
--
-- A declared queue that has not subscribed yet needs every record, unless it is configured to start at the end. A group
-- needs every local record if its own offset is lower, or if it has never had one in the partition. That includes the
-- group of a sink that has not completed a step yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.local_readers(_log_id bigint, _partition int, _earliest bigint, _end bigint)
RETURNS TABLE (name text, first_offset bigint)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT q.name, q.first_offset FROM unsettled_queues(_log_id, _partition, _end) q
   UNION ALL
  SELECT d.name, _earliest
    FROM topic_definitions t, unnest(declared_queues(t.configs)) AS d (name), queue_policy(d.name) s
   WHERE t.log_id = _log_id AND s.from_end IS NOT TRUE
     AND NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = d.name AND g.registered AND t.name = ANY (g.topics))
   UNION ALL
  SELECT r.name, n.next_offset
    FROM topic_definitions t
   CROSS JOIN LATERAL (
      SELECT g.name::text COLLATE "default"
        FROM group_definitions g
       WHERE g.registered AND g.selector <> 'queue' AND g.kept_until = 'infinity' AND t.name = ANY (g.topics)
       UNION
      SELECT 'connect-' || c.name
        FROM connector_definitions c
       WHERE t.name = ANY (sink_topics(c.config))) AS r (name)
    LEFT JOIN group_definitions g ON g.name = r.name AND g.registered
   CROSS JOIN committed_offset(g.group_id, _log_id, _partition) AS c (next_offset)
   CROSS JOIN LATERAL (SELECT greatest(c.next_offset, _earliest)) AS n (next_offset)
   WHERE t.log_id = _log_id AND n.next_offset < _end
     AND (c.next_offset IS NOT NULL
          OR NOT EXISTS (SELECT FROM lost_offsets l WHERE l.log_id = _log_id AND l.partition = _partition AND l.group_name = r.name));
END
$$;

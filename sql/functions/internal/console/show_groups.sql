-- show_groups: lists consumer groups for the console, highest lag first.
--
-- Arguments: _hidden  comma-separated topics whose groups are omitted, or NULL;
--            _search  a substring of the name, or NULL.
-- Returns:   oldest_unread_at  the append time of the oldest unread record, or NULL;
--            total             the number of groups without the limit;
--            in_flight         the number of leased records; NULL unless the group is a queue.
-- Tables:    topic_definitions, record_batches, and as the views groups, group_lag and queues (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_groups(_hidden text, _search text, _max_count int)
RETURNS TABLE (
  "group" text, members bigint, topics json, partitions bigint, lag bigint, oldest_unread_at timestamptz,
  committed_at timestamptz, total bigint, in_flight bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET jit = off
AS $$
  SELECT g."group", g.members, to_json(g.topics), g.partitions, l.lag, l.oldest_unread_at, l.committed_at,
         count(*) OVER (),
         (SELECT sum(q.taken)::bigint FROM queues q WHERE q."group" = g."group")
    FROM groups g
   CROSS JOIN LATERAL (
      SELECT coalesce(sum(p.lag), 0)::bigint AS lag, max(p.committed_at) AS committed_at,
             min(CASE WHEN p.lag > 0
                      THEN (SELECT b.appended_at
                              FROM append_time_at(t.log_id, p.partition, greatest(p.committed, p.earliest_offset)) b) END) AS oldest_unread_at
        FROM group_lag p
        JOIN topic_definitions t ON t.name = p.topic
       WHERE p."group" = g."group") l
   WHERE (_search IS NULL OR position(lower(_search) IN lower(g."group")) > 0)
     AND (_hidden IS NULL OR NOT g.topics && string_to_array(_hidden, ','))
   ORDER BY l.lag DESC, g."group"
   LIMIT _max_count
$$;

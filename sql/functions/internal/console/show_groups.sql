-- show_groups: consumer groups and how far they are behind, for people.
--
-- Arguments: _hidden  topics, separated by commas, whose readers are left out; NULL: none;
--            _search  a part of the name; NULL: any;
--            _most    rows: those that are furthest behind.
-- Returns:   a row a group, the one that is furthest behind first;
--            lag          records that are still to be read, at most;
--            waits_since  when the first of them was appended; NULL: all was read;
--            total        how many groups there would be without a limit;
--            taken        records that the workers of a queue have now; NULL: it is none.
-- Errors:    none.
-- Tables:    topic_definitions, record_batches, and as the views groups, group_lag and queues (read).
CREATE OR REPLACE FUNCTION pgcursus.show_groups(_hidden text, _search text, _most int)
RETURNS TABLE (
  "group" text, members bigint, topics json, partitions bigint, lag bigint, waits_since timestamptz,
  committed_at timestamptz, total bigint, taken bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET jit = off
AS $$
  SELECT g."group", g.members, to_json(g.topics), g.partitions, l.lag, l.waits_since, l.committed_at,
         count(*) OVER (),
         (SELECT sum(q.taken)::bigint FROM queues q WHERE q."group" = g."group")
    FROM groups g
   CROSS JOIN LATERAL (
      SELECT coalesce(sum(p.lag), 0)::bigint AS lag, max(p.committed_at) AS committed_at,
             min(CASE WHEN p.lag > 0
                      THEN (SELECT b.appended_at
                              FROM append_time_at(t.log_id, p.partition, greatest(p.committed, p.earliest_offset)) b) END) AS waits_since
        FROM group_lag p
        JOIN topic_definitions t ON t.name = p.topic
       WHERE p."group" = g."group") l
   WHERE (_search IS NULL OR position(lower(_search) IN lower(g."group")) > 0)
     AND (_hidden IS NULL OR NOT g.topics && string_to_array(_hidden, ','))
   ORDER BY l.lag DESC, g."group"
   LIMIT _most
$$;

-- show_groups: lists consumer groups for the console and the CLI.
--
-- Arguments: _names   only these groups, or NULL;
--            _hidden  comma-separated topics whose groups are omitted, or NULL;
--            _search  a substring of the name, or NULL; _type  as in the view groups, or NULL;
--            _by_name  sort by name instead of by descending lag; _skip, _max_count  the page.
-- Returns:   oldest_unread_at  the append time of the oldest unread record, or NULL;
--            committed         the sum of the committed offsets, whose change is the rate of consumption;
--            total             the number of groups on all pages.
-- Tables:    topic_definitions, record_batches, and as the views groups and group_lag (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_groups(
  _names text[], _hidden text, _search text, _by_name boolean, _skip int, _max_count int, _type text)
RETURNS TABLE (
  "group" text, type text, state text, protocol_type text, members bigint, topics json, partitions bigint, lag bigint,
  oldest_unread_at timestamptz, committed bigint, committed_at timestamptz, total bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.type, g.state, g.protocol_type, g.members, to_json(g.topics), g.partitions, l.lag,
         l.oldest_unread_at, l.committed, l.committed_at, count(*) OVER ()
    FROM every_group g
   CROSS JOIN LATERAL (
      SELECT coalesce(sum(p.lag), 0)::bigint AS lag, max(p.committed_at) AS committed_at,
             coalesce(sum(least(p.committed, p.end_offset)) FILTER (WHERE p.committed > 0), 0)::bigint AS committed,
             min(CASE WHEN p.lag > 0 AND greatest(p.committed, p.earliest_offset) < p.end_offset  -- a queue's lag includes the outbox
                      THEN (SELECT b.appended_at
                              FROM append_time_at(t.log_id, p.partition, greatest(p.committed, p.earliest_offset)) b) END) AS oldest_unread_at
        FROM every_group_lag p
        JOIN topic_definitions t ON t.name = p.topic
       WHERE p."group" = g."group") l
   WHERE (_names IS NULL OR g."group" IN (SELECT unnest(_names)))
     AND (_search IS NULL OR position(lower(_search COLLATE "C") IN lower(g."group" COLLATE "C")) > 0)
     AND (_type IS NULL OR g.type = _type)
     AND (_hidden IS NULL OR NOT g.topics && string_to_array(_hidden, ','))
   ORDER BY CASE WHEN NOT _by_name THEN l.lag END DESC, g."group"
  OFFSET _skip
   LIMIT _max_count
$$;

-- The lists of groups and queues for the console and the CLI.
--
-- Problem
--   The console shows the groups with the highest lag, and asks every five seconds. To sort them, it needs the lag of all their
--   partitions. With 10,000 partitions, or a million retrying jobs, that would keep a fifth of a core busy for each open page.
--
-- Design
--   page_of_groups() selects the groups first, and calls measure_groups() only for those that it needs. A list by name needs only
--   its page. A list by lag needs all groups, so figures_for_sorting() keeps figures that were expensive in recent_figures, where all
--   brokers find them.
--
-- Invariants
--   * The broker's filter applies before paging and counting, so a total reveals no hidden group. No ACL is checked here.
--   * A list by name is always current, and so is any list of a small installation.
--   * Only lag and the counts of jobs can be old, by at most two minutes. Names, states and members never are.

-- show_groups: lists consumer groups.
--
-- Arguments: _names   only these groups, or NULL;
--            _hidden  comma-separated topics that are left out of all columns, or NULL;
--            _lists_partial  whether groups that have such a topic are listed;
--            _search  a substring of the name, or NULL; _type  as in the view groups, or NULL;
--            _by_name  sort by name instead of by descending lag, in which uncertain lag only breaks ties; _skip, _max_count  the page.
-- Returns:   lag to committed_at  as in the type group_figures; is_lag_uncertain  as in the view group_lag, for any partition;
--            total  the number of groups on all pages.
-- Tables:    as page_of_groups() and the view groups.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_groups(
  _names text[], _hidden text, _search text, _by_name boolean, _skip int, _max_count int, _type text,
  _lists_partial boolean DEFAULT false)
RETURNS TABLE (
  "group" text, type text, state text, protocol_type text, members bigint, topics json, partitions bigint, lag bigint,
  oldest_unread_at timestamptz, committed bigint, committed_at timestamptz, is_lag_uncertain boolean, total bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.type, g.state, g.protocol_type, g.members, visible_topics(g.topics, _hidden),
         CASE WHEN g.topics && string_to_array(_hidden, ',')
              THEN (SELECT count(*) FROM every_group_lag l
                     WHERE l."group" = g."group" AND l.topic <> ALL (string_to_array(_hidden, ',')))
              ELSE g.partitions END,
         f.lag, f.oldest_unread_at, f.committed, f.committed_at, f.uncertain_lag > 0, p.total
    FROM page_of_groups(_names, _hidden, _search, _by_name, _skip, _max_count, _type, _lists_partial) p
   CROSS JOIN LATERAL unnest(p.page) WITH ORDINALITY f
    JOIN every_group g ON g."group" = f.name
   ORDER BY f.ordinality
$$;

-- show_queues: lists work queues.
--
-- Arguments: as show_groups().
-- Returns:   as show_groups(), and the sums of queue_backlog() over the queue's topics, also as job_counts().
-- Tables:    as show_groups() and queue_policy().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_queues(
  _names text[], _hidden text, _search text, _by_name boolean, _skip int, _max_count int, _lists_partial boolean DEFAULT false)
RETURNS TABLE (
  "group" text, members bigint, topics json, waiting bigint, in_flight bigint, delayed bigint, scheduled bigint,
  dead_letters bigint, has_more_dead_letters boolean, states json, is_paused boolean, is_ordered boolean, max_running int,
  max_running_per_key int, history_ms bigint, oldest_unread_at timestamptz, oldest_waiting_at timestamptz, total bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.members, visible_topics(g.topics, _hidden),
         f.available, f.running, f.delayed, f.scheduled, f.dead_letters, f.has_more_dead_letters,
         job_counts(f.scheduled, f.waiting, f.running, f.retrying), q.is_paused, q.is_ordered, q.max_running,
         q.max_running_per_key, q.history_ms, f.oldest_unread_at, f.oldest_waiting_at, p.total
    FROM page_of_groups(_names, _hidden, _search, _by_name, _skip, _max_count, 'share', _lists_partial) p
   CROSS JOIN LATERAL unnest(p.page) WITH ORDINALITY f
    JOIN every_group g ON g."group" = f.name
   CROSS JOIN LATERAL queue_policy(g."group") q
   ORDER BY f.ordinality
$$;

-- visible_topics (private): returns _topics without the comma-separated _hidden, as a JSON array.
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_topics(_topics text[], _hidden text)
RETURNS json
LANGUAGE sql STABLE
AS $$
  SELECT to_json(ARRAY(SELECT t FROM unnest(_topics) t WHERE _hidden IS NULL OR t <> ALL (string_to_array(_hidden, ','))))
$$;

-- page_of_groups (private): returns the figures of the groups on a page, in order.
--
-- Arguments: as show_groups().
-- Tables:    group_definitions (read), and as measure_groups() and figures_for_sorting().
CREATE OR REPLACE FUNCTION pgcursus_internal.page_of_groups(
  _names text[], _hidden text, _search text, _by_name boolean, _skip int, _max_count int, _type text, _lists_partial boolean,
  OUT page pgcursus_internal.group_figures[], OUT total bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _hidden_topics CONSTANT text[] := coalesce(string_to_array(_hidden, ','), '{}');
  _groups        CONSTANT text[] := ARRAY(
    SELECT g."group"
      FROM every_group g
     WHERE (_names IS NULL OR g."group" IN (SELECT unnest(_names)))
       AND (_search IS NULL OR position(lower(_search COLLATE "C") IN lower(g."group" COLLATE "C")) > 0)
       AND (_type IS NULL OR g.type = _type)
       AND (_hidden IS NULL OR _lists_partial OR NOT g.topics && _hidden_topics)
     ORDER BY g."group");
  _partial       text[] := ARRAY[]::text[];
BEGIN
  total := cardinality(_groups)::bigint;
  IF _by_name THEN
    page := measure_groups(ARRAY(SELECT unnest(_groups) OFFSET _skip LIMIT _max_count), _hidden_topics);
  ELSE
    IF _lists_partial AND _hidden_topics <> '{}' THEN  -- recent_figures include all topics, so these groups cannot use them
      _partial := ARRAY(SELECT g."group" FROM every_group g WHERE g."group" IN (SELECT unnest(_groups)) AND g.topics && _hidden_topics);
    END IF;
    page := ARRAY(SELECT f
                    FROM unnest(figures_for_sorting(ARRAY(SELECT unnest(_groups) EXCEPT SELECT unnest(_partial)))
                                || measure_groups(_partial, _hidden_topics)) f
                   ORDER BY f.lag - f.uncertain_lag DESC, f.lag DESC, f.name OFFSET _skip LIMIT _max_count);
  END IF;
END
$$;

-- measure_groups (private): returns the current figures of groups without _hidden_topics, by name.
--
-- Tables:    topic_definitions, record_batches, and as the views groups and group_lag and as queue_backlog() (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.measure_groups(_groups text[], _hidden_topics text[] DEFAULT '{}')
RETURNS pgcursus_internal.group_figures[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN ARRAY(
    SELECT ROW(g."group", g.group_id, l.lag, coalesce(l.oldest_unread_at, b.oldest_waiting_at), l.committed, l.committed_at,
               b.scheduled, b.waiting, b.running, b.retrying, b.available, b.delayed, b.dead_letters, b.has_more, b.oldest_waiting_at,
               l.uncertain_lag)::group_figures
      FROM every_group g
     CROSS JOIN LATERAL (
        SELECT coalesce(sum(p.lag), 0)::bigint AS lag, max(p.committed_at) AS committed_at,
               coalesce(sum(least(p.committed, p.end_offset)) FILTER (WHERE p.committed > 0), 0)::bigint AS committed,
               coalesce(sum(p.lag) FILTER (WHERE p.is_lag_uncertain), 0)::bigint AS uncertain_lag,
               min(CASE WHEN p.lag > 0 AND g.type <> 'share'  -- a queue's first unsettled job may be running, or in a backoff
                        THEN (SELECT a.appended_at
                                FROM first_unread_time(t.log_id, p.partition, greatest(p.committed, p.earliest_offset)) a) END) AS oldest_unread_at
          FROM every_group_lag p
          JOIN topic_definitions t ON t.name = p.topic
         WHERE p."group" = g."group" AND p.topic <> ALL (_hidden_topics)) l
     CROSS JOIN LATERAL (
        SELECT coalesce(sum(t.scheduled), 0)::bigint AS scheduled, coalesce(sum(t.waiting), 0)::bigint AS waiting,
               coalesce(sum(t.running), 0)::bigint AS running, coalesce(sum(t.retrying), 0)::bigint AS retrying,
               coalesce(sum(t.available), 0)::bigint AS available, coalesce(sum(t.delayed), 0)::bigint AS delayed,
               coalesce(sum(t.dead_letters), 0)::bigint AS dead_letters, coalesce(bool_or(t.has_more_dead_letters), false) AS has_more,
               min(t.oldest_waiting_at) AS oldest_waiting_at
          FROM queue_backlog(g."group") t
         WHERE g.type = 'share' AND t.topic <> ALL (_hidden_topics)) b
     WHERE g."group" = ANY (_groups)
     ORDER BY g."group");
END
$$;

-- figures_for_sorting (private): returns the figures of groups, from recent_figures or else from measure_groups().
--
-- Tables:    recent_figures (written), group_definitions (read), and as measure_groups().
--
-- The cost is estimated from the size, not from the time, so that a slow moment does not make a small list old.
CREATE OR REPLACE FUNCTION pgcursus_internal.figures_for_sorting(_groups text[])
RETURNS pgcursus_internal.group_figures[]
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  -- In units of the lag of one partition of a consumer group, which takes about 25 microseconds.
  _queue_partition_cost CONSTANT int := 30;
  _jobs_per_unit        CONSTANT int := 20;
  _expensive            CONSTANT int := 2000;
  _reuse_factor         CONSTANT int := 100;  -- open pages then take a hundredth of a core
  _max_age              CONSTANT interval := interval '2 minutes';
  _began_at             CONSTANT timestamptz := clock_timestamp();
  _recent   recent_figures;
  _known    group_figures[];
  _measured group_figures[];
  _cost     numeric;
BEGIN
  SELECT r.* INTO _recent FROM recent_figures r WHERE r.is_only AND r.expires_at BETWEEN _began_at AND _began_at + _max_age;
  _known := ARRAY(SELECT f
                    FROM unnest(_recent.figures) f
                    JOIN group_definitions g ON g.name = f.name AND g.group_id = f.group_id
                   WHERE f.name IN (SELECT unnest(_groups)));
  _measured := measure_groups(ARRAY(SELECT unnest(_groups) EXCEPT SELECT f.name COLLATE "default" FROM unnest(_known) f));
  SELECT sum(g.partitions * CASE g.type WHEN 'share' THEN _queue_partition_cost ELSE 1 END + (f.running + f.retrying) / _jobs_per_unit)
    INTO _cost
    FROM unnest(_measured) f
    JOIN every_group g ON g."group" = f.name;
  IF _cost >= _expensive THEN
    BEGIN
      INSERT INTO recent_figures (expires_at, figures)
      VALUES (least(_recent.expires_at, _began_at + least((clock_timestamp() - _began_at) * _reuse_factor, _max_age)),
              _recent.figures || _measured)
          ON CONFLICT (is_only) DO UPDATE SET (expires_at, figures) = (excluded.expires_at, excluded.figures);
    EXCEPTION WHEN serialization_failure OR lock_not_available OR disk_full OR internal_error OR read_only_sql_transaction THEN
      NULL;  -- the next list measures them again
    END;
  END IF;
  RETURN _known || _measured;
END
$$;

-- Management API: topics, consumer groups, schedules, subjects and the server.
--
-- Problem
--   The console and the CLI show an object together with its details, such as a topic with its partitions and groups.
--   The public views filter by the database role, which here is the broker's and says nothing about the broker's
--   client.
--
-- Design
--   Each function show_NAME() returns one response, with nested lists as JSON arrays. It reads the tables and the
--   unfiltered views every_NAME, and the broker authorizes the client. To list schedules, the broker passes
--   the topics that the client may see. scheduled_topics() returns the topics that it has to check
--   for show_schedules().
--
-- Invariants
--   * These functions check no ACL for the broker's client, so readers and writers must not be allowed to execute them.
--   * show_schedules() applies the broker's filter before it pages and counts, so a total reveals no
--     hidden object.
--   * None of them writes.

-- show_topic: describes a topic for the console; no row if it does not exist.
--
-- Returns:   partition_details  a JSON array of partitions;
--            groups             a JSON array of consumer groups, highest lag first;
--            local_bytes, remote_bytes  as bytes and remote_bytes of topic_size_stats(); NULL unless the topic is tiered.
-- Tables:    topic_definitions, cleaner_states, and as the views partitions and group_lag (read).
--
-- `pgcursus topic list --long` calls it for every topic, and planning the query costs more than running it.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_topic(_topic text)
RETURNS TABLE (
  topic text, partitions int, replication_factor int, idempotent boolean, event_sourcing boolean,
  aggregate_replay boolean, min_in_sync_replicas int, cleanup_policy text, retention_ms bigint, retention_bytes bigint,
  partitioner text, auth_policy text, read_acl json, write_acl json, revision bigint, created_at timestamptz,
  partition_details json, groups json, tiered boolean, local_bytes bigint, remote_bytes bigint, instance_id text)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT t.name, t.partition_count, t.replication_factor, t.idempotent, t.event_sourcing, t.aggregate_replay,
         t.min_in_sync_replicas, t.cleanup_policy, t.retention_ms, t.retention_bytes,
         t.partitioner, t.auth_policy, to_json(t.read_acl), to_json(t.write_acl), t.revision, t.created_at,
         (SELECT json_agg(json_build_object(
                   'partition', p.partition, 'earliest_offset', p.earliest_offset, 'end_offset', p.end_offset,
                   'stable_offset', p.stable_offset, 'last_appended_at', p.last_appended_at,
                   'local_start_offset', p.local_start_offset, 'remote_bytes', p.remote_bytes) ORDER BY p.partition)
            FROM every_partition p
           WHERE p.topic = t.name),
         (SELECT coalesce(json_agg(json_build_object(
                   'group', g."group", 'lag', g.lag, 'is_lag_uncertain', g.is_lag_uncertain, 'members', g.members,
                   'committed_at', g.committed_at)
                   ORDER BY g.lag DESC, g."group"), '[]')
            FROM (SELECT l."group", sum(l.lag) AS lag, bool_or(l.is_lag_uncertain) AS is_lag_uncertain,
                         (SELECT d.members FROM every_group d WHERE d."group" = l."group") AS members,
                         max(l.committed_at) AS committed_at
                    FROM every_group_lag l
                   WHERE l.topic = t.name
                     AND l."group" = ANY (ARRAY(SELECT d.name FROM group_definitions d WHERE t.name = ANY (d.topics)))
                   GROUP BY l."group") g),
         t.is_tiered, s.local_bytes, s.remote_bytes, t.instance_id::text
    FROM topic_definitions t
   CROSS JOIN LATERAL (
      SELECT sum(p.local_bytes)::bigint AS local_bytes, sum(p.remote_bytes)::bigint AS remote_bytes
        FROM current_log_ends p
       WHERE t.is_tiered AND p.log_id = t.log_id) s
   WHERE t.name = _topic;
END
$$;

-- topic_ages: returns the append times of the oldest and newest record of each topic in a comma-separated list.
--
-- Tables:    topic_definitions, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_ages(_topics text)
RETURNS TABLE (topic text, oldest_at timestamptz, newest_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, min(coalesce(ends.offloaded_at, ends.oldest_at)), max(ends.newest_at)
    FROM topic_definitions t
    JOIN partition_states p USING (log_id)
   CROSS JOIN LATERAL (
      SELECT (SELECT a.appended_at FROM append_time_at(p.log_id, p.partition, p.remote_start_offset) a
               WHERE p.remote_start_offset IS NOT NULL) AS offloaded_at,
             (SELECT append_time(b.appended_at, b.append_delays[1])
                FROM record_batches b
               WHERE b.log_id = p.log_id AND b.partition = p.partition AND b.last_offset >= p.earliest_offset
                 AND b.base_offset >= coalesce((SELECT f.base_offset
                                                  FROM record_batches f
                                                 WHERE f.log_id = p.log_id AND f.partition = p.partition
                                                   AND f.base_offset <= p.earliest_offset
                                                 ORDER BY f.base_offset DESC
                                                 LIMIT 1), 0)
               ORDER BY b.base_offset
               LIMIT 1) AS oldest_at,
             (SELECT append_time(b.appended_at, b.append_delays[b.record_count])
                FROM record_batches b
               WHERE b.log_id = p.log_id AND b.partition = p.partition
               ORDER BY b.base_offset DESC
               LIMIT 1) AS newest_at) ends
   WHERE t.name = ANY (string_to_array(_topics, ','))
   GROUP BY t.name
$$;

-- show_remote_files: returns a page of a topic's rows of the view remote_files; no row if the topic does not exist.
--
-- Arguments: _topic; _partition, _offset  the page starts with the file that contains this offset, or else with the next one;
--            _max_count.
-- Returns:   files  a JSON array, ordered by partition and offset.
-- Tables:    topic_definitions, partition_states, remote_objects, remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_remote_files(_topic text, _partition int, _offset bigint, _max_count int)
RETURNS TABLE (files json)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET TimeZone = 'UTC'
AS $$
  SELECT (SELECT coalesce(json_agg(json_build_object(
                   'url', (SELECT s.url FROM remote_store s) || '/' || o.key, 'partition', o.partition,
                   'start_offset', greatest(o.base_offset, p.log_start_offset), 'end_offset', o.end_offset, 'bytes', o.size,
                   'last_appended_at', o.last_appended_at) ORDER BY o.partition, o.end_offset), '[]')
            FROM (SELECT r.*
                    FROM remote_objects r
                   WHERE r.log_id = t.log_id AND r.state = 'stored' AND (r.partition, r.end_offset) > (_partition, _offset)
                   ORDER BY r.partition, r.end_offset
                   LIMIT _max_count) o
            JOIN partition_states p USING (log_id, partition))
    FROM topic_definitions t
   WHERE t.name = _topic
$$;

-- show_group: describes a consumer group for the console and the CLI; no row if it does not exist.
--
-- Returns:   partition_details  a JSON array of the group's rows in group_lag, with the age as oldest_unread_seconds;
--            member_list  likewise for members; connector  the sink that keeps its offsets in the group, or NULL.
-- Tables:    as the views groups, group_lag and members, and as sink_of_group() (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_group(_group text)
RETURNS TABLE (
  "group" text, type text, state text, protocol_type text, assignor text, generation bigint, selector text,
  selector_text text, topics json, last_rebalance timestamptz, registered_at timestamptz, partition_details json,
  member_list json, connector text)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.type, g.state, g.protocol_type, g.assignor, g.generation, g.selector, g.selector_text,
         to_json(g.topics), g.last_rebalance, g.registered_at,
         (SELECT coalesce(json_agg(to_jsonb(l) - 'group' - 'oldest_unread_age'
                                   || jsonb_build_object('oldest_unread_seconds', round(extract(epoch FROM l.oldest_unread_age), 3))
                                   ORDER BY l.topic, l.partition), '[]')
            FROM (SELECT * FROM every_group_lag v WHERE v."group" = _group OFFSET 0) l),  -- OFFSET 0: one lookup of each age
         (SELECT coalesce(json_agg(to_jsonb(m) - 'group' ORDER BY m.member COLLATE "C"), '[]')
            FROM every_member m
           WHERE m."group" = _group),
         (SELECT c.name FROM sink_of_group(_group) c)
    FROM every_group g
   WHERE g."group" = _group
$$;

-- show_schedules: returns a page of the schedules of some topics, by name, for the console and the CLI.
--
-- Returns:   schedules  a JSON array with the columns of the view schedules that do not need read access, and queues, the
--                       names of all queues of the topic;
--            total      their number before paging.
-- Tables:    group_definitions, schedule_definitions, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_schedules(_topics text[], _max_count int, _skip int)
RETURNS TABLE (schedules json, total bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET TimeZone = 'UTC'
AS $$
  WITH found AS (
    SELECT s.name, t.name AS topic, s.cron, s.time_zone, s.next_run_at, s.last_run_at, s.last_id, s.missed_runs, s.error,
           s.roles[cardinality(s.roles)] AS role
      FROM schedule_definitions s
      JOIN topic_definitions t USING (topic_id)
     WHERE t.name = ANY (_topics)
  ), queues_by_topic AS (  -- no index leads from a topic to its queues, so they are read once, and only if there is a schedule
    SELECT jsonb_object_agg(q.topic, q.names) AS names
      FROM (SELECT t.topic, array_agg(g.name ORDER BY g.name) AS names
              FROM group_definitions g, unnest(g.topics) AS t (topic)
             WHERE g.registered AND g.selector = 'queue' AND t.topic = ANY (_topics)
             GROUP BY t.topic) q
  )
  SELECT (SELECT coalesce(json_agg(p ORDER BY p.name), '[]')
            FROM (SELECT f.*, coalesce((SELECT q.names FROM queues_by_topic q) -> f.topic, '[]') AS queues
                    FROM (SELECT a.* FROM found a ORDER BY a.name LIMIT _max_count OFFSET _skip) f) p),
         (SELECT count(*) FROM found)
$$;

-- check_names_exist: rejects an unknown topic or group, for a request that would otherwise return an empty result.
--
-- Arguments: _topic, _group  NULL: none to check.
-- Errors:    PC001 topic_not_found {topic}, group_not_found {group}.
-- Tables:    topic_definitions, group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_names_exist(_topic text, _group text)
RETURNS void
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF _topic IS NOT NULL AND NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic) THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  ELSIF _group IS NOT NULL AND NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered) THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
END
$$;

-- existing_acl_names: returns the names in ACL entries that belong to an existing topic, bucket or object store.
--
-- Tables:    acl_entries, topic_definitions, kv_buckets, object_stores (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.existing_acl_names()
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT e.resource_name FROM acl_entries e WHERE e.resource_type = 'topic'
  INTERSECT
  (SELECT t.name FROM topic_definitions t
   UNION ALL SELECT '_kv_' || b.name FROM kv_buckets b
   UNION ALL SELECT '_obj_' || s.name FROM object_stores s)
$$;

-- scheduled_topics: returns the names of the topics that have schedules, so that a broker can authorize show_schedules().
--
-- Arguments: _topic  only this one; NULL: all.
-- Errors:    as check_names_exist().
-- Tables:    topic_definitions, schedule_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.scheduled_topics(_topic text)
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT check_names_exist(_topic, NULL);
  SELECT DISTINCT t.name
    FROM schedule_definitions s
   CROSS JOIN LATERAL (SELECT d.name FROM topic_definitions d WHERE d.topic_id = s.topic_id OFFSET 0) t  -- not a scan of all topics
   WHERE _topic IS NULL OR t.name = _topic
$$;

-- show_subjects: lists the subjects that are not deleted, with their latest versions, in bytewise order.
--
-- Arguments: _search  a case-insensitive substring of the name; NULL: all.
-- Returns:   versions is their number, and compatibility the effective level.
-- Tables:    subject_versions, schema_texts, subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_subjects(_search text)
RETURNS TABLE (
  subject text, type text, version int, id int, versions bigint, compatibility text, registered_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT v.subject, t.schema_type, v.version, v.schema_id, s.count, r.compatibility, v.registered_at
    FROM (SELECT v.subject, max(v.version) AS latest, count(*) AS count
            FROM subject_versions v
           WHERE NOT v.is_deleted AND strpos(lower(v.subject COLLATE "C"), lower(coalesce(_search, '') COLLATE "C")) > 0
           GROUP BY v.subject) s
    JOIN subject_versions v ON v.subject = s.subject AND v.version = s.latest
    JOIN schema_texts t USING (schema_id)
   CROSS JOIN subject_rules(v.subject) r
   ORDER BY v.subject
$$;

-- show_subject: describes a subject for the console.
--
-- Returns:   its effective settings, and its newest 1,000 versions, including soft-deleted ones, as a JSON array of
--            {version, id, type, is_deleted, registered_at}. No row if it has no version.
-- Tables:    subject_versions, schema_texts, subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_subject(_subject text)
RETURNS TABLE (subject text, compatibility text, is_compatibility_inherited boolean, mode text, versions json)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT _subject, s.compatibility, s.own_compatibility IS NULL, s.mode, json_agg(v ORDER BY v.version DESC)
    FROM (SELECT v.version, v.schema_id AS id, t.schema_type AS type, v.is_deleted,
                 to_char(v.registered_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS registered_at
            FROM subject_versions v
            JOIN schema_texts t USING (schema_id)
           WHERE v.subject = _subject
           ORDER BY v.version DESC
           LIMIT 1000) v
   CROSS JOIN read_subject_settings(_subject) s
   GROUP BY s.compatibility, s.own_compatibility, s.mode
$$;

-- show_server: describes the PostgreSQL server for the console.
--
-- Returns:   address   host:port; NULL for a Unix-domain socket;
--            standbys  as in read_server(); also NULL if the owner lacks pg_read_all_stats.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_server(
  OUT version text, OUT address text, OUT database text, OUT started_at timestamptz, OUT synchronous_standbys text,
  OUT standbys json)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT current_setting('server_version'), host(inet_server_addr()) || ':' || inet_server_port(), current_database(),
         pg_postmaster_start_time(), nullif(current_setting('synchronous_standby_names'), ''),
         CASE WHEN pg_has_role('pg_read_all_stats', 'USAGE') THEN (read_server('standbys')).value::json END
$$;

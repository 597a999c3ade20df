-- Topic definitions for brokers.
--
-- Problem
--   A broker caches the definitions of topics, to authorize requests, validate records and answer Metadata. It needs a
--   single topic after each change, and all topics for a listing, where a function call for each row would be too slow.
--
-- Design
--   topic_definition() returns one topic, and describe_topic() adds the bounds of its partitions. The broker's query
--   calls record_rules(), preferred_leaders(), replica_assignments() and salted_log_id() for the rest of its cache
--   entry. list_topics() computes the values for a listing in one query, and calls functions only for topics with
--   uncommon properties. find_topics() resolves names and log IDs, and topic_configs() lists the configs that are set.
--
-- Invariants
--   * The functions that complete a cache entry are VOLATILE, so they see a topic that the same statement has just
--     created or changed.
--   * list_topics() repeats the results of leader_epochs(), preferred_leaders() and salted_log_id(), and must change
--     with them.
--   * A Kafka topic ID contains the log's random salt (salted_log_id()), so a client does not reach another topic when
--     a restore causes a log ID to be reused.

-- topic_definition: a topic's definition, by name.
--
-- Arguments: _topic  the topic's name.
-- Returns:   one row, or none when there is no such topic (`__consumer_offsets` never is one).
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_definition(_topic text)
RETURNS SETOF pgcursus_internal.topic_description
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.log_id, t.partition_count, t.replication_factor, t.idempotent,
         t.event_sourcing, t.aggregate_replay, t.min_in_sync_replicas, t.cleanup_policy,
         ceil(greatest((t.configs ->> 'retention.ms')::numeric, 0) / 3600000)::bigint,
         coalesce(t.retention_bytes, 0), t.partitioner, t.auth_policy,
         array_to_string(t.read_acl, ','), array_to_string(t.write_acl, ','),
         t.revision, t.lifecycle_epoch, t.instance_id::text
    FROM topic_definitions t
   WHERE t.name = topic_definition._topic
$$;

-- describe_topic: a topic's definition and the bounds of its partitions, in one snapshot.
--
-- Arguments: _topic      the topic's name;
--            _partition  only this partition; NULL: all.
-- Returns:   one row per partition, in order; one row with NULL partition columns if _partition does not exist; no row
--            for an unknown topic.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_topic(_topic text, _partition int DEFAULT NULL)
RETURNS TABLE (
  topic text, log_id bigint, partition_count int, replication_factor int, idempotent boolean,
  event_sourcing boolean, aggregate_replay boolean, min_in_sync_replicas int, cleanup_policy text,
  retention_hours bigint, retention_bytes bigint, partitioner text, auth_policy text,
  read_acl text, write_acl text, revision bigint, lifecycle_epoch bigint, instance_id text,
  partition int, leader_epoch bigint, earliest_offset bigint, end_offset bigint, preferred_broker text,
  high_watermark bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.*, p.partition, (SELECT log_epoch()) + p.leader_epoch, p.log_start_offset, e.end_offset, p.preferred_broker,
         e.high_watermark
    FROM topic_definition(describe_topic._topic) t
    LEFT JOIN LATERAL topic_tails(t.log_id, t.partition_count, describe_topic._partition) e ON true
    LEFT JOIN LATERAL (SELECT s.* FROM partition_states s WHERE s.log_id = e.log_id AND s.partition = e.partition OFFSET 0) p ON true
   ORDER BY p.partition
$$;

-- list_topics: all topics, with the columns that a broker needs to authorize and list them.
--
-- Arguments: none.
-- Returns:   one row per topic, in bytewise order of names. The last five columns are the results of the functions with
--            those names.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, partition_replicas (read).
--
-- A function call costs several times as much as the rest of a row, so only topics with uncommon properties need one.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_topics()
RETURNS TABLE (
  topic text, auth_policy text, read_acl text, log_id bigint, partition_count int,
  revision bigint, write_acl text, replication_factor int, min_in_sync_replicas int,
  leader_epochs int[], preferred_leaders text[], replica_assignments int[], salted_log_id bigint, source_policy text[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.auth_policy, array_to_string(t.read_acl, ','), t.log_id, t.partition_count,
         t.revision, array_to_string(t.write_acl, ','), t.replication_factor, t.min_in_sync_replicas,
         coalesce(e.leader_epochs, array_fill((SELECT log_epoch()), ARRAY[t.partition_count])), e.preferred_leaders,
         CASE WHEN t.topic_id IN (SELECT r.topic_id FROM partition_replicas r) THEN replica_assignments(t.log_id) END,
         t.log_id | coalesce(t.log_salt::bigint << 32, 0),
         CASE WHEN t.dead_letters_of IS NOT NULL OR t.deleted_source IS NOT NULL THEN source_policy(t.name) END
    FROM topic_definitions t
    LEFT JOIN (SELECT p.log_id, array_agg(((SELECT log_epoch()) + p.leader_epoch)::int ORDER BY p.partition) AS leader_epochs,
                      CASE WHEN count(p.preferred_broker) > 0
                           THEN array_agg(coalesce(p.preferred_broker, '') ORDER BY p.partition) END AS preferred_leaders
                 FROM partition_states p
                WHERE p.log_id IN (SELECT s.log_id FROM partition_states s WHERE s.leader_epoch > 0 OR s.preferred_broker IS NOT NULL)
                GROUP BY p.log_id) e USING (log_id)
   ORDER BY t.name
$$;

-- find_topics: resolves a batch of topic names and log IDs, so that the missing ones cost one index lookup each.
--
-- Arguments: _names, _log_ids  parallel arrays. Each element has a name or a log ID, and NULL for the other.
-- Returns:   one row per element that identifies a topic: its 1-based position, and the topic's name.
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_topics(_names text[], _log_ids bigint[])
RETURNS TABLE (ordinal bigint, name text)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT w.ordinal, t.name
    FROM unnest(_names, _log_ids) WITH ORDINALITY AS w (name, log_id, ordinal)
   CROSS JOIN LATERAL (SELECT d.name FROM topic_definitions d WHERE d.name = w.name
                        UNION ALL
                       SELECT d.name FROM topic_definitions d WHERE d.log_id = w.log_id
                        LIMIT 1) t
$$;

-- topic_configs: the configs that are set on topics.
--
-- Returns:   one row per config of each existing topic, or one with a NULL name if it has none, sorted by topic.
--            cleanup_policy is the policy in effect.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_configs(_topics text[])
RETURNS TABLE (topic text, name text, value text, cleanup_policy text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  -- The largest values of retention_hours are stored as more milliseconds than Kafka's type holds.
  SELECT t.name, c.key, CASE c.key WHEN 'retention.ms' THEN t.retention_ms::text ELSE c.value END, t.cleanup_policy
    FROM topic_definitions t
    LEFT JOIN LATERAL jsonb_each_text(t.configs) c ON true
   WHERE t.name = ANY (_topics)
   ORDER BY t.name, c.key COLLATE "C"
$$;

-- record_rules: a topic's limits on produced records, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   max_batch_bytes  -1 if unset; codec  that of compression.type as in record_batches.compression, or -1 for
--            producer; level  its level, 0 if unset; the others as in the broker's struct topic.
-- Errors:    none.
-- Tables:    topic_definitions (read).
--
-- VOLATILE, so that it sees a topic that the calling statement has just created or changed.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_rules(
  _log_id bigint, OUT max_batch_bytes int, OUT max_ahead_ms bigint, OUT max_behind_ms bigint, OUT max_record_bytes int,
  OUT stamps_on_append boolean, OUT codec int, OUT level int, OUT is_packed boolean, OUT is_tiered boolean)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT coalesce(t.max_batch_bytes, -1),
         coalesce((t.configs ->> 'message.timestamp.after.max.ms')::bigint, topic_config_default('message.timestamp.after.max.ms')),
         coalesce((t.configs ->> 'message.timestamp.before.max.ms')::bigint, topic_config_default('message.timestamp.before.max.ms')),
         coalesce((t.configs ->> 'max.decompressed.message.bytes')::int, topic_config_default('max.decompressed.message.bytes')::int),
         t.stamps_on_append, coalesce(array_position(ARRAY['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'], c.codec) - 1, -1),
         coalesce((t.configs ->> ('compression.' || substring(c.codec FROM '^(gzip|lz4|zstd)$') || '.level'))::int, 0),
         t.is_packed, t.is_tiered
    FROM topic_definitions t, LATERAL (VALUES (t.configs ->> 'compression.type')) AS c (codec)
   WHERE t.log_id = _log_id
$$;

-- preferred_leaders: the brokers elected as preferred leaders of a topic's partitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   one name per partition, '' if none was elected; NULL if no partition has one.
-- Errors:    none.
-- Tables:    partition_states (read).
--
-- VOLATILE, so that it sees the partitions that the calling statement has just created.
CREATE OR REPLACE FUNCTION pgcursus_internal.preferred_leaders(_log_id bigint)
RETURNS text[]
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT CASE WHEN count(p.preferred_broker) > 0 THEN array_agg(coalesce(p.preferred_broker, '') ORDER BY p.partition) END
    FROM partition_states p
   WHERE p.log_id = _log_id
$$;

-- replica_assignments: the assigned replicas of a topic's partitions, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   a width, and then that many broker IDs for each partition, padded with 0. NULL if no partition has an
--            assignment.
-- Tables:    topic_definitions, partition_replicas (read).
--
-- VOLATILE, so that it sees the assignments that the calling statement has just stored.
CREATE OR REPLACE FUNCTION pgcursus_internal.replica_assignments(_log_id bigint)
RETURNS int[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _topic pg_catalog.record;
BEGIN
  SELECT t.topic_id, t.partition_count, max(cardinality(r.replicas)) AS width INTO _topic
    FROM topic_definitions t JOIN partition_replicas r USING (topic_id)
   WHERE t.log_id = _log_id
   GROUP BY t.topic_id;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  RETURN _topic.width ||
         ARRAY(SELECT coalesce(r.replicas[i.n], 0)
                 FROM generate_series(0, _topic.partition_count - 1) AS p (n)
                 LEFT JOIN partition_replicas r ON r.topic_id = _topic.topic_id AND r.partition = p.n
                CROSS JOIN generate_series(1, _topic.width) AS i (n)
                ORDER BY p.n, i.n);
END
$$;

-- salted_log_ids: salted_log_id() for each element of an array.
--
-- Tables:    as salted_log_id().
CREATE OR REPLACE FUNCTION pgcursus_internal.salted_log_ids(_log_ids bigint[])
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN ARRAY(SELECT salted_log_id(l.log_id) FROM unnest(_log_ids) WITH ORDINALITY AS l (log_id, n) ORDER BY l.n);
END
$$;

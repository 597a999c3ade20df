-- Access to a topic: its definition for an authorized caller, and the policies that brokers need.
--
-- Problem
--   Most SQL calls need a topic's definition and the right to use it, and must not reveal to other callers whether the
--   topic exists. Access can also depend on another topic: a dead-letter topic has copies of its source's records, and
--   a group or a subject reveals information about its topics.
--
-- Design
--   readable_topic() and writable_topic() call authorized_topic(), which returns the definition or raises the error.
--   open_topic() serves the frequent writes without a ticket, if the topic is open to every writer.
--   append_rejection() and is_publishable() tell whether a topic accepts records at all.
--
--   A topic becomes a dead-letter topic when a queue first uses it as one, and then has the name of its source in the column
--   dead_letters_of. Its own name means nothing, because applications call their topics NAME.dlq too. source_policy(),
--   group_topic_policies() and closed_topic_policies() give brokers the policies of related topics.
--
-- Invariants
--   * authorized_topic() reports a denial before it reports an unknown topic or partition.
--   * readable_topic() selects from batch_storage_guard, so its callers may read the storage tables.
--   * The read policy of a source topic outlives that topic. delete_topic() copies the policy to deleted_source of the
--     dead-letter topic, where dead_letter_source() finds it.
--   * Only a topic with has_dead_letter_suffix() can be a dead-letter topic, so other topics need no lookup.

-- readable_topic: returns the definition of a topic on which a caller may perform an operation that reads.
-- Errors:    as authorized_topic() and check_storage_snapshot().
-- Tables:    topic_definitions, batch_storage_guard (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.readable_topic(
  _caller pgcursus_internal.sql_caller, _operation text, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found CONSTANT topic_definitions := authorized_topic(_caller, _operation, _topic, _partition);
BEGIN
  PERFORM FROM batch_storage_guard;
  RETURN _found;
END
$$;

-- writable_topic: returns the definition of a topic to which a caller may write.
-- Returns:   the definition, with the limits of write_settings().
-- Errors:    as authorized_topic(); object_not_in_prerequisite_state with the message of append_rejection().
-- Tables:    topic_definitions (read), and as write_settings().
CREATE OR REPLACE FUNCTION pgcursus_internal.writable_topic(_caller pgcursus_internal.sql_caller, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions := authorized_topic(_caller, 'produce', _topic, _partition);
BEGIN
  IF append_rejection(_found) IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = append_rejection(_found);
  END IF;
  SELECT l.max_batch_bytes, l.min_in_sync_replicas INTO _found.max_batch_bytes, _found.min_in_sync_replicas
    FROM write_settings(_found.max_batch_bytes, _found.min_in_sync_replicas) l;
  RETURN _found;
END
$$;

-- open_topic: the result of publishable_topic() if that is the same for every caller, without the cost of a ticket.
-- Returns:   NULL if the request is invalid, or the authorizer has to decide.
-- Tables:    topic_definitions (read), and as write_settings() and is_open_to_all().
-- A join costs more to start than the two queries, t.* more than the whole row, and a condition more in a query than outside.
CREATE OR REPLACE FUNCTION pgcursus_internal.open_topic(_topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found         topic_definitions := (SELECT t FROM topic_definitions t WHERE t.name = _topic);
  _requires_acls boolean;
  _has_entries   boolean;
BEGIN
  SELECT s.max_batch_bytes, s.min_in_sync_replicas, s.requires_acls, EXISTS (SELECT FROM acl_entries)
    INTO _found.max_batch_bytes, _found.min_in_sync_replicas, _requires_acls, _has_entries
    FROM write_settings(_found.max_batch_bytes, _found.min_in_sync_replicas) s;
  IF is_open_to_all(_topic, _found.auth_policy, false, _requires_acls, _has_entries) AND is_publishable(_found)
     AND (_partition BETWEEN 0 AND _found.partition_count - 1) IS NOT FALSE THEN
    RETURN _found;
  END IF;
  RETURN NULL;
END
$$;

-- expects_open_topics: whether a direct append should try open_topic() before it obtains a ticket.
--
-- An attempt that fails adds a sixth to the call, so none is made in an installation that uses ACL entries. The function is
-- declared IMMUTABLE so that the planner replaces it by its result. An outdated result costs time, and changes no decision.
CREATE OR REPLACE FUNCTION pgcursus_internal.expects_open_topics()
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  RETURN pg_catalog.pg_relation_size('pgcursus_internal.acl_entries') OPERATOR(pg_catalog.=) 0;
END
$$;

-- append_rejection: the message with which a topic rejects every append, or NULL if it accepts them.
--
-- Every path that writes to a topic asks this function, and passes the message on to its client. There is no SET clause,
-- and format() is not used, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_rejection(_topic pgcursus_internal.topic_definitions)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE
    WHEN _topic.is_importing
      THEN 'topic "' || _topic.name || '" is read-only until the cut-over of its import (pgcursus import --cut-over)'
  END
$$;

-- is_publishable: whether a topic accepts records that are not events of a stream.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_publishable(_topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT append_rejection(_topic) IS NULL AND NOT _topic.aggregate_replay
$$;

-- has_dead_letter_suffix: tests whether a topic of this name could be a dead-letter topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_dead_letter_suffix(_topic text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT right(_topic, 4) IN ('.dlq', '.DLQ')
$$;

-- dead_letter_topic_of: returns the topic that has received the dead letters of _topic.
--
-- Arguments: _suffix  .dlq for those of queues, or .DLQ for those of SRWV's Nack.
-- Returns:   no row if there is none.
-- Tables:    topic_definitions (read).
--
-- An index on dead_letters_of would cost every append a lock, and take it beyond PostgreSQL's 16 fast-path locks.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_topic_of(_topic text, _suffix text DEFAULT '.dlq')
RETURNS SETOF pgcursus_internal.topic_definitions
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT t.*
    FROM pgcursus_internal.topic_definitions t
   WHERE t.name IN (_topic || _suffix, pgcursus_internal.hashed_topic_name(_topic, _suffix)) AND t.dead_letters_of = _topic
$$;

-- hashed_topic_name: returns the name of a dead-letter topic for which the source's name plus _suffix is too long or taken.
CREATE OR REPLACE FUNCTION pgcursus_internal.hashed_topic_name(_topic text, _suffix text)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT left(_topic, 216 - length(_suffix)) || '-' || md5(_topic) || _suffix
$$;

-- dead_letter_source: returns the topic whose dead letters go to _topic. Reading them needs the right to read that
-- topic too.
-- Returns:   no row unless _topic is a dead-letter topic, or migration 68 has tied it to a source; only the name and read policy
--            of a source that was deleted.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_source(_topic text)
RETURNS SETOF pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT s.*
    FROM topic_definitions t
    JOIN topic_definitions s ON s.name = coalesce(t.dead_letters_of, t.deleted_source ->> 'name')
   WHERE t.name = _topic;
  IF NOT FOUND THEN
    RETURN QUERY
    SELECT s.*
      FROM topic_definitions t, jsonb_populate_record(NULL::topic_definitions, t.deleted_source) s
     WHERE t.name = _topic AND t.deleted_source IS NOT NULL;
  END IF;
END
$$;

-- dependent_topics: returns the topics whose dead_letter_source() is _topic.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.dependent_topics(_topic text)
RETURNS SETOF pgcursus_internal.topic_definitions
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT t.*
    FROM unnest('{.dlq,.DLQ}'::text[]) AS s (suffix)
    JOIN pgcursus_internal.topic_definitions t ON t.name IN (_topic || s.suffix, pgcursus_internal.hashed_topic_name(_topic, s.suffix))
   WHERE coalesce(t.dead_letters_of, t.deleted_source ->> 'name') = _topic
$$;

-- source_policy: returns what a broker needs to authorize the readers of a dead-letter topic.
-- Returns:   the name, auth_policy and comma-separated read_acl of dead_letter_source(); NULL if there is none.
-- Tables:    as dead_letter_source().
CREATE OR REPLACE FUNCTION pgcursus_internal.source_policy(_topic text)
RETURNS text[]
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT has_dead_letter_suffix(_topic) THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT ARRAY[s.name, s.auth_policy, array_to_string(s.read_acl, ',')] FROM dead_letter_source(_topic) s);
END
$$;

-- group_topic_policies: lists the topics that groups consume, with their policies, in bytewise order of the groups.
--
-- Arguments: _groups  NULL: all groups.
-- Returns:   read_acl, write_acl  comma separated.
-- Tables:    group_definitions, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_topic_policies(_groups text[])
RETURNS TABLE (group_name text, topic text, auth_policy text, read_acl text, write_acl text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, t.name, t.auth_policy, array_to_string(t.read_acl, ','), array_to_string(t.write_acl, ',')
    FROM (SELECT d.name, d.topics FROM group_definitions d WHERE d.registered AND d.name = ANY (_groups)
          UNION ALL
          SELECT d.name, d.topics FROM group_definitions d WHERE d.registered AND _groups IS NULL) g
    JOIN topic_definitions t ON t.name = ANY (g.topics)
   ORDER BY g.name COLLATE "C"
$$;

-- closed_topic_policies: lists the topics whose auth_policy is not open, in bytewise order.
--
-- Returns:   the columns of group_topic_policies(), with the topic in place of the group.
-- Tables:    topic_definitions (read).
--
-- Brokers use it to authorize the subjects TOPIC-key and TOPIC-value.
CREATE OR REPLACE FUNCTION pgcursus_internal.closed_topic_policies()
RETURNS TABLE (sort_key text, topic text, auth_policy text, read_acl text, write_acl text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.name, t.auth_policy, array_to_string(t.read_acl, ','), array_to_string(t.write_acl, ',')
    FROM topic_definitions t
   WHERE t.auth_policy <> 'open'
   ORDER BY t.name COLLATE "C"
$$;

-- authorized_topic (private): returns the definition of a topic on which a caller may perform an operation.
-- Errors:    as authorize(), whether or not the topic exists; then as topic_with_partition().
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.authorized_topic(
  _caller pgcursus_internal.sql_caller, _operation text, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found CONSTANT topic_definitions := (SELECT t FROM topic_definitions t WHERE t.name = _topic);
BEGIN
  IF _found.name IS NULL OR _partition NOT BETWEEN 0 AND _found.partition_count - 1
     OR find_denial(_caller, _operation, 'topic', _topic, _found) IS NOT NULL THEN
    PERFORM authorize(_caller, _operation, 'topic', _topic);
    RETURN topic_with_partition(_topic, _partition);
  END IF;
  RETURN _found;
END
$$;

-- write_settings (private): the settings for a write from SQL. The limits are the topic's own, or else those of the brokers.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.write_settings(_max_batch_bytes int, _min_in_sync_replicas int)
RETURNS TABLE (max_batch_bytes int, min_in_sync_replicas int, requires_acls boolean)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT coalesce(_max_batch_bytes, nullif(s.max_batch_bytes, -1)), coalesce(_min_in_sync_replicas, s.min_in_sync_replicas),
         s.requires_acls
    FROM pgcursus_internal.cluster_settings s
$$;

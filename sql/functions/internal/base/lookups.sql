-- Lookups of topics, brokers and connectors that several layers share.
--
-- Problem
--   A layer may call only the layers below it. The lower layers still need a few facts about objects that higher layers
--   manage, such as a topic's name for an error message, or the brokers that are alive.
--
-- Design
--   Those lookups are here. topic_with_partition() and topic_of_log() read topic_definitions. live_broker_keys() finds
--   the live brokers by their advisory locks, and live_remote_storage_urls() returns their stores. connector_role()
--   tells sql_role() for which role a connector's step runs, and sink_topics() lists the topics in a connector's
--   configs.
--
-- Invariants
--   * No function here writes or checks the caller's rights. The error of topic_with_partition() reveals whether a
--     topic exists, so authorized_topic() authorizes before calling it.
--   * Any session can take the lock of a dead broker, so live_broker_keys() ignores a holder whose login role is known
--     to lack the privilege to register a broker.
--   * connector_role() looks up the current transaction ID in connector_steps, and reads no setting that a session
--     could forge.

-- topic_with_partition: returns a topic's definition after checking that _partition, unless NULL, exists.
--
-- Errors:    undefined_object for an unknown topic; invalid_parameter_value for an unknown partition.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_with_partition(_topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
BEGIN
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('topic "%s" does not exist', _topic);
  END IF;
  IF _partition < 0 OR _partition >= _found.partition_count THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('partition %s of topic "%s" does not exist', _partition, _topic),
      HINT = format('Valid partitions are 0 to %s.', _found.partition_count - 1);
  END IF;
  RETURN _found;
END
$$;

-- topic_of_log: the name of the topic that a log currently belongs to.
--
-- Arguments: _log_id.
-- Returns:   the name, or NULL.
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_of_log(_log_id bigint)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id
$$;

-- cluster_id: returns the permanent ID of the cluster.
--
-- Tables:    cluster_identity (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_id()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT i.id FROM cluster_identity i
$$;

-- live_broker_keys: returns the lock_key of every live broker.
--
-- Tables:    pg_locks, pg_stat_activity, pg_proc (read).
--
-- Any session can take the lock of a dead broker, so the holder's login role must be able to register one. The holder counts
-- if that is unknown: the transaction's copy of pg_stat_activity may be older than the session, or the schema may be damaged.
CREATE OR REPLACE FUNCTION pgcursus_internal.live_broker_keys()
RETURNS int[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN ARRAY(SELECT l.objid::int
                 FROM pg_catalog.pg_locks l
                WHERE l.locktype = 'advisory' AND l.classid = pgcursus_internal.lock_class('broker') AND l.objsubid = 2 AND l.granted
                  AND l.database = (SELECT d.oid FROM pg_catalog.pg_database d WHERE d.datname = pg_catalog.current_database())
                  AND l.pid IS NOT NULL  -- not a prepared transaction
                  AND (SELECT pg_catalog.bool_or(pg_catalog.pg_has_role(a.usesysid, g.grantee, 'MEMBER'))
                         FROM pg_catalog.pg_stat_get_activity(l.pid) a, pg_catalog.pg_proc f, pg_catalog.aclexplode(f.proacl) g
                        WHERE f.oid = pg_catalog.to_regproc('pgcursus_internal.register_broker')) IS NOT FALSE);
END
$$;

-- live_remote_storage_urls: returns the distinct values of remote_storage_url among the live brokers.
--
-- Returns:   an array, in which NULL stands for a broker without a store.
-- Tables:    broker_registrations (read), and as live_broker_keys().
CREATE OR REPLACE FUNCTION pgcursus_internal.live_remote_storage_urls()
RETURNS text[]
LANGUAGE sql VOLATILE
AS $$
  SELECT ARRAY(SELECT DISTINCT n.remote_storage_url
                 FROM pgcursus_internal.broker_registrations n
                 JOIN unnest(pgcursus_internal.live_broker_keys()) AS k (lock_key) USING (lock_key))
$$;

-- connector_role: the role for which the current transaction runs a connector's step, or NULL.
--
-- Tables:    connector_steps (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_role()
RETURNS name
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED
AS $$
BEGIN
  RETURN (SELECT s.role FROM pgcursus_internal.connector_steps s
           WHERE s.xid OPERATOR(pg_catalog.=) pg_catalog.pg_current_xact_id_if_assigned());
END
$$;

-- sink_topics: the distinct topics in the configs of a sink connector, sorted; none for a source.
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_topics(_config jsonb)
RETURNS text[]
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ARRAY(SELECT DISTINCT btrim(t) COLLATE "C" FROM string_to_table(_config ->> 'topics', ',') t ORDER BY 1)
$$;

-- salted_log_id: the second half of a topic ID (KIP-516): the log's random salt in the upper 32 bits, then the log ID.
--
-- Returns:   _log_id itself if no topic has the log.
-- Tables:    topic_definitions (read).
--
-- A restore or a failover can take the sequence of log IDs back. The salt keeps a client that still knows a lost topic
-- from reaching the next one. VOLATILE, so that it sees a topic that the calling statement has just created.
CREATE OR REPLACE FUNCTION pgcursus_internal.salted_log_id(_log_id bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN _log_id | coalesce((SELECT t.log_salt::bigint << 32 FROM topic_definitions t WHERE t.log_id = _log_id), 0);
END
$$;

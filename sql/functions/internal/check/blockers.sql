-- Finding the sessions that block partitions, groups and other objects.
--
-- Problem
--   Any session can take the advisory locks of pgcursus. Brokers often skip a locked object instead of waiting, so a
--   blocker may cause no lock wait that an operator could see. pg_locks shows only numeric keys, many of them hashes,
--   and does not tell how long a lock has been held.
--
-- Design
--   sample_advisory_locks() lists the locks of sessions other than brokers, with a row for each sign that a lock is
--   held for too long. find_lock_holders() compares samples over time. Once a sign is due, name_advisory_locks()
--   computes the keys of the existing objects to find the locked one. show_blockers() gives the console a single view
--   of partition holders, long transactions, lock waits and old snapshots. See
--   docs/internals/locking.md#finding-lock-holders.
--
-- Invariants
--   * find_lock_holders() reports a sign only if it is in at least five samples in a row, because pg_locks is not a
--     consistent snapshot.
--   * sample_advisory_locks() treats a session as a broker's only if its login role may register a broker. An
--     application_name alone hides no lock.
--   * A lock is reported only if sample_advisory_locks() covers its key, and either name_advisory_locks() can name it
--     or a broker waits for it. A new kind of lock must be added to both functions.

-- find_lock_holders: finds the sessions and prepared transactions that block an object with an advisory lock.
--
-- Arguments: _waits  true: watch the locks until their state is clear, for at most eight seconds;
--                    false: compare them with this session's previous call, and return a lock at most once a minute.
-- Returns:   one row per holder:
--            pid      NULL for a prepared transaction;
--            role     the login role, or the role that prepared the transaction;
--            application, address  NULL if unknown; the address needs pg_read_all_stats;
--            objects  the first few that it has locked; has_partition  whether it blocks appends;
--            remedy   the statement that releases the locks.
-- Tables:    as sample_advisory_locks() and name_advisory_locks().
--
-- Every broker calls it every two seconds on one connection. See docs/internals/locking.md#finding-lock-holders.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_lock_holders(_waits boolean)
RETURNS TABLE (pid int, role text, application text, address text, objects text, has_partition boolean, remedy text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _now CONSTANT pg_catalog.timestamptz := clock_timestamp();
  -- The time at which each sign is due. Under '', the earliest time of the next lookup of names.
  _before CONSTANT pg_catalog.jsonb := CASE WHEN NOT _waits THEN nullif(current_setting('pgcursus.lock_signs', true), '')::jsonb END;
  _after  pg_catalog.jsonb;
  _next   pg_catalog.timestamptz := (_before ->> '')::timestamptz;
  _due    pg_catalog.jsonb;  -- rows of the sample
  _sample int := 1;
BEGIN
  SELECT jsonb_object_agg(s.sign, CASE WHEN d.is_due THEN _now + interval '1 minute' ELSE t.at END),
         jsonb_agg(to_jsonb(s) || jsonb_build_object('due_at', t.at)) FILTER (WHERE d.is_due)
    INTO _after, _due
    FROM sample_advisory_locks() s,
         coalesce((_before ->> s.sign)::timestamptz, s.due_at, _now + interval '8 seconds') AS t (at),
         LATERAL (SELECT CASE WHEN _waits THEN s.due_at IS NULL OR t.at < clock_timestamp() + interval '1 second'
                              ELSE greatest(t.at, _next) <= clock_timestamp() END) AS d (is_due);
  IF _due IS NOT NULL THEN
    WITH due AS MATERIALIZED (
      SELECT r.value, (r.value ->> 'class')::int AS class, (r.value ->> 'key')::bigint AS key FROM jsonb_array_elements(_due) r)
    SELECT jsonb_agg(d.value || jsonb_build_object('object', coalesce(n.object, 'an object that does not exist yet')))
      INTO _due
      FROM due d
      LEFT JOIN name_advisory_locks(ARRAY(SELECT k.class FROM due k), ARRAY(SELECT k.key FROM due k),
                                    CASE WHEN NOT _waits THEN 250000 END) n
             ON n.key = d.key AND n.class IS NOT DISTINCT FROM d.class
     WHERE n.object IS NOT NULL OR d.value -> 'blocks_broker' = 'true';
    _next := _now + (clock_timestamp() - _now) * 100;  -- the application's own locks cost at most 1 % of the time
  END IF;
  IF NOT _waits THEN
    PERFORM set_config('pgcursus.lock_signs', (coalesce(_after, '{}') || jsonb_build_object('', _next))::text, false);
  END IF;

  -- pg_locks is not a consistent snapshot, so a sign must also be in several samples in a row.
  WHILE _due IS NOT NULL
        AND (_sample < 5 OR EXISTS (SELECT FROM jsonb_array_elements(_due) r WHERE (r ->> 'due_at')::timestamptz > clock_timestamp()))
  LOOP
    PERFORM pg_sleep(CASE WHEN _waits THEN 0.1 ELSE 0.01 END);
    _due := (SELECT jsonb_agg(r) FROM jsonb_array_elements(_due) r WHERE r ->> 'sign' IN (SELECT s.sign FROM sample_advisory_locks() s));
    _sample := _sample + 1;
  END LOOP;

  RETURN QUERY
  SELECT h.pid, min(h.role), min(h.application), min(h.address),
         array_to_string((array_agg(DISTINCT left(h.object, 600)))[:5], ', ')
           || CASE WHEN count(DISTINCT h.object) > 5 THEN format(' and %s more', count(DISTINCT h.object) - 5) ELSE '' END,
         bool_or(h.class IS NULL AND h.key > partition_lock_key(0, 0)),
         CASE WHEN h.pid IS NULL THEN format('ROLLBACK PREPARED %L;', h.gid) ELSE format('SELECT pg_terminate_backend(%s);', h.pid) END
    FROM jsonb_to_recordset(_due) AS h (class int, key bigint, pid int, gid text, role text, application text, address text, object text)
   GROUP BY h.pid, h.gid
   ORDER BY h.pid, h.gid;
END
$$;

-- show_blockers: reports the current blockers in this database, for the console's diagnostics.
--
-- Returns:   holders       sessions that hold a partition lock in a transaction older than a second. The topic and the
--                          partition are NULL for a group that the transaction has created;
--            transactions  producer transactions open for more than a second, oldest first;
--            sessions      SQL transactions open for more than ten seconds;
--            waits         lock waiters and their blockers;
--            tables        tables with many dead rows; NULL if unknown, as in read_server();
--            slots         inactive replication slots that retain WAL; likewise;
--            leader        the housekeeping leader, as in cluster_state();
--            removed_logs  the number of deleted or truncated logs that await cleanup;
--            connections   {used, max, brokers}: those of the server, and the number of each broker by its ID;
--            snapshots     the holders of old snapshots, as in snapshot_holders();
--            sees_sessions  false if the owner lacks pg_read_all_stats, so that the sessions of other roles are missing.
-- Tables:    removed_logs, and as the views partition_holders and transactions (read).
--
-- It exposes other sessions' queries, so it is for administrators only.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_blockers(
  OUT holders json, OUT transactions json, OUT sessions json, OUT waits json, OUT tables json, OUT slots json,
  OUT leader text, OUT removed_logs bigint, OUT connections json, OUT snapshots json, OUT sees_sessions boolean)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT (SELECT coalesce(json_agg(json_build_object(
                   'topic', h.topic, 'partition', h.partition, 'group', h."group", 'pid', h.pid, 'user', h."user",
                   'application', h.application, 'address', host(h.address), 'state', h.state, 'since', h.since,
                   'seconds', extract(epoch FROM clock_timestamp() - h.since)::int,
                   'waiting', h.waiting, 'query', left(h.query, 1000)) ORDER BY h.since, h.topic, h.partition), '[]')
            FROM (SELECT * FROM (SELECT * FROM every_partition_holder UNION ALL SELECT * FROM new_group_holders()) p
                   WHERE p.since < clock_timestamp() - interval '1 second'
                   ORDER BY p.since LIMIT 100) h),
         (SELECT coalesce(json_agg(json_build_object(
                   'transactional_id', t.transactional_id, 'producer_id', t.producer_id, 'state', t.state,
                   'begun_at', t.begun_at, 'deadline', t.deadline, 'partitions', t.partitions,
                   'blocked_records', t.blocked_records)
                   ORDER BY t.begun_at), '[]')
            FROM (SELECT * FROM pgcursus_internal.every_transaction x
                   WHERE x.state IN ('open', 'prepare_commit', 'prepare_abort')
                     AND x.begun_at < clock_timestamp() - interval '1 second'
                   ORDER BY x.begun_at LIMIT 100) t),
         (SELECT coalesce(json_agg(json_build_object(
                   'pid', a.pid, 'user', a.usename, 'application', a.application_name, 'address', host(a.client_addr),
                   'state', a.state, 'since', a.xact_start, 'query', left(a.query, 1000)) ORDER BY a.xact_start), '[]')
            FROM (SELECT * FROM pg_stat_activity s
                   WHERE s.datname = current_database() AND s.pid <> pg_backend_pid()
                     AND s.backend_type = 'client backend' AND s.xact_start < clock_timestamp() - interval '10 seconds'
                   ORDER BY s.xact_start LIMIT 100) a),
         (SELECT coalesce(json_agg(json_build_object(
                   'pid', a.pid, 'user', a.usename, 'application', a.application_name, 'since', w.since,
                   'kind', w.kind, 'blocked_by', pg_blocking_pids(a.pid), 'query', left(a.query, 1000))
                   ORDER BY w.since), '[]')
            FROM (SELECT l.pid, min(l.waitstart) AS since, min(l.locktype) AS kind
                    FROM pg_locks l
                   WHERE NOT l.granted AND l.waitstart < clock_timestamp() - interval '1 second'
                     AND (l.database = 0 OR l.database IS NULL
                          OR l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))
                   GROUP BY l.pid
                   ORDER BY since LIMIT 100) w
            JOIN pg_stat_activity a USING (pid)),
         (read_server('bloat')).value::json,
         jsonb_path_query_array((read_server('slots')).value, '$[*] ? (@.is_active == false && @.retained_bytes > 67108864)')::json,
         (SELECT s.leader FROM cluster_state() s),
         (SELECT count(*) FROM pgcursus_internal.removed_logs r),
         json_build_object(
           'used', (SELECT sum(d.numbackends) FROM pg_stat_database d), 'max', current_setting('max_connections')::int,
           'brokers', (SELECT json_object_agg(b.id, b.sessions)
                         FROM (SELECT substr(s.application_name, 10) AS id, count(*) AS sessions FROM pg_stat_activity s
                                WHERE s.datname = current_database() AND s.application_name LIKE 'pgcursus %'
                                GROUP BY 1) b)),
         (SELECT coalesce(json_agg(h), '[]')
            FROM (SELECT o.kind, o.name, o.pid, o.transactions, o.message, o.advice, o.remedy
                    FROM snapshot_holders() o
                   WHERE o.is_old
                   LIMIT 100) h),
         pg_has_role('pg_read_all_stats', 'USAGE')
$$;

-- new_group_holders (private): lists the sessions that have created a group in an open transaction, in the form of partition_holders.
--
-- Tables:    pg_locks, pg_stat_activity (read), and as name_advisory_locks().
--
-- Other consumers get nothing from such a group until it is committed. Its row is not visible yet, so its locks have no name.
CREATE OR REPLACE FUNCTION pgcursus_internal.new_group_holders()
RETURNS TABLE (topic text, partition int, pid int, "user" name, application text, address inet, state text, since timestamptz,
               waiting bigint, query text, "group" text)
LANGUAGE sql VOLATILE
AS $$
  WITH locks AS MATERIALIZED (
    SELECT l.pid, l.granted, l.mode, l.relation, CASE l.objsubid WHEN 1 THEN (l.classid::bigint << 32) | l.objid::bigint END AS key
      FROM pg_locks l
     WHERE l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
  ), held AS MATERIALIZED (
    SELECT l.pid, l.key
      FROM locks l
     WHERE l.key < 0 AND l.granted AND l.mode = 'ExclusiveLock'
       AND l.pid IN (SELECT w.pid FROM locks w WHERE w.relation = 'pgcursus_internal.group_definitions'::regclass AND w.mode = 'RowExclusiveLock')
  ), unnamed AS (
    SELECT h.pid, array_agg(h.key) AS keys
      FROM held h
     WHERE h.key NOT IN (SELECT n.key FROM pgcursus_internal.name_advisory_locks(NULL, ARRAY(SELECT k.key FROM held k), NULL) n)
     GROUP BY h.pid)
  SELECT NULL::text, NULL::int, a.pid, a.usename, a.application_name, a.client_addr, a.state, a.xact_start,
         (SELECT count(*) FROM locks w WHERE w.key = ANY (u.keys) AND NOT w.granted), a.query, NULL::text
    FROM unnamed u
    JOIN pg_stat_activity a USING (pid)
$$;

-- sample_advisory_locks (private): lists the advisory locks that may be ours and that no broker holds, for find_lock_holders().
--
-- Returns:   sign    a row for each sign that a lock is held for too long, named so that it is equal in two samples only
--                    if the sign has persisted;
--            due_at  when the sign justifies a report, if this is its first sample; NULL: the transaction's age is hidden;
--            class, key  the two keys, or NULL and the bigint key;
--            blocks_broker  a broker has waited for the lock for a second;
--            pid, gid, role, application, address  the session, or the prepared transaction.
-- Tables:    pg_locks, pg_stat_activity, pg_prepared_xacts, pg_class, pg_proc (read).
--
-- pg_locks shows neither the age of a lock nor whether it ends with the transaction. Our functions also lock our tables,
-- so a holder without such a lock has called PostgreSQL's lock functions itself.
--
-- Any session can imitate a broker's application_name and statements, but not its login role. Both the name and the role
-- are visible without pg_read_all_stats.
CREATE OR REPLACE FUNCTION pgcursus_internal.sample_advisory_locks()
RETURNS TABLE (sign text, due_at timestamptz, class int, key bigint, blocks_broker boolean,
               pid int, gid text, role text, application text, address text)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pg_stat_clear_snapshot();
  RETURN QUERY
  WITH locks AS MATERIALIZED (
    SELECT l.*, CASE l.objsubid WHEN 2 THEN l.classid::int END AS class,
           CASE l.objsubid WHEN 2 THEN l.objid::int ELSE (l.classid::bigint << 32) | l.objid::bigint END AS key
      FROM pg_locks l
     WHERE l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
        OR l.pid IS NULL
  ), brokers AS MATERIALIZED (
    SELECT a.pid
      FROM pg_stat_activity a
     WHERE (starts_with(a.application_name, 'pgcursus ') OR a.application_name = 'pgcursusd migrate')
       AND EXISTS (SELECT FROM pg_proc f, aclexplode(f.proacl) g
                    WHERE f.oid = 'pgcursus_internal.register_broker'::regproc AND pg_has_role(a.usesysid, g.grantee, 'MEMBER'))
  ), held AS MATERIALIZED (
    SELECT l.class, l.key, l.pid, l.virtualtransaction
      FROM locks l
     WHERE l.locktype = 'advisory' AND l.granted AND (l.pid IS NULL OR l.pid NOT IN (SELECT b.pid FROM brokers b))
       AND CASE WHEN l.class IS NULL THEN l.key < 0 OR l.key >> 48 IN (partition_lock_key(0, 0) >> 48, claim_lock_key(0, 0) >> 48)
                WHEN l.class = lock_class('listener') THEN l.mode = 'ExclusiveLock'  -- listen() shares it
                ELSE l.class BETWEEN lock_class('task') AND lock_class('connector_slot') END
  ), waits AS (
    SELECT coalesce(l.class, 0) AS class, l.key, bool_or(l.pid IN (SELECT b.pid FROM brokers b)) AS blocks_broker
      FROM locks l
     WHERE l.locktype = 'advisory' AND l.waitstart < clock_timestamp() - interval '1 second'
     GROUP BY 1, 2)
  SELECT concat_ws(' ', h.pid, x.transaction, h.class, h.key, s.sign), s.due_at, h.class, h.key, w.blocks_broker,
         h.pid, x.gid, coalesce(x.owner, pg_get_userbyid(a.usesysid))::text, nullif(a.application_name, ''), host(a.client_addr)
    FROM held h
    LEFT JOIN waits w ON (w.class, w.key) = (coalesce(h.class, 0), h.key)
    LEFT JOIN pg_stat_activity a ON a.pid = h.pid
    LEFT JOIN (locks t JOIN pg_prepared_xacts x ON x.transaction = t.transactionid)
           ON h.pid IS NULL AND t.virtualtransaction = h.virtualtransaction
   CROSS JOIN LATERAL (
         -- These are the only locks with two keys that an SQL client holds for the length of its transaction.
         SELECT h.pid IS NULL
                OR ((h.class IS NULL OR h.class = lock_class('gateway')
                     OR h.class = lock_class('task')
                        AND h.key IN (task_lock_key('migration'), task_lock_key('schedules'), task_lock_key('many_locks')))
                    AND h.pid IN (SELECT r.pid FROM locks r
                                   WHERE r.pid IS NOT NULL
                                     AND (SELECT c.relnamespace FROM pg_class c WHERE c.oid = r.relation)
                                         = 'pgcursus_internal'::regnamespace))) AS u (is_ordinary)
   CROSS JOIN LATERAL (
         VALUES (h.virtualtransaction, u.is_ordinary, coalesce(x.prepared, a.xact_start) + interval '8 seconds'),
                ('direct', NOT u.is_ordinary, clock_timestamp() + interval '1 second'),
                ('awaited', w.key IS NOT NULL, clock_timestamp())) AS s (sign, applies, due_at)
   WHERE s.applies;
END
$$;

-- name_advisory_locks (private): returns the objects that advisory locks protect; see docs/internals/locking.md#advisory-locks.
--
-- Arguments: _classes, _keys  as in sample_advisory_locks();
--            _max_consumers   the most pairs of a group and a partition to try; NULL: all.
-- Returns:   no row for a key that belongs to the application, or to an object that does not exist.
-- Tables:    topic_definitions, kv_buckets, group_definitions, producers, srwv_transactions, broker_registrations,
--            connector_definitions (read).
--
-- A negative key is a hash, so the keys of all groups and transactional IDs are computed to find it.
CREATE OR REPLACE FUNCTION pgcursus_internal.name_advisory_locks(_classes int[], _keys bigint[], _max_consumers int)
RETURNS TABLE (class int, key bigint, object text)
LANGUAGE sql STABLE
AS $$
  WITH wanted AS MATERIALIZED (SELECT DISTINCT k.class, k.key FROM unnest(_classes, _keys) AS k (class, key))
  SELECT w.class, w.key,
         CASE w.class
           WHEN lock_class('task') THEN
             CASE WHEN w.key = task_lock_key('migration') THEN 'schema migration'
                  WHEN w.key = task_lock_key('housekeeping') THEN 'housekeeping'
                  WHEN w.key = task_lock_key('sequences') THEN 'the repair of sequences'
                  WHEN w.key = task_lock_key('relay') THEN 'the outbox relay'
                  WHEN w.key = task_lock_key('schedules') THEN 'the schedules'
                  WHEN w.key = task_lock_key('many_locks') THEN 'changes to many partitions'
                  WHEN w.key BETWEEN task_lock_key('transactional_id_limit') AND task_lock_key('many_locks')
                  THEN 'the number of transactional ids' END
           WHEN lock_class('broker') THEN (SELECT 'the registration of broker ' || b.broker_id FROM broker_registrations b WHERE b.lock_key = w.key)
           WHEN lock_class('listener') THEN 'listening to a topic or bucket'
           WHEN lock_class('connector') THEN (SELECT 'connector ' || min(c.name) FROM connector_definitions c WHERE hashtext(c.name) = w.key)
           WHEN lock_class('gateway') THEN 'the connectors of the table or function with OID ' || w.key::int::oid
           WHEN lock_class('connector_slot') THEN 'connector slot ' || w.key
         END
    FROM wanted w
   WHERE w.class IS NOT NULL
   UNION ALL
  SELECT NULL, w.key,
         coalesce(CASE w.key WHEN partition_lock_key(0, 0) THEN 'the creation and alteration of topics' END,
                  (SELECT format('partition %s of topic %s', w.key & 65535, t.name) FROM topic_definitions t
                    WHERE t.log_id = (w.key >> 16) & 4294967295 AND w.key & 65535 < t.partition_count),
                  (SELECT 'bucket ' || to_json(b.name) FROM kv_buckets b
                    WHERE b.bucket_id = (w.key >> 16) & 4294967295 AND w.key & 65535 = 0))
    FROM wanted w
   WHERE w.class IS NULL AND w.key >> 48 = partition_lock_key(0, 0) >> 48
   UNION ALL
  SELECT NULL, w.key, 'the running jobs of queue ' || to_json(g.name)
    FROM wanted w JOIN group_definitions g ON claim_lock_key(g.group_id, 0) >> 20 = w.key >> 20
   WHERE w.class IS NULL
   UNION ALL
  SELECT NULL, o.key, format(o.pattern, to_json(o.name), o.partition, o.topic)
    FROM (SELECT group_lock_key(g.name), 'group %s', g.name, NULL::int, NULL FROM group_definitions g
           UNION ALL
          SELECT group_lock_key('configs of ' || g.name), 'the configs of group %s', g.name, NULL, NULL FROM group_definitions g
           UNION ALL
          SELECT group_lock_key(''), 'the cleanup of deleted groups', NULL, NULL, NULL
           UNION ALL
          SELECT transaction_lock_key(p.transactional_id), 'transactional id %s', p.transactional_id, NULL, NULL FROM producers p
           UNION ALL
          SELECT transaction_lock_key(s.transaction_id), 'transaction %s', s.transaction_id, NULL, NULL FROM srwv_transactions s
           UNION ALL
         (SELECT consumer_lock_key(g.group_id, t.log_id, p.partition),
                 CASE p.partition WHEN -1 THEN 'topic %3$s for group %1$s' ELSE 'partition %2$s of topic %3$s for group %1$s' END,
                 g.name, p.partition, t.name
            FROM group_definitions g
           CROSS JOIN unnest(g.topics) AS n (topic)
            JOIN topic_definitions t ON t.name = n.topic
           CROSS JOIN generate_series(-1, t.partition_count - 1) AS p (partition)
           WHERE g.registered
           LIMIT _max_consumers)
           UNION ALL
         (SELECT cancellation_lock_key(g.group_id, t.log_id, p.part), 'the cancellation of jobs in topic %3$s for group %1$s',
                 g.name, NULL, t.name
            FROM group_definitions g
           CROSS JOIN unnest(g.topics) AS n (topic)
            JOIN topic_definitions t ON t.name = n.topic
           CROSS JOIN generate_series(-32, t.partition_count - 1) AS p (part)
           WHERE g.registered AND g.selector = 'queue'
           LIMIT _max_consumers)) AS o (key, pattern, name, partition, topic)
   WHERE EXISTS (SELECT FROM wanted w WHERE w.class IS NULL AND w.key < 0)
     AND (o.key IN (SELECT w.key FROM wanted w WHERE w.class IS NULL)) IS TRUE  -- a hashed subplan, whatever the estimates
$$;

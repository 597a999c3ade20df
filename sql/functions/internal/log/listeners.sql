-- Notifying the SQL sessions that wait for records.
--
-- Problem
--   A worker in SQL should learn of a new record without polling. NOTIFY in each appending transaction would serialize the commits
--   of all producers, even if no session listens.
--
-- Design
--   listen() takes a shared advisory lock on the hash of the topic's name, so listened_topic_keys() finds the topics that have
--   listeners. The relay calls notify_listeners() after each commit that has appended records. For all other writes, housekeeping
--   calls wake_listeners(), which looks for changes in those topics.
--
-- Invariants
--   * A notification of new records is sent in a transaction of its own, which does not wait for a standby.
--   * A notification is only a hint. A listener that misses one finds the records in its next call.

-- register_listener: makes the session a listener until it ends, and sends its first notification.
--
-- Arguments: _name     of a topic, or _kv_ and the name of a bucket;
--            _payload  the name of the topic or bucket.
-- Returns:   the channel.
-- Tables:    as topic_channel() and notify_brokers().
--
-- The first notification announces what is already there, which wake_listeners() does not see as a change. The one for the
-- brokers ends the dormancy of that task. If prepared transactions are enabled, it is never dormant.
CREATE OR REPLACE FUNCTION pgcursus_internal.register_listener(_name text, _payload text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _channel CONSTANT pg_catalog.text := topic_channel(_name);
BEGIN
  PERFORM pg_advisory_lock_shared(lock_class('listener'), hashtext(_name));
  PERFORM notify_brokers('control', 'listener') WHERE current_setting('max_prepared_transactions') = '0';
  EXECUTE format('LISTEN %I', _channel);
  PERFORM pg_notify(_channel, _payload);
  RETURN _channel;
END
$$;

-- notify_listeners: notifies the SQL sessions that have called listen() for topics to which the relay has appended.
--
-- Arguments: _topics  their names.
-- Returns:   whether any topic of the database has a listener.
-- Tables:    pg_locks, cluster_settings (read).
--
-- NOTIFY holds a global lock during the commit, so the calling transaction must not wait for a standby.
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_listeners(_topics text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _listened CONSTANT int[] := listened_topic_keys();
BEGIN
  PERFORM pg_notify(topic_channel(t), t) FROM (SELECT DISTINCT unnest(_topics)) n (t) WHERE hashtext(t) = ANY (_listened);
  RETURN _listened IS NOT NULL;
END
$$;

-- wake_listeners: a housekeeping step that notifies the SQL sessions that have called listen() or kv_listen(),
-- and sends the deferred notifications for brokers.
--
-- Arguments: none.
-- Returns:   done  topics and key-value buckets notified; more  as send_deferred_notifications().
-- Errors:    none.
-- Tables:    pg_locks, topic_definitions, partition_states, record_batches, kv_buckets, kv_entries (read), and as
--            send_deferred_notifications().
--
-- Appends do not notify, because NOTIFY serializes the commits of all transactions that use it. The offsets of the last
-- check are kept in a session setting to avoid writes, so a new session first notifies every listener once. The
-- outbox relay calls notify_listeners() as well, so its records are announced twice.
CREATE OR REPLACE FUNCTION pgcursus_internal.wake_listeners(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _listened CONSTANT int[] := listened_topic_keys();
  _before   pg_catalog.jsonb;
  _now      pg_catalog.jsonb := '{}'::jsonb;
  _source   pg_catalog.record;
BEGIN
  done := 0::bigint;
  more := send_deferred_notifications();
  IF _listened IS NULL THEN
    RETURN;
  END IF;
  _before := coalesce(nullif(current_setting('pgcursus.listened_topics', true), ''), '{}')::jsonb;
  FOR _source IN
    SELECT t.name, t.name AS payload, (SELECT format('%s %s', t.log_id, sum(high_watermark(p.log_id, p.partition)))
                      FROM partition_states p
                     WHERE p.log_id = t.log_id) AS reach
      FROM topic_definitions t
     WHERE hashtext(t.name) = ANY (_listened)
     UNION ALL
    SELECT '_kv_' || b.name, b.name, (SELECT format('%s %s', b.bucket_id, max(k.revision)) FROM kv_tail(b.bucket_id) k)
      FROM kv_buckets b
     WHERE hashtext('_kv_' || b.name) = ANY (_listened)
  LOOP
    _now := _now || jsonb_build_object(_source.name, _source.reach);
    IF _before ->> _source.name IS DISTINCT FROM _source.reach THEN
      PERFORM pg_notify(topic_channel(_source.name), _source.payload);
      done := done + 1;
    END IF;
  END LOOP;
  PERFORM set_config('pgcursus.listened_topics', _now::text, false);
END
$$;

-- listened_topic_keys: the hashtext() of each name for which a session has called listen() or kv_listen(); NULL if none has.
--
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.listened_topic_keys()
RETURNS int[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT array_agg(DISTINCT l.objid::int)
            FROM pg_locks l
           WHERE l.locktype = 'advisory' AND l.classid = lock_class('listener') AND l.objsubid = 2
             AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
END
$$;

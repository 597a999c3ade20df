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

-- enqueue_record: inserts a record into the outbox. The relay appends it after the transaction has committed.
--
-- Arguments: _ticket  from caller_ticket(), or NULL to save its cost; the others as in publish(), with bytes.
-- Returns:   the record's id in outbox_records, or in delayed_records if _deliver_at is in the future.
--            Without a ticket: NULL, with nothing written, unless the request is valid and open to every writer.
-- Errors:    as publish().
-- Tables:    topic_definitions, acl_entries, cluster_settings, outbox_relay_idle (read), outbox_records or delayed_records (written).
--
-- Applications call it once per record, and each statement costs as much as the insert, so it has as few as possible.
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_record(
  _ticket text, _topic text, _key bytea, _payload bytea, _partition int, _event_type text, _metadata text,
  _created_at timestamptz, _headers jsonb, _idempotency_key text, _deliver_at timestamptz DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _log_id      bigint;
  _partitioner pg_catalog.text;
  _partitions  int;
  _block       pg_catalog.bytea;
  _count       int;  -- of the headers
  _timestamp   bigint;
  _bytes       int;
  _max_bytes   int;
  _id          bigint;
  _limit       bigint;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  IF _ticket IS NULL THEN
    SELECT t.log_id, t.partitioner, t.partition_count, t.max_batch_bytes INTO _log_id, _partitioner, _partitions, _max_bytes
      FROM topic_definitions t, open_to_all(t.name, t.auth_policy, false)
     WHERE t.name = _topic AND is_publishable(t);
    IF NOT FOUND OR _partition < 0 OR _partition >= _partitions THEN
      RETURN NULL;
    END IF;
  ELSE
    SELECT t.log_id, t.partitioner, t.partition_count, t.max_batch_bytes INTO _log_id, _partitioner, _partitions, _max_bytes
      FROM publishable_topic(verified_caller(_ticket), _topic, _partition) t;
  END IF;
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM check_log_not_removed(_log_id, _topic);
  END IF;
  IF pg_sequence_last_value('storage_over_limit') > 0 THEN
    PERFORM check_storage_limit() WHERE NOT is_exempt_from_storage_limit(_log_id, ARRAY[_key], ARRAY[_payload]);
  END IF;
  IF _headers IS NOT NULL THEN
    _block := header_block(_headers);
    _count := int_at(_block, 1);
  END IF;
  IF _created_at IS NOT NULL THEN
    _timestamp := floor(extract(epoch FROM _created_at) * 1000)::bigint;
  END IF;
  _bytes := admit_record(_topic, _max_bytes, record_size(_key, _payload, _block, _event_type, _metadata), _count,
                         octet_length(_idempotency_key));
  _partition := choose_partition(_partitioner, _partitions, _partition, _key);
  IF is_delayed(_deliver_at) THEN
    _limit := exceeded_delay_limit(_log_id, 1);
    IF _limit IS NOT NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'configuration_limit_exceeded',
        MESSAGE = format('topic "%s" has reached the limit of %s delayed records', _topic, _limit),
        HINT = 'Cancel delayed records, or raise the broker setting max_delayed_records_per_topic.';
    END IF;
    INSERT INTO delayed_records (
      deliver_at, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key,
      topic)
    VALUES (
      _deliver_at, _log_id, _partition, _bytes, _timestamp, _key, _payload,
      _event_type, _metadata, _block, _idempotency_key, _topic)
    RETURNING id INTO _id;
    PERFORM count_delayed_records(_log_id, 1, _deliver_at);
    RETURN _id;
  END IF;
  INSERT INTO outbox_records (
    xid, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key, topic)
  VALUES (
    pg_current_xact_id(), _log_id, _partition, _bytes, _timestamp, _key,
    _payload, _event_type, _metadata, _block, _idempotency_key, _topic)
  RETURNING id INTO _id;
  IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
  RETURN _id;
END
$$;

-- Inserting published records into the outbox.
--
-- Problem
--   publish() runs in the application's transaction, which may be long and have any isolation level. It must take no lock that
--   another session waits for. It must also reject now whatever the log would reject later, when no caller is left to tell.
--
-- Design
--   enqueue_record() and enqueue_records() authorize the caller, apply the rules for records, choose the partition, and insert
--   into outbox_records. A record with a future due time goes to delayed_records instead (outbox/delayed_delivery.sql). The relay
--   is notified only if it is idle, because NOTIFY serializes the commits of all publishers.
--
-- Invariants
--   * A row's xid is the ID of the top-level transaction, because a snapshot lists no subtransactions (outbox/relay.sql).
--   * A publisher reads outbox_relay_idle after its insert; see set_relay_idle().
--   * Above READ COMMITTED, check_log_not_removed() rejects a log that was removed after the snapshot. The relay would drop such a
--     record.

-- enqueue_record: inserts a record into the outbox. The relay appends it after the transaction has committed.
--
-- Arguments: _ticket  from caller_ticket(), or NULL to save its cost; the others as in publish(), with bytes.
-- Returns:   the record's id in outbox_records, or in delayed_records if _deliver_at is in the future.
--            Without a ticket: NULL, with nothing written, unless the request is valid and open to every writer.
-- Errors:    as publish().
-- Tables:    outbox_relay_idle (read), outbox_records or delayed_records (written), and as open_topic().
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
  _found     pgcursus_internal.topic_definitions;
  _block     pg_catalog.bytea;
  _count     int;  -- of the headers
  _timestamp bigint;
  _bytes     int;
  _id        bigint;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  _found := CASE WHEN _ticket IS NULL THEN open_topic(_topic, _partition)
                 ELSE publishable_topic(verified_caller(_ticket), _topic, _partition) END;
  IF _found.name IS NULL THEN
    RETURN NULL;
  END IF;
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM check_log_not_removed(_found.log_id, _topic);
  END IF;
  IF pg_sequence_last_value('storage_over_limit') > 0 THEN
    PERFORM check_storage_limit() WHERE NOT is_exempt_from_storage_limit(_found.log_id, ARRAY[_key], ARRAY[_payload]);
  END IF;
  IF _headers IS NOT NULL THEN
    _block := header_block(_headers);
    _count := int_at(_block, 1);
  END IF;
  IF _created_at IS NOT NULL THEN
    _timestamp := floor(extract(epoch FROM _created_at) * 1000)::bigint;
  END IF;
  _bytes := admit_record(_topic, _found.max_batch_bytes, record_size(_key, _payload, _block, _event_type, _metadata), _count,
                         octet_length(_idempotency_key), _is_keyless_tombstone => coalesce(_key, _payload) IS NULL,
                         _min_in_sync => _found.min_in_sync_replicas);
  _partition := choose_partition(_found.partitioner, _found.partition_count, _partition, _key);
  IF is_delayed(_deliver_at) THEN
    INSERT INTO delayed_records (
      deliver_at, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key,
      topic)
    VALUES (
      _deliver_at, _found.log_id, _partition, _bytes, _timestamp, _key, _payload,
      _event_type, _metadata, _block, _idempotency_key, _topic)
    RETURNING id INTO _id;
    PERFORM admit_delayed_records(_found.log_id, _topic, 1, _deliver_at);
    RETURN _id;
  END IF;
  INSERT INTO outbox_records (
    xid, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key, topic)
  VALUES (
    pg_current_xact_id(), _found.log_id, _partition, _bytes, _timestamp, _key,
    _payload, _event_type, _metadata, _block, _idempotency_key, _topic)
  RETURNING id INTO _id;
  IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
  RETURN _id;
END
$$;

-- enqueue_record_batch: the implementation of publish_batch() for bytea keys and payloads.
--
-- Arguments: as publish_batch(), but without defaults.
-- Returns:   as publish_batch().
-- Errors:    as publish_batch().
-- Tables:    as enqueue_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_record_batch(
  _ticket text, _topic text, _keys bytea[], _payloads bytea[], _partition int DEFAULT NULL, _event_types text[] DEFAULT NULL,
  _metadata text[] DEFAULT NULL, _created_at timestamptz[] DEFAULT NULL, _headers jsonb[] DEFAULT NULL,
  _idempotency_keys text[] DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _ids bigint[] := enqueue_records(publishable_topic(verified_caller(_ticket), _topic, _partition), _keys, _payloads, _partition,
                                   _event_types, _metadata, _created_at, _headers, _idempotency_keys);
BEGIN
  PERFORM notify_relay();
  RETURN coalesce(cardinality(_ids), 0)::bigint;
END
$$;

-- publish_many_as: the implementation of publish_many() for bytea keys and payloads.
--
-- Errors:    as publish_many().
-- Tables:    outbox_relay_idle (read), and as enqueue_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_many_as(
  _ticket text, _topic text, _keys bytea[], _payloads bytea[], _partition int, _event_types text[], _metadata text[],
  _created_at timestamptz[], _headers jsonb[], _idempotency_keys text[], _deliver_at timestamptz[])
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _ids bigint[] := enqueue_records(publishable_topic(verified_caller(_ticket), _topic, _partition), _keys, _payloads, _partition,
                                   _event_types, _metadata, _created_at, _headers, _idempotency_keys, _deliver_at);
BEGIN
  IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
  RETURN coalesce(_ids, '{}');
END
$$;

-- enqueue_records: inserts several records into the outbox.
--
-- Arguments: as batch_to_records().
-- Returns:   the ids in outbox_records or delayed_records, in array order; NULL without records.
-- Errors:    as check_batch() and publish().
-- Tables:    outbox_records, delayed_records (written), and as admit_delayed_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_records(
  _found pgcursus_internal.topic_definitions, _keys bytea[], _payloads bytea[], _partition int, _event_types text[],
  _metadata text[], _created_at timestamptz[], _headers jsonb[], _idempotency_keys text[], _deliver_at timestamptz[] DEFAULT NULL)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now    CONSTANT timestamptz := clock_timestamp();  -- one for all, so that a due time that passes keeps the order
  _staged record;
BEGIN
  PERFORM check_batch(_found, _keys, _payloads, ARRAY[
    cardinality(_event_types), cardinality(_metadata), cardinality(_created_at), cardinality(_headers),
    cardinality(_idempotency_keys), cardinality(_deliver_at)]);
  WITH prepared AS (
    SELECT r.*, is_delayed(r.deliver_at, _now) IS TRUE AS is_delayed
      FROM batch_to_records(_found, _keys, _payloads, _partition, _event_types, _metadata, _created_at, _headers,
                            _idempotency_keys, _deliver_at) r
  ), for_now AS (
    INSERT INTO outbox_records (
      id, xid, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key, topic)
    OVERRIDING SYSTEM VALUE
    SELECT p.id, pg_current_xact_id(), _found.log_id, p.partition, p.byte_count, p.created_at, p.key, p.payload, p.event_type,
           p.metadata, p.headers, p.idempotency_key, _found.name
      FROM prepared p
     WHERE NOT p.is_delayed
  ), for_later AS (
    INSERT INTO delayed_records (
      id, deliver_at, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key, topic)
    SELECT p.id, p.deliver_at, _found.log_id, p.partition, p.byte_count, p.created_at, p.key, p.payload, p.event_type,
           p.metadata, p.headers, p.idempotency_key, _found.name
      FROM prepared p
     WHERE p.is_delayed
  )
  SELECT array_agg(p.id ORDER BY p.id) AS ids, count(*) FILTER (WHERE p.is_delayed)::int AS delayed_count,
         min(p.deliver_at) FILTER (WHERE p.is_delayed) AS due_at,
         admit_record(_found.name, _found.max_batch_bytes, max(p.byte_count), max(int_at(p.headers, 1)),
                      max(octet_length(p.idempotency_key)), bool_or(coalesce(p.key, p.payload) IS NULL), _found.min_in_sync_replicas)
    INTO _staged
    FROM prepared p;
  IF _staged.delayed_count > 0 THEN
    PERFORM admit_delayed_records(_found.log_id, _found.name, _staged.delayed_count, _staged.due_at);
  END IF;
  RETURN _staged.ids;
END
$$;

-- check_batch: applies the checks that precede the publication of arrays of records.
--
-- Arguments: _found  the topic's definition; _keys, _payloads; _lengths  the lengths of the other arrays.
-- Errors:    invalid_parameter_value for arrays that differ in length; as check_storage_limit() and check_log_not_removed().
-- Tables:    as those.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_batch(
  _found pgcursus_internal.topic_definitions, _keys bytea[], _payloads bytea[], _lengths int[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _count CONSTANT int := coalesce(cardinality(_payloads), 0);
BEGIN
  IF _count <> ANY (_lengths || cardinality(_keys)) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('each array must be null or have the same length as payloads (%s)', _count);
  END IF;
  IF pg_sequence_last_value('storage_over_limit') > 0 THEN
    PERFORM check_storage_limit() WHERE NOT is_exempt_from_storage_limit(_found.log_id, _keys, _payloads);
  END IF;
  PERFORM check_log_not_removed(_found.log_id, _found.name);
END
$$;

-- batch_to_records: turns the arrays of a batch into rows, each with a new ID and its partition.
--
-- Arguments: _found  the topic's definition; _partition  the partition of all records; NULL: use choose_partition();
--            the rest  one element per record, or NULL if no record has a value.
-- Returns:   the records in array order, with ascending IDs, and with the columns of outbox_records and delayed_records.
-- Errors:    as header_block().
-- Tables:    none.
--
-- It is declared STABLE and has no SET clause, so that it can be inlined; the planner then sees its volatile calls. In FROM,
-- unnest() would first copy each array into a tuplestore. OFFSET 0 prevents a call of header_block() for each use of its result.
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_to_records(
  _found pgcursus_internal.topic_definitions, _keys bytea[], _payloads bytea[], _partition int, _event_types text[],
  _metadata text[], _created_at timestamptz[], _headers jsonb[], _idempotency_keys text[] DEFAULT NULL,
  _deliver_at timestamptz[] DEFAULT NULL)
RETURNS TABLE (id bigint, partition int, byte_count int, created_at bigint, key bytea, payload bytea, event_type text,
               metadata text, headers bytea, idempotency_key text, deliver_at timestamptz)
LANGUAGE sql STABLE
AS $$
  SELECT nextval('outbox_records_id_seq'), choose_partition(_found.partitioner, _found.partition_count, _partition, r.key),
         record_size(r.key, r.payload, r.headers, r.event_type, r.metadata), floor(extract(epoch FROM r.created_at) * 1000)::bigint, r.key,
         r.payload, r.event_type, r.metadata, r.headers, r.idempotency_key, r.deliver_at
    FROM (SELECT unnest(_keys) AS key, unnest(_payloads) AS payload, unnest(_event_types) AS event_type,
                 unnest(_metadata) AS metadata, unnest(_created_at) AS created_at, header_block(unnest(_headers)) AS headers,
                 unnest(_idempotency_keys) AS idempotency_key, unnest(_deliver_at) AS deliver_at
          OFFSET 0) r
$$;

-- check_log_not_removed: above READ COMMITTED, rejects a log that was removed after the transaction's snapshot.
--
-- Arguments: _log_id  the log of the topic, as the snapshot shows it;
--            _topic   its name, for the message.
-- Returns:   nothing.
-- Errors:    serialization_failure if the topic has been truncated or deleted since the snapshot was taken.
-- Tables:    log_removals, topic_definitions (read).
--
-- Only a row lock can see past the snapshot. It is released at once, by rolling back a subtransaction, so that a long
-- transaction that has published does not block the truncation or deletion of the topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_log_not_removed(_log_id bigint, _topic text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF current_setting('transaction_isolation') = 'read committed' THEN
    RETURN;
  END IF;
  PERFORM FROM log_removals r WHERE r.total >= coalesce(pg_sequence_last_value('latest_log_removal'), 0);
  IF FOUND THEN
    RETURN;
  END IF;
  BEGIN
    PERFORM FROM topic_definitions t WHERE t.log_id = _log_id FOR KEY SHARE;
    RAISE SQLSTATE 'PC003';
  EXCEPTION
    WHEN SQLSTATE 'PC003' THEN
      NULL;
    WHEN serialization_failure THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('could not publish to topic "%s" because of a concurrent truncation, deletion or change', _topic),
        HINT = 'Run the transaction again.';
  END;
END
$$;

-- admit_delayed_records (private): applies max_delayed_records_per_topic to records that were just inserted, and counts them.
--
-- Arguments: _log_id, _topic; _count; _due_at  the earliest due time.
-- Errors:    configuration_limit_exceeded.
-- Tables:    as exceeded_delay_limit() and count_delayed_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.admit_delayed_records(_log_id bigint, _topic text, _count int, _due_at timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _limit CONSTANT bigint := exceeded_delay_limit(_log_id, _count);
BEGIN
  IF _limit IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'configuration_limit_exceeded',
      MESSAGE = format('topic "%s" has reached the limit of %s delayed records', _topic, _limit),
      HINT = 'Cancel delayed records, or raise the broker setting max_delayed_records_per_topic.';
  END IF;
  PERFORM count_delayed_records(_log_id, _count, _due_at);
END
$$;

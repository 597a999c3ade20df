-- Direct appends from SQL.
--
-- Problem
--   publish_now() returns an offset, so it has to append in the caller's transaction. Simply calling append() fails in
--   two ways. The record would overtake earlier records that are still in the outbox. Above READ COMMITTED, the
--   caller's snapshot may also show an old log end offset.
--
-- Design
--   append_now() validates one record, and appends it after flush_outbox() has locked the partition and
--   appended its outbox records. append_batch_now() groups its records into batches as the relay does, and appends them
--   one partition at a time.
--
--   Above READ COMMITTED, flush_outbox() calls check_snapshot(), which detects a stale snapshot with row locks and a
--   trial row. See docs/internals/locking.md#table-and-row-locks.
--
-- Invariants
--   * flush_outbox() precedes every direct append, so the append follows the published records that its transaction can
--     see.
--   * append_batch_now() locks partitions in ascending order.
--   * Above READ COMMITTED, a stale log end offset causes serialization_failure. check_snapshot() always rolls its
--     trial row back.
--   * append_now() and append_batch_now() select from batch_storage_guard before they read a storage table.

-- append_now: implements publish_now() for a key and payload that are already bytea.
--
-- Arguments: _ticket  from caller_ticket(), or NULL to save its cost.
-- Returns:   the record's offset. Without a ticket: NULL, with nothing written, unless open_topic() finds the topic.
-- Errors:    as publish_now().
-- Tables:    as flush_outbox() and append().
CREATE OR REPLACE FUNCTION pgcursus_internal.append_now(
  _ticket text, _topic text, _key bytea, _payload bytea, _partition int, _event_type text, _metadata text,
  _created_at timestamptz, _headers jsonb)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _block  CONSTANT pg_catalog.bytea := header_block(_headers);
  _bytes  int := record_size(_key, _payload, _block, _event_type, _metadata);
  _found  pgcursus_internal.topic_definitions;
  _chosen int;
  _result pgcursus_internal.append_result;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  PERFORM FROM batch_storage_guard;
  LOOP
    _found := CASE WHEN _ticket IS NOT NULL THEN publishable_topic(verified_caller(_ticket), _topic, _partition)
                   WHEN NOT claims_to_be_broker() THEN open_topic(_topic, _partition) END;
    IF _found.name IS NULL THEN
      RETURN NULL;
    END IF;
    _bytes := admit_record(_found.name, _found.max_batch_bytes, _bytes, int_at(_block, 1),
                           _is_keyless_tombstone => coalesce(_key, _payload) IS NULL, _min_in_sync => _found.min_in_sync_replicas);
    IF pg_sequence_last_value('storage_over_limit') > 0 THEN
      PERFORM check_storage_limit() WHERE NOT is_exempt_from_storage_limit(_found.log_id, ARRAY[_key], ARRAY[_payload]);
    END IF;
    _chosen := choose_partition(_found.partitioner, _found.partition_count, _partition, _key);
    PERFORM flush_outbox(_found.log_id, _chosen);
    _result := append(
      _found.log_id, NULL, _chosen, 1, _bytes, _payloads => ARRAY[_payload], _keys => array_of(_key),
      _timestamps => array_of(floor(extract(epoch FROM _created_at) * 1000)::bigint),
      _event_types => array_of(_event_type), _metadata => array_of(_metadata), _headers => array_of(_block));
    EXIT WHEN _result.status <> 'stale_topic';  -- otherwise the topic's log was replaced: retry
  END LOOP;
  IF _result.status <> 'appended' THEN
    PERFORM fail_append(_found.log_id, _chosen, describe_rejection(_result));
  END IF;
  RETURN _result.base_offset;
END
$$;

-- append_batch_now: implements publish_batch_now() for keys and payloads that are already bytea.
--
-- Errors:    as publish_batch_now().
-- Tables:    as publish_batch_now().
CREATE OR REPLACE FUNCTION pgcursus_internal.append_batch_now(
  _ticket text, _topic text, _keys bytea[], _payloads bytea[], _partition int, _event_types text[], _metadata text[],
  _created_at timestamptz[], _headers jsonb[])
RETURNS TABLE (record_partition int, record_offset bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found   CONSTANT pgcursus_internal.topic_definitions := publishable_topic(verified_caller(_ticket), _topic, _partition);
  _batch   pg_catalog.record;
  _result  pgcursus_internal.append_result;
  _ids     bigint[];
  _parts   int[];
  _offsets bigint[];
BEGIN
  PERFORM check_batch(_found, _keys, _payloads, ARRAY[
    cardinality(_event_types), cardinality(_metadata), cardinality(_created_at), cardinality(_headers)]);
  PERFORM FROM batch_storage_guard;
  FOR _batch IN
    -- The aggregates use the order of the subquery, which saves a sort for each.
    SELECT r.partition, r.batch = 0 AS is_first, count(*)::int AS record_count, sum(r.byte_count)::int AS byte_count,
           array_agg(r.id) AS ids, array_agg(r.payload) AS payloads,
           CASE WHEN count(r.key) > 0 THEN array_agg(r.key) END AS keys,
           CASE WHEN count(r.created_at) > 0 THEN array_agg(r.created_at) END AS timestamps,
           CASE WHEN count(r.event_type) > 0 THEN array_agg(r.event_type) END AS event_types,
           CASE WHEN count(r.metadata) > 0 THEN array_agg(r.metadata) END AS metadata,
           CASE WHEN count(r.headers) > 0 THEN array_agg(r.headers) END AS headers,
           admit_record(_found.name, _found.max_batch_bytes, max(r.byte_count), max(int_at(r.headers, 1)),
                        _is_keyless_tombstone => bool_or(coalesce(r.key, r.payload) IS NULL), _min_in_sync => _found.min_in_sync_replicas)
      FROM (SELECT u.*, (sum(u.byte_count) OVER (PARTITION BY u.partition ORDER BY u.id ROWS UNBOUNDED PRECEDING) - u.byte_count)
                        / sql_batch_bytes() AS batch
              FROM batch_to_records(_found, _keys, _payloads, _partition, _event_types, _metadata, _created_at, _headers) u
             ORDER BY u.partition, batch, u.id) r
     GROUP BY r.partition, r.batch
     ORDER BY r.partition, r.batch
  LOOP
    IF _batch.is_first THEN
      PERFORM flush_outbox(_found.log_id, _batch.partition, _batch.ids[1]);
    END IF;
    _result := append(
      _found.log_id, NULL, _batch.partition, _batch.record_count, _batch.byte_count, _payloads => _batch.payloads,
      _keys => _batch.keys, _timestamps => _batch.timestamps,
      _event_types => _batch.event_types, _metadata => _batch.metadata,
      _headers => _batch.headers);
    IF _result.status = 'stale_topic' THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('topic "%s" was truncated or deleted concurrently', _found.name), HINT = 'Retry the transaction.';
    ELSIF _result.status <> 'appended' THEN
      PERFORM fail_append(_found.log_id, _batch.partition, describe_rejection(_result));
    END IF;
    PERFORM store_record_ids(_found.log_id, _batch.partition, _result.base_offset, _batch.ids);
    _ids := _ids || _batch.ids;
    _parts := _parts || array_fill(_batch.partition, ARRAY[_batch.record_count]);
    _offsets := _offsets || ARRAY(SELECT generate_series(_result.base_offset, _result.last_offset));
  END LOOP;
  RETURN QUERY
  SELECT m.record_partition, m.record_offset
    FROM (SELECT unnest(_ids), unnest(_parts), unnest(_offsets)) AS m (id, record_partition, record_offset)
   ORDER BY m.id;
END
$$;

-- check_snapshot: above READ COMMITTED, locks a partition and verifies that the snapshot shows its current end.
--
-- Errors:    serialization_failure if, after the snapshot was taken, the topic was truncated or deleted, rows were
--            appended to the partition or removed from it, or the storage tables rotated.
-- Tables:    topic_definitions, partition_states, storage_tables (locked), newest_batches (written and rolled back).
--
-- Only row locks and unique indexes can see past the snapshot. The row locks detect the changes after which the primary
-- key would accept a used offset, and prevent them until the transaction ends. A trial row at the end offset then detects
-- an append. append() cannot do that itself: an exception block or ON CONFLICT would slow down every append of a broker.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_snapshot(_log_id bigint, _partition int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM FROM topic_definitions t WHERE t.log_id = _log_id FOR KEY SHARE;
  PERFORM FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition FOR SHARE;
  PERFORM FROM storage_tables s WHERE s.state = 'newest' FOR KEY SHARE;
  PERFORM lock_partition(_log_id, _partition);
  BEGIN
    INSERT INTO newest_batches (
      log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count, kind, idempotent)
    SELECT _log_id, _partition, t.end_offset, t.end_offset, now(), 0, 0, batch_kind('data'), false
      FROM partition_tail(_log_id, _partition) t;
    RAISE SQLSTATE 'PC003';
  EXCEPTION
    WHEN SQLSTATE 'PC003' THEN
      NULL;
    WHEN unique_violation THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('partition %s of topic "%s" was appended to concurrently', _partition, topic_of_log(_log_id)),
        HINT = 'Retry the transaction.';
  END;
END
$$;

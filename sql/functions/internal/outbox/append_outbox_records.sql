-- append_outbox_records: deletes records from the outbox and appends them to the log.
--
-- Arguments: _ids  the records' IDs, after claim_published_keys();
--            _holds  NULL if the caller has locked their partitions. Otherwise records are marked as held if their
--              partition is locked or among these, and the caller adds a hold for it.
-- Returns:   a relay_result per batch, in partition and offset order, and one for any duplicates. `more` is NULL.
-- Errors:    none.
-- Tables:    outbox_records, outbox_key_states, and as append() and store_record_ids() (written),
--            published_keys (read).
--
-- Records with a used idempotency key are dropped, as are those of a truncated or deleted topic; the result counts
-- both. Records that append() rejects for another reason are held. Batches are about 256 KiB, like a broker's. Building
-- them is most of the work, so it happens before the partitions are locked.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_outbox_records(_ids bigint[], _holds pgcursus_internal.outbox_hold[] DEFAULT NULL)
RETURNS SETOF pgcursus_internal.relay_result
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _batch      record;
  _result     append_result;
  _moved      relay_result;
  _is_held    boolean := false;
  _duplicates int := cardinality(_ids);
  _wait_ms    int := 5;  -- total milliseconds to wait for locked partitions
BEGIN
  FOR _batch IN
    WITH taken AS (
      DELETE FROM outbox_records s WHERE s.id = ANY (_ids) RETURNING s.*
    )
    -- The aggregates use the order of the subquery, which saves a sort for each.
    SELECT t.log_id, t.partition, t.batch = 0 AS is_first, count(*)::int AS record_count,
           min(t.topic) AS topic, min(t.staged_at) AS staged_at,
           array_agg(t.key_state_id) FILTER (WHERE t.key_state_id IS NOT NULL) AS key_state_ids,
           sum(record_size(t.key, t.payload, t.headers, t.event_type, t.metadata, t.event_id, t.payload_digest))::int AS byte_count,
           array_agg(t.id) AS ids, array_agg(coalesce(t.delayed_id, t.id)) AS published_ids,
           array_agg(t.byte_count) AS sizes, array_agg(t.payload) AS payloads,
           CASE WHEN count(t.key) > 0 THEN array_agg(t.key) END AS keys,
           CASE WHEN count(t.created_at) > 0 THEN array_agg(t.created_at) END AS timestamps,
           CASE WHEN count(t.event_type) > 0 THEN array_agg(t.event_type) END AS event_types,
           CASE WHEN count(t.metadata) > 0 THEN array_agg(t.metadata) END AS metadata,
           CASE WHEN count(t.headers) > 0 THEN array_agg(t.headers) END AS headers,
           CASE WHEN count(t.schema_version) > 0 THEN array_agg(t.schema_version) END AS schema_versions,
           CASE WHEN count(t.aggregate_version) > 0 THEN array_agg(t.aggregate_version) END AS aggregate_versions,
           CASE WHEN count(t.event_id) > 0 THEN array_agg(t.event_id) END AS event_ids,
           CASE WHEN count(t.payload_digest) > 0 THEN array_agg(t.payload_digest) END AS payload_digests
      FROM (SELECT u.*, (sum(u.byte_count) OVER (PARTITION BY u.log_id, u.partition ORDER BY u.id) - u.byte_count)
                        / 262144 AS batch
              FROM taken u
             WHERE u.idempotency_key IS NULL
                OR coalesce(u.delayed_id, u.id) = (SELECT k.record_id FROM published_keys k
                                                    WHERE k.log_id = u.log_id AND k.idempotency_key = u.idempotency_key)
             ORDER BY u.log_id, u.partition, batch, u.id) t
     GROUP BY t.log_id, t.partition, t.batch
     ORDER BY t.log_id, t.partition, t.batch
  LOOP
    IF _batch.key_state_ids IS NOT NULL THEN
      DELETE FROM outbox_key_states k WHERE k.id = ANY (_batch.key_state_ids);
    END IF;
    _duplicates := _duplicates - _batch.record_count;
    _moved := ROW(_batch.log_id, _batch.partition, NULL, 0, false, NULL, _batch.topic, 0, 0, NULL)::relay_result;
    IF _batch.is_first AND _holds IS NOT NULL THEN
      _is_held := false;
      IF _holds <> '{}' THEN
        _is_held := EXISTS (SELECT FROM unnest(_holds) h WHERE h.log_id = _batch.log_id AND h.partition = _batch.partition);
      END IF;
      WHILE NOT _is_held LOOP
        EXIT WHEN pg_try_advisory_xact_lock(partition_lock_key(_batch.log_id, _batch.partition));
        _is_held := _wait_ms <= 0;
        _wait_ms := _wait_ms - 1;
        PERFORM pg_sleep(0.001) WHERE NOT _is_held;
      END LOOP;
    END IF;
    IF NOT _is_held THEN
      _result := append(
        _batch.log_id, NULL, _batch.partition, _batch.record_count, _batch.byte_count, _payloads => _batch.payloads,
        _keys => _batch.keys, _timestamps => _batch.timestamps, _event_types => _batch.event_types,
        _schema_versions => _batch.schema_versions, _aggregate_versions => _batch.aggregate_versions,
        _metadata => _batch.metadata, _event_ids => _batch.event_ids, _payload_digests => _batch.payload_digests,
        _headers => _batch.headers);
      IF _result.status = 'appended' THEN
        _moved.end_offset := _result.last_offset + 1;
        _moved.record_count := _result.appended_count;
        PERFORM store_record_ids(_batch.log_id, _batch.partition, _result.base_offset, _batch.published_ids);
      ELSIF _result.status = 'stale_topic' THEN  -- the log no longer belongs to a topic
        _moved.dropped_count := _batch.record_count;
      ELSE
        _moved.rejection := describe_rejection(_result);
        _is_held := true;
      END IF;
    END IF;
    IF _is_held THEN
      -- Put the records back, without their idempotency keys, which are now recorded as used.
      INSERT INTO outbox_records (xid, log_id, partition, is_held, topic, staged_at, id, byte_count, created_at, key,
                                  payload, event_type, metadata, headers, schema_version, aggregate_version, event_id,
                                  payload_digest, delayed_id) OVERRIDING SYSTEM VALUE
      SELECT pg_current_xact_id(), _batch.log_id, _batch.partition, true, _batch.topic, _batch.staged_at, r.*
        FROM unnest(_batch.ids, _batch.sizes, _batch.timestamps, _batch.keys, _batch.payloads, _batch.event_types,
                    _batch.metadata, _batch.headers, _batch.schema_versions, _batch.aggregate_versions, _batch.event_ids,
                    _batch.payload_digests, nullif(_batch.published_ids, _batch.ids)) r;
      _moved.is_held := true;
    END IF;
    RETURN NEXT _moved;
  END LOOP;
  IF _duplicates > 0 THEN
    RETURN NEXT ROW(NULL, NULL, NULL, 0, false, NULL, NULL, 0, _duplicates, NULL)::relay_result;
  END IF;
END
$$;

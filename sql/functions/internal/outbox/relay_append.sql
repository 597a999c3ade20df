-- Moving chosen records from the outbox to the log.
--
-- Problem
--   The relay is not the only one that has to move outbox records. An application that calls publish() and then publish_now()
--   for the same partition expects that order in the log, although the relay cannot see the first record yet. Both must move a
--   record exactly once, and the relay must not wait for the application.
--
-- Design
--   append_outbox_records() deletes the rows, builds batches from them, and calls append(). For the relay it waits only
--   briefly for a partition's lock, and puts the rows back as held if that fails (outbox/relay.sql).
--
--   Before a direct append, flush_outbox() locks the partition and moves all of the partition's visible records first. The row
--   locks of outbox_records decide whether the application or the relay moves a record.
--
--   store_record_ids() keeps the IDs that publish() has returned, by offset, for publish_status() and for queues.
--
-- Invariants
--   * A record is deleted from the outbox and appended to the log in one transaction.
--   * A record leaves the outbox without reaching the log only if it is a duplicate, or its topic was truncated or deleted. The
--     result counts both.
--   * Once a batch of a partition is held, so are the later batches of that partition in the same call.
--   * The IDs in a row of record_ids differ only in their last 8 bits, so that max_id locates an ID within 256 rows.

-- append_outbox_records: deletes records from the outbox and appends them to the log.
--
-- Arguments: _rows  the ctids of the records, which the caller has locked and passed to claim_published_keys();
--            _holds  NULL if the caller has locked their partitions. Otherwise records are marked as held if their
--              partition is locked or among these, and the caller adds a hold for it.
-- Returns:   a relay_result per partition, in their order, and one for any duplicates. `more` is NULL.
-- Errors:    none.
-- Tables:    outbox_records, and as append() and store_record_ids() (written),
--            published_keys (read).
--
-- Records with a used idempotency key are dropped, as are those of a truncated or deleted topic; the result counts
-- both. Records that append() rejects for another reason are held. Building the batches is
-- most of the work, so it happens before the partitions are locked.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_outbox_records(_rows tid[], _holds pgcursus_internal.outbox_hold[] DEFAULT NULL)
RETURNS SETOF pgcursus_internal.relay_result
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_wait_ms CONSTANT int := 20;  -- for brokers, from the first lock on; as long as they wait for the relay
  _locked_at   timestamptz;
  _batch       record;
  _result      append_result;
  _moved       relay_result;
  _duplicates  int := cardinality(_rows);
BEGIN
  FOR _batch IN
    -- Sorting the rows of DELETE ... RETURNING costs a sixth more for the whole step. So only their keys are sorted, and each
    -- row is then read again. The statement does not see its own deletions.
    WITH deleted AS (
      DELETE FROM outbox_records s WHERE s.ctid = ANY (_rows)
    ), ordered AS (
      SELECT u.log_id, u.partition, u.id, u.row_id,
             (sum(u.byte_count) OVER (PARTITION BY u.log_id, u.partition ORDER BY u.id ROWS UNBOUNDED PRECEDING) - u.byte_count)
             / sql_batch_bytes() AS batch
        FROM (SELECT s.log_id, s.partition, s.id, s.ctid AS row_id, s.byte_count
                FROM outbox_records s
               WHERE s.ctid = ANY (_rows)
                 AND (s.idempotency_key IS NULL
                      OR coalesce(s.delayed_id, s.id) = (SELECT k.record_id FROM published_keys k
                                                          WHERE k.log_id = s.log_id AND k.idempotency_key = s.idempotency_key))
              OFFSET 0) u  -- for an outbox that looks empty, the planner would scan the whole primary key to get its order
       ORDER BY u.log_id, u.partition, batch, u.id
    )
    -- The aggregates use that order, which saves a sort for each. Equal aggregates are computed once.
    SELECT o.log_id, o.partition, o.batch = 0 AS is_first, cardinality(array_agg(o.id)) AS record_count,
           min(t.topic) AS topic, min(t.staged_at) AS staged_at,
           sum(record_size(t.key, t.payload, t.headers, t.event_type, t.metadata, t.event_id, t.payload_digest))::int AS byte_count,
           array_agg(o.id) AS ids, array_agg(coalesce(t.delayed_id, o.id)) AS published_ids,
           array_agg(t.byte_count) AS sizes, array_agg(t.payload) AS payloads,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.key)) > 0 THEN array_agg(t.key) END AS keys,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.created_at)) > 0 THEN array_agg(t.created_at) END AS timestamps,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.event_type)) > 0 THEN array_agg(t.event_type) END AS event_types,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.metadata)) > 0 THEN array_agg(t.metadata) END AS metadata,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.headers)) > 0 THEN array_agg(t.headers) END AS headers,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.schema_version)) > 0 THEN array_agg(t.schema_version) END AS schema_versions,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.aggregate_version)) > 0 THEN array_agg(t.aggregate_version) END AS aggregate_versions,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.event_id)) > 0 THEN array_agg(t.event_id) END AS event_ids,
           CASE WHEN num_nonnulls(VARIADIC array_agg(t.payload_digest)) > 0 THEN array_agg(t.payload_digest) END AS payload_digests
      FROM ordered o
     CROSS JOIN LATERAL (SELECT s.* FROM outbox_records s WHERE s.ctid = o.row_id OFFSET 0) t  -- OFFSET prevents a hash join
     GROUP BY o.log_id, o.partition, o.batch
     ORDER BY o.log_id, o.partition, o.batch
  LOOP
    _duplicates := _duplicates - _batch.record_count;
    IF _batch.is_first THEN
      IF _moved.log_id IS NOT NULL THEN
        RETURN NEXT _moved;
      END IF;
      _moved := relay_result_of(_log_id => _batch.log_id, _partition => _batch.partition, _topic => _batch.topic);
      IF cardinality(_holds) > 0 THEN
        _moved.is_held := EXISTS (SELECT FROM unnest(_holds) h WHERE h.log_id = _batch.log_id AND h.partition = _batch.partition);
      END IF;
      IF _holds IS NOT NULL AND NOT _moved.is_held THEN
        _locked_at := coalesce(_locked_at, clock_timestamp());
        _moved.is_held := NOT try_lock_partition(_batch.log_id, _batch.partition, _locked_at, _max_wait_ms);
      END IF;
    END IF;
    IF NOT _moved.is_held THEN
      _result := append(
        _batch.log_id, NULL, _batch.partition, _batch.record_count, _batch.byte_count, _payloads => _batch.payloads,
        _keys => _batch.keys, _timestamps => _batch.timestamps, _event_types => _batch.event_types,
        _schema_versions => _batch.schema_versions, _aggregate_versions => _batch.aggregate_versions,
        _metadata => _batch.metadata, _event_ids => _batch.event_ids, _payload_digests => _batch.payload_digests,
        _headers => _batch.headers);
      IF _result.status = 'appended' THEN
        _moved.end_offset := _result.last_offset + 1;
        _moved.record_count := _moved.record_count + _result.appended_count;
        PERFORM store_record_ids(_batch.log_id, _batch.partition, _result.base_offset, _batch.published_ids);
      ELSIF _result.status = 'stale_topic' THEN  -- the log no longer belongs to a topic
        _moved.dropped_count := _moved.dropped_count + _batch.record_count;
      ELSE
        _moved.rejection := describe_rejection(_result);
        _moved.is_held := true;
      END IF;
    END IF;
    IF _moved.is_held THEN
      -- Put the records back, without their idempotency keys, which are now recorded as used.
      INSERT INTO outbox_records (xid, log_id, partition, is_held, topic, staged_at, id, byte_count, created_at, key,
                                  payload, event_type, metadata, headers, schema_version, aggregate_version, event_id,
                                  payload_digest, delayed_id) OVERRIDING SYSTEM VALUE
      SELECT pg_current_xact_id(), _batch.log_id, _batch.partition, true, _batch.topic, _batch.staged_at, r.*
        FROM unnest(_batch.ids, _batch.sizes, _batch.timestamps, _batch.keys, _batch.payloads, _batch.event_types,
                    _batch.metadata, _batch.headers, _batch.schema_versions, _batch.aggregate_versions, _batch.event_ids,
                    _batch.payload_digests, nullif(_batch.published_ids, _batch.ids)) r;
      _moved.first_held_id := least(_moved.first_held_id, _batch.ids[1]);
    END IF;
  END LOOP;
  IF _moved.log_id IS NOT NULL THEN
    RETURN NEXT _moved;
  END IF;
  IF _duplicates > 0 THEN
    RETURN NEXT relay_result_of(_duplicate_count => _duplicates);
  END IF;
END
$$;

-- flush_outbox: locks a partition for a direct append from SQL, and first appends its visible outbox records.
--
-- Arguments: _log_id, _partition; _before_id  only records with a smaller ID are appended.
-- Errors:    as check_snapshot() and append_locked_outbox_records().
-- Tables:    staged_changes (read), and as check_snapshot(), unrelayed_records() and append_locked_outbox_records().
--
-- A direct append would otherwise overtake records that were published before it, in this transaction or a committed one.
-- A change of a table that is still staged has a place before the transaction's later records, so those stay in the outbox.
CREATE OR REPLACE FUNCTION pgcursus_internal.flush_outbox(
  _log_id bigint, _partition int, _before_id bigint DEFAULT 9223372036854775807)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _ids bigint[];
BEGIN
  IF current_setting('transaction_isolation') = 'read committed' THEN
    PERFORM lock_partition(_log_id, _partition);
  ELSE
    PERFORM check_snapshot(_log_id, _partition);
  END IF;
  IF NOT may_have_unrelayed_records(_log_id, _partition) THEN
    RETURN;
  END IF;
  _ids := ARRAY(SELECT o.id
                  FROM unrelayed_records(_log_id, _partition) o
                 WHERE o.id < _before_id
                   AND CASE WHEN o.xid = pg_current_xact_id_if_assigned()
                            THEN o.id < (SELECT coalesce(min(least(s.tombstone_id, s.record_id)), _before_id)
                                           FROM staged_changes s
                                          WHERE s.xid = pg_current_xact_id_if_assigned()
                                            AND s.topic = (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id))
                            ELSE true END);
  IF _ids <> '{}' THEN
    PERFORM append_locked_outbox_records(_log_id, _ids);
  END IF;
END
$$;

-- append_locked_outbox_records: appends outbox records in an application's transaction, unless the relay is quicker.
--
-- Arguments: _log_id, _ids  the records. The caller has locked their partitions.
-- Returns:   the number of records appended, which excludes those with a duplicate idempotency key.
-- Errors:    as fail_append(); serialization_failure above READ COMMITTED if the relay has reached a record
--            since the snapshot.
-- Tables:    outbox_records (locked), and as claim_published_keys() and append_outbox_records().
--
-- A broker keeps the relay's advisory lock for its whole session, so row locks exclude it instead. If it reaches a
-- record first, it finds the partition locked and replaces the row with a held one, which the waiting statement cannot
-- see. Skipping that record would let later ones overtake it, so the loop repeats until every lock was granted.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_locked_outbox_records(_log_id bigint, _ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _count  bigint := 0::bigint;
  _rows   tid[];
  _result relay_result;
BEGIN
  LOOP
    _rows := outbox_rows(_log_id, _ids);
    EXIT WHEN cardinality(_rows) = (
      SELECT count(*) FROM (SELECT FROM outbox_records o WHERE o.ctid = ANY (_rows) ORDER BY o.id FOR UPDATE) locked);
  END LOOP;
  PERFORM claim_published_keys(_rows);
  FOR _result IN SELECT * FROM append_outbox_records(_rows) LOOP
    IF _result.is_held THEN
      PERFORM fail_append(_result.log_id, _result.partition, _result.rejection);
    ELSIF _result.dropped_count > 0 THEN
      RAISE WARNING 'dropped % published records: topic "%" was truncated or deleted', _result.dropped_count, _result.topic;
    END IF;
    _count := _count + _result.record_count;
  END LOOP;
  RETURN _count;
END
$$;

-- relay_result_of: builds a relay_result from named fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_result_of(
  _log_id bigint DEFAULT NULL, _partition int DEFAULT NULL, _end_offset bigint DEFAULT NULL, _record_count int DEFAULT 0,
  _is_held boolean DEFAULT false, _more boolean DEFAULT NULL, _topic text DEFAULT NULL, _dropped_count int DEFAULT 0,
  _duplicate_count int DEFAULT 0, _rejection text DEFAULT NULL)
RETURNS pgcursus_internal.relay_result
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_log_id, _partition, _end_offset, _record_count, _is_held, _more, _topic,
             _dropped_count, _duplicate_count, _rejection, NULL)::pgcursus_internal.relay_result
$$;

-- sql_batch_bytes: the size at which records from SQL begin a new batch. A broker's batches have the same.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_batch_bytes()
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT 262144
$$;

-- store_record_ids: stores the IDs of records from SQL that have just been appended.
--
-- Arguments: _ids  as publish() returned them, for the offsets from _base_offset on.
-- Tables:    record_ids, job_outcomes (written).
--
-- Jobs that were cancelled before they reached the log get their offsets here. cancel_queue_job() ensures that the
-- cancellation is visible by now.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_record_ids(_log_id bigint, _partition int, _base_offset bigint, _ids bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _first   int := 1;
  _run_max bigint;
  _min     bigint;
  _max     bigint;
  _index   int;
BEGIN
  FOR _last IN 1 .. cardinality(_ids) LOOP
    _run_max := greatest(_run_max, _ids[_last]);
    CONTINUE WHEN _ids[_last] >> 8 = _ids[_last + 1] >> 8;
    INSERT INTO record_ids VALUES (_log_id, _base_offset + _first - 1, _run_max, _partition, _ids[_first:_last]);
    _min := least(_min, _run_max & ~255);
    _max := greatest(_max, _run_max);
    _first := _last + 1;
    _run_max := NULL;
  END LOOP;
  -- Such jobs are rare, so one probe usually saves a lookup for each ID.
  PERFORM FROM job_outcomes o WHERE o.log_id = _log_id AND o.job_id BETWEEN _min AND _max LIMIT 1;
  IF FOUND THEN
    FOR _index IN
      SELECT i.ordinality::int
        FROM unnest(_ids) WITH ORDINALITY AS i (id)
       WHERE EXISTS (SELECT FROM job_outcomes o WHERE o.log_id = _log_id AND o.job_id = i.id OFFSET 0)
    LOOP
      UPDATE job_outcomes o SET record_offset = _base_offset + _index - 1 WHERE o.log_id = _log_id AND o.job_id = _ids[_index];
    END LOOP;
  END IF;
END
$$;

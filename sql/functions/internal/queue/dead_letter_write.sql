-- Writing dead letters: copying failed records to a dead-letter topic.
--
-- Problem
--   A record that keeps failing must leave its queue without being lost, in the transaction that settles it. Appending
--   it to the dead-letter topic directly would lock that topic's only partition until a worker's transaction ends, and
--   so block the other workers.
--
-- Design
--   dead_letter_records() marks the jobs as dead in job_outcomes, and calls copy_dead_letters(), which adds the headers
--   and a signature (queue/dead_letter_read.sql). The copies go through the outbox. Only a broker that is about to
--   commit appends them directly, if the partition is free. dead_letter_topic() creates the topic on first use, with
--   the access rules of the source, or marks the topic of that name as a dead-letter topic if it exists and is unused.
--
--   nack_record() serves consumers outside a queue. It counts their failures in nack_retries, and copies a record that
--   has failed too often. Such a copy has no signature, and cannot be redriven.
--
-- Invariants
--   * A job's outcome and its dead letter are written in one transaction (dead_letter_records()). The outcome's
--     letter_from is at or before the offset that the dead letter will get.
--   * copy_dead_letters() never waits for the dead-letter partition.
--   * If the topic cannot be created, can_dead_letter() returns false instead of raising an error, and the caller keeps
--     the jobs in the queue.
--   * A dead-letter topic has no dead-letter topic of its own: dead_letter_topic() returns NULL for it.

-- dead_letter_records: copies a queue's records to the topic NAME.dlq, with headers that describe their failure.
--
-- Arguments: _row  their row of queue_deliveries, which the caller updates; _offsets  some of its offsets; _error.
-- Errors:    as dead_letter_topic().
-- Tables:    group_definitions, partition_states (read), job_copies, job_outcomes (written), and as
--            copy_dead_letters().
--
-- The six headers __dlq.errors.* have the names of KIP-1191. With the job's ID, they follow the record's own headers
-- and precede dead_letter_signature(). redrive_records() removes all eight.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_records(
  _row pgcursus_internal.queue_deliveries, _offsets int8multirange, _error text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _letter_from CONSTANT bigint := coalesce(partition_end(dead_letter_topic(_row.log_id, '.dlq'), 0), 0);
BEGIN
  INSERT INTO job_outcomes AS o
  SELECT _row.log_id, j.id, _row.group_id, _row.partition, n, 'dead', _row.delivery_count, _error, _letter_from
    FROM unnest(_offsets) AS u (r)
   CROSS JOIN generate_series(lower(u.r), upper(u.r) - 1) n
   CROSS JOIN LATERAL (
      SELECT coalesce((SELECT c.job_id
                         FROM job_copies c
                        WHERE _row.has_copy AND c.log_id = _row.log_id AND c.partition = _row.partition
                          AND c.group_id = _row.group_id AND c.record_offset = n), a.id) AS id
        FROM job_id_at(_row.log_id, _row.partition, n) a
      OFFSET 0) j
   WHERE j.id IS NOT NULL
     AND (_row.has_copy  -- a deleted record gets no dead letter
          OR n >= (SELECT p.earliest_offset FROM partition_states p WHERE p.log_id = _row.log_id AND p.partition = _row.partition))
      ON CONFLICT (log_id, job_id, group_id) DO UPDATE
     SET (outcome, attempts, error) = ('dead', excluded.attempts, excluded.error),
         letter_from = CASE o.outcome WHEN 'dead' THEN least(o.letter_from, excluded.letter_from) ELSE excluded.letter_from END
   WHERE o.outcome <> 'cancelled';  -- erased while it ran
  PERFORM copy_dead_letters(
    _row.log_id, _row.partition, _offsets, '.dlq',
    header_block(jsonb_build_object(
      '__dlq.errors.topic', topic_of_log(_row.log_id),
      '__dlq.errors.partition', _row.partition,
      '__dlq.errors.group', (SELECT g.name FROM group_definitions g WHERE g.group_id = _row.group_id),
      '__dlq.errors.delivery.count', _row.delivery_count,
      '__dlq.errors.message', _error)),
    true, CASE WHEN _row.has_copy THEN _row.group_id END);
  IF _row.has_copy THEN
    PERFORM forget_job_copies(_row, _offsets);
  END IF;
END
$$;

-- can_dead_letter: creates a queue's dead-letter topic if necessary, and returns false with a warning if it cannot.
--
-- Tables:    topic_definitions (read), and as dead_letter_topic().
--
-- An error would stall the queue. The caller keeps the failed records instead, until the topic can be created.
CREATE OR REPLACE FUNCTION pgcursus_internal.can_dead_letter(_log_id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _detail text;
BEGIN
  IF EXISTS (SELECT FROM dead_letter_topic_of(topic_of_log(_log_id))) THEN
    RETURN true;
  END IF;
  BEGIN
    PERFORM dead_letter_topic(_log_id, '.dlq');
    RETURN true;
  EXCEPTION WHEN SQLSTATE 'PC001' THEN
    GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
    RAISE WARNING 'could not create dead-letter topic "%": %', dead_letter_topic_name(_log_id, '.dlq'),
                  coalesce(_detail::json ->> 'reason', SQLERRM)
      USING HINT = 'Failed records stay in the queue, undelivered, until the topic exists.';
    RETURN false;
  END;
END
$$;

-- nack_record: counts a processing failure of a record, and dead-letters it after _max_count retries.
--
-- Arguments: _suffix, _headers  as in copy_dead_letters();
--            _may_write   whether the broker has authorized the client to write to the dead-letter topic;
--            _principal   the client's user; empty if it is anonymous. Each has its own count, so that a reader cannot use
--              up the retries of others.
-- Returns:   is_routed    whether the record has been dead-lettered, now or earlier;
--            retry_count  the number of failures so far; 0 once routed;
--            needs_topic  the dead-letter topic, if the record is due but _may_write is false. Nothing has changed.
-- Errors:    PC001 offset_out_of_range {offset} if the record does not exist; topic_rejected {topic, reason} if it is only
--            in remote storage, or is due but is itself a dead letter; as check_queue_topics() and copy_dead_letters().
-- Tables:    nack_retries (written), partition_states, topic_definitions (read), and as copy_dead_letters().
--
-- The counts reset after five minutes without a failure. A routed record is remembered for as long as it exists, so
-- it is copied only once.
CREATE OR REPLACE FUNCTION pgcursus_internal.nack_record(
  _log_id bigint, _partition int, _offset bigint, _max_count int, _suffix text, _headers bytea, _may_write boolean,
  _principal text DEFAULT '', OUT is_routed boolean, OUT retry_count int, OUT needs_topic text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _now    CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _topic  CONSTANT pg_catalog.text := (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id);
  _target CONSTANT pg_catalog.text := dead_letter_topic_name(_log_id, _suffix);
BEGIN
  PERFORM check_queue_topics(ARRAY[_topic]);
  PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', format(
            'cannot retry or dead-letter offset %s of topic "%s": it is only in remote storage', _offset, _topic)))
     FROM partition_states p
    WHERE p.log_id = _log_id AND p.partition = _partition AND _offset >= p.log_start_offset AND _offset < p.earliest_offset;
  PERFORM
     FROM partition_states p
    WHERE p.log_id = _log_id AND p.partition = _partition
      AND _offset >= p.earliest_offset AND _offset < partition_end(_log_id, _partition);
  IF NOT FOUND OR _topic IS NULL OR isempty((visible_offsets(_log_id, _partition, _offset, _offset + 1, 1, 1)).offsets) THEN
    PERFORM raise_error('offset_out_of_range', jsonb_build_object('offset', _offset));
  END IF;

  INSERT INTO nack_retries AS n (log_id, partition, record_offset, expires_at)
  VALUES (_log_id, _partition, _offset, _now + interval '5 minutes')
      ON CONFLICT (log_id, partition, record_offset)
      DO UPDATE SET counts = CASE WHEN n.expires_at < _now THEN '{}' ELSE n.counts END,
                    expires_at = CASE WHEN n.expires_at < _now OR n.is_routed THEN excluded.expires_at ELSE n.expires_at END
  RETURNING n.is_routed, coalesce((n.counts ->> _principal)::int, 0) + 1 INTO is_routed, retry_count;
  PERFORM expire_nack_retries();
  IF is_routed THEN
    retry_count := 0;
    RETURN;
  ELSIF retry_count > _max_count THEN
    IF _target IS NULL THEN
      PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', format(
        'cannot dead-letter offset %s: "%s" is a dead-letter topic', _offset, _topic)));
    ELSIF NOT _may_write THEN
      needs_topic := _target;
      RETURN;
    END IF;
    IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = _target) THEN
      PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));  -- as save_topic(), for the limits
    END IF;
    PERFORM FROM topic_definitions t WHERE t.log_id = _log_id FOR SHARE;  -- see lock_for_erasure()
    PERFORM set_config('pgcursus.ends_soon', 'on', true);
    PERFORM copy_dead_letters(_log_id, _partition, int8multirange(int8range(_offset, _offset + 1)), _suffix, _headers);
    is_routed := true;
    retry_count := 0;
  END IF;
  UPDATE nack_retries n
     SET counts = n.counts || jsonb_build_object(_principal, retry_count), is_routed = nack_record.is_routed,
         expires_at = _now + interval '5 minutes'
   WHERE n.log_id = _log_id AND n.partition = _partition AND n.record_offset = _offset;
END
$$;

-- dead_letter_topic_name: returns the name that a topic's dead-letter topic has, or will have.
--
-- Arguments: _log_id  of the source topic; _suffix  as in dead_letter_topic_of().
-- Returns:   the source's name plus _suffix. A hash is added if that is too long, or is the name of a topic that cannot
--            take dead letters. NULL if the source no longer exists or is itself a dead-letter topic.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_topic_name(_log_id bigint, _suffix text)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _source CONSTANT text := (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id AND t.dead_letters_of IS NULL);
  _plain  CONSTANT text := _source || _suffix;
BEGIN
  RETURN coalesce(
    (SELECT t.name FROM dead_letter_topic_of(_source, _suffix) t),
    CASE WHEN length(_plain) <= 249
              AND NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = _plain AND NOT can_take_dead_letters(t, _source))
         THEN _plain
         ELSE hashed_topic_name(_source, _suffix) END);
END
$$;

-- dead_letter_topic (private): returns the log ID of a topic's dead-letter topic, creating it if necessary.
--
-- Returns:   NULL if the source topic no longer exists or is itself a dead-letter topic.
-- Errors:    as adopt_dead_letter_topic(), check_topic_limits(), charge_principal() and inherit_acl_entries().
-- Tables:    topic_definitions (locked), broker_limits (read), and as insert_topic().
--
-- The topic has one partition. That of queues sets no retention, because a limit of its own would apply to their dead jobs; see
-- retention/dead_letters.sql. It starts with the source's access rules, and its readers must also be able to read the source; see
-- dead_letter_source().
--
-- It does not take save_topic()'s global lock, because a worker's transaction may be long. The limits therefore do
-- not count topics that open transactions are creating.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_topic(_log_id bigint, _suffix text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _topic topic_definitions;
  _name  text;
  _found bigint;
BEGIN
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _log_id;
  SELECT t.log_id INTO _found FROM dead_letter_topic_of(_topic.name, _suffix) t WHERE _topic.dead_letters_of IS NULL;
  IF FOUND THEN
    RETURN _found;
  END IF;
  -- The choice between the two names depends on this topic. Without the lock, two transactions could choose differently.
  PERFORM FROM topic_definitions t WHERE t.name = _topic.name || _suffix AND _topic.dead_letters_of IS NULL FOR NO KEY UPDATE;
  _name := dead_letter_topic_name(_log_id, _suffix);
  IF _name IS NULL THEN
    RETURN NULL;
  END IF;
  IF EXISTS (SELECT FROM topic_definitions t WHERE t.name = _name) THEN
    RETURN adopt_dead_letter_topic(_topic, _name, _suffix);
  END IF;
  PERFORM check_topic_limits(_name, true, 1, 1, l.max_topics, 1, l.max_partitions) FROM broker_limits l;
  _found := (insert_topic(jsonb_populate_record(_topic, jsonb_build_object(
    'name', _name, 'partition_count', 1, 'idempotent', false, 'event_sourcing', false, 'aggregate_replay', false,
    'is_packed', false, 'cleanup_policy', 'delete', 'partitioner', 'murmur2', 'dead_letters_of', _topic.name,
    'configs', CASE _suffix WHEN '.dlq' THEN jsonb '{}' ELSE jsonb '{"retention.ms": "604800000"}' END)))).log_id;
  IF _found IS NULL THEN  -- created concurrently
    RETURN dead_letter_topic(_log_id, _suffix);
  END IF;
  PERFORM audit('create_topic', 'topic', _name, jsonb_build_object('dead_letters_of', _topic.name));
  PERFORM notify_brokers('control', 'topic ' || _name);
  PERFORM inherit_acl_entries(_topic, _name);
  RETURN _found;
END
$$;

-- adopt_dead_letter_topic (private): makes an existing topic the dead-letter topic of _source, and returns its log ID.
--
-- Errors:    PC001 topic_rejected {topic, reason} if it cannot take dead letters.
-- Tables:    topic_definitions (written).
--
-- The topic keeps its configs and its ACL entries, so an administrator can prepare it. It also gets the entries of the
-- source, and from now on, its readers must be able to read the source.
CREATE OR REPLACE FUNCTION pgcursus_internal.adopt_dead_letter_topic(
  _source pgcursus_internal.topic_definitions, _name text, _suffix text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _found bigint;
BEGIN
  UPDATE topic_definitions t
     SET dead_letters_of = _source.name, revision = t.revision + 1
   WHERE t.name = _name AND can_take_dead_letters(t, _source.name)
  RETURNING t.log_id INTO _found;
  IF FOUND THEN
    PERFORM audit('alter_topic', 'topic', _name, jsonb_build_object('dead_letters_of', _source.name));
    PERFORM notify_brokers('control', 'topic ' || _name);
    PERFORM inherit_acl_entries(_source, _name);
    -- The dead letters pass through the outbox, so that the brokers know the new rule before they can read one.
    PERFORM set_config('pgcursus.ends_soon', 'off', true);
    RETURN _found;
  END IF;
  PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _name, 'reason', format(
            'topic "%s" cannot take the dead letters of topic "%s": delete it', _name, _source.name)))
     FROM topic_definitions t
    WHERE t.name = _name AND t.dead_letters_of IS DISTINCT FROM _source.name
      AND t.name = dead_letter_topic_name(_source.log_id, _suffix);
  RETURN dead_letter_topic(_source.log_id, _suffix);  -- another transaction has adopted, changed or deleted the topic
END
$$;

-- can_take_dead_letters (private): tests whether a topic could become the dead-letter topic of _source.
--
-- Tables:    topic_definitions, partition_states, outbox_records (read), and as partition_end().
--
-- A topic that has had a record is in use for something else, and must keep its meaning. One that another client has created
-- could lose the dead letters by its retention. The other conditions hold because queues
-- read single dead letters from PostgreSQL, and each of them has to stay until retention removes it.
CREATE OR REPLACE FUNCTION pgcursus_internal.can_take_dead_letters(_topic pgcursus_internal.topic_definitions, _source text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN _topic.dead_letters_of IS NULL AND _topic.cleanup_policy NOT LIKE '%compact'
     AND NOT (_topic.is_packed OR _topic.is_tiered OR _topic.is_importing OR _topic.event_sourcing)
     AND (_topic.created_by IS NULL
          OR EXISTS (SELECT FROM topic_definitions s WHERE s.name = _source AND s.created_by = _topic.created_by))
     AND NOT EXISTS (SELECT FROM partition_states p WHERE p.log_id = _topic.log_id AND partition_end(p.log_id, p.partition) > 0)
     AND NOT EXISTS (SELECT FROM outbox_records o WHERE o.log_id = _topic.log_id);
END
$$;

-- inherit_acl_entries (private): copies the ACL entries that match only a topic to its new dead-letter topic, as literal entries.
-- Tables:    acl_entries (written), and as add_acl_entries().
CREATE OR REPLACE FUNCTION pgcursus_internal.inherit_acl_entries(_source pgcursus_internal.topic_definitions, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM add_acl_entries(array_agg('topic'::text), array_agg(_name), array_agg('literal'::text), array_agg(n.principal),
                          array_agg(n.host), array_agg(n.operation), array_agg(n.permission))
     FROM (SELECT e.* FROM matching_acl_entries('topic', _source.name) e
           EXCEPT
           SELECT e.* FROM matching_acl_entries('topic', _name) e) n;
  UPDATE acl_entries c SET is_legacy = true  -- a copy has the meaning of its original
    FROM matching_acl_entries('topic', _source.name) e
   WHERE e.is_legacy AND (c.resource_type, c.resource_name, c.pattern_type, c.principal, c.host, c.operation, c.permission)
                         = ('topic', _name, 'literal', e.principal, e.host, e.operation, e.permission);
END
$$;

-- copy_dead_letters (private): copies records that still exist to the dead-letter topic, in the caller's transaction.
--
-- Arguments: _suffix   as in dead_letter_topic();
--            _headers  additional headers, encoded by header_block();
--            _is_redrivable  also add the headers with each record's offset, ID and signature;
--            _redriven_to    a group ID: copy from its job_copies instead of the log.
-- Errors:    as dead_letter_topic() and check_log_not_removed().
-- Tables:    record_batches, partition_states, outbox_relay_idle (read), outbox_records (written), and as
--            dead_letter_topic() and append().
--
-- A copy keeps everything except the offset and the producer. Copies go through the outbox, so the caller never waits
-- for the dead-letter partition. A broker that commits immediately (pgcursus.ends_soon) appends them directly if the
-- partition is free, so that its client can read them at once.
CREATE OR REPLACE FUNCTION pgcursus_internal.copy_dead_letters(
  _log_id bigint, _partition int, _offsets int8multirange, _suffix text, _headers bytea,
  _is_redrivable boolean DEFAULT false, _redriven_to bigint DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _target bigint := dead_letter_topic(_log_id, _suffix);
  _is_now boolean := CASE WHEN current_setting('pgcursus.ends_soon', true) = 'on'
                               AND current_setting('transaction_isolation') = 'read committed'  -- see check_snapshot()
                          THEN pg_try_advisory_xact_lock(partition_lock_key(_target, 0)) ELSE false END;
  _name   text := (SELECT t.name FROM topic_definitions t WHERE t.log_id = _target);
  _letter record;
  _result append_result;
BEGIN
  IF _target IS NULL THEN
    RETURN;  -- the source topic was deleted, or the records are dead letters already
  END IF;
  IF _name IS NULL THEN  -- the dead-letter topic was truncated or deleted concurrently
    PERFORM copy_dead_letters(_log_id, _partition, _offsets, _suffix, _headers, _is_redrivable, _redriven_to);
    RETURN;
  END IF;
  PERFORM check_log_not_removed(_target, _name);
  FOR _letter IN
    SELECT r.*, j.id AS job_id
      FROM stored_records(_log_id, _partition, _offsets) r, job_id_at(_log_id, _partition, r.record_offset) j
     WHERE _redriven_to IS NULL
     UNION ALL
    SELECT r.record_offset, r.unix_ms, r.byte_count, r.key, r.payload, r.event_type, r.metadata, r.headers,
           r.schema_version, r.aggregate_version, r.event_id, r.payload_digest,
           r.job_id
      FROM job_copies r
     WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _redriven_to
       AND r.record_offset >= lower(_offsets) AND r.record_offset < upper(_offsets) AND _offsets @> r.record_offset
     ORDER BY 1
  LOOP
    _letter.headers := join_headers(decodable_headers(_letter.headers, int_at(_headers, 1) + 3), _headers);
    IF _is_redrivable THEN
      _letter.headers := join_headers(_letter.headers, header_block(jsonb_build_object(
        '__dlq.errors.offset', _letter.record_offset, '__dlq.job.id', _letter.job_id)));
      _letter.headers := join_headers(_letter.headers, dead_letter_signature(
        _letter.key, _letter.payload, _letter.event_type, _letter.metadata, _letter.headers, _letter.schema_version,
        _letter.aggregate_version, _letter.event_id, _letter.payload_digest));
    END IF;
    IF _is_now THEN
      _result := append(
        _target, NULL, 0, 1, NULL, _payloads => ARRAY[_letter.payload], _headers => ARRAY[_letter.headers],
        _keys => array_of(_letter.key), _timestamps => ARRAY[_letter.unix_ms],
        _event_types => array_of(_letter.event_type), _metadata => array_of(_letter.metadata),
        _schema_versions => array_of(_letter.schema_version), _aggregate_versions => array_of(_letter.aggregate_version),
        _event_ids => array_of(_letter.event_id), _payload_digests => array_of(_letter.payload_digest));
      _is_now := _result.status = 'appended';  -- after a rejection, use the outbox
    END IF;
    IF NOT _is_now THEN
      INSERT INTO outbox_records (
        xid, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, schema_version,
        aggregate_version, event_id, payload_digest, topic)
      VALUES (
        pg_current_xact_id(), _target, 0,
        record_size(_letter.key, _letter.payload, _letter.headers, _letter.event_type, _letter.metadata, _letter.event_id,
                    _letter.payload_digest),
        _letter.unix_ms, _letter.key, _letter.payload, _letter.event_type, _letter.metadata, _letter.headers,
        _letter.schema_version, _letter.aggregate_version, _letter.event_id, _letter.payload_digest, _name);
    END IF;
  END LOOP;
  IF NOT _is_now AND (SELECT r.last_value = 1 FROM outbox_relay_idle r) THEN
    PERFORM notify_relay();
  END IF;
END
$$;

-- expire_nack_retries (private): deletes a few expired rows of nack_retries.
--
-- Tables:    nack_retries (written), and as topic_of_log() and visible_offsets().
--
-- The row of a routed record that still exists is kept, and checked again after a day.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_nack_retries()
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
  _row nack_retries;
BEGIN
  FOR _row IN SELECT n.* FROM nack_retries n WHERE n.expires_at < _now ORDER BY n.expires_at LIMIT 100 FOR UPDATE SKIP LOCKED
  LOOP
    IF _row.is_routed AND topic_of_log(_row.log_id) IS NOT NULL
       AND NOT isempty((visible_offsets(_row.log_id, _row.partition, _row.record_offset, _row.record_offset + 1, 1, 1)).offsets) THEN
      UPDATE nack_retries n SET expires_at = _now + interval '1 day'
       WHERE n.log_id = _row.log_id AND n.partition = _row.partition AND n.record_offset = _row.record_offset;
    ELSE
      DELETE FROM nack_retries n
       WHERE n.log_id = _row.log_id AND n.partition = _row.partition AND n.record_offset = _row.record_offset;
    END IF;
  END LOOP;
END
$$;

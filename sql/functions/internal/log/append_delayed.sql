-- Storing and counting records that are not due yet.
--
-- Problem
--   A delayed record must get its offset when it is due, so it waits in delayed_records. The number of such records per
--   topic is limited, but counting them is slow, and a counter row would serialize the publishers. The relay must also
--   find the next due record without passing the dead rows of delivered ones.
--
-- Design
--   append() passes a batch with future delivery times to delay_records(), which stores those records and appends the
--   others. Each writer calls count_delayed_records(), which inserts the change and the earliest due time into
--   delayed_count_changes, and wakes an idle relay with notify_relay().
--
--   The relay adds those changes to delayed_counts, and keeps a floor of the due times in delivery_progress.
--   exceeded_delay_limit() and earliest_due_time() combine the relay's values with the changes that it has not read
--   yet. remove_delayed_records() deletes the records of a removed log. See docs/internals/schema.md#bounded-searches.
--
-- Invariants
--   * A transaction that adds a delayed record calls count_delayed_records() with the due time. Otherwise the record
--     can lie below the floor, where no search finds it.
--   * The sequence numbers of a batch with delayed records are in producer_states, and its records enter the log
--     without a producer (delay_records()).
--   * delivery_position() discards the floor after a restart of the server.
--   * exceeded_delay_limit() takes no lock, so concurrent transactions can exceed the limit together.

-- delay_records: the rest of append() for a batch with records that are not due: stores those, and appends the others.
--
-- Arguments: _deliver_times  per record, the due time in Unix milliseconds, or NULL to append it now;
--            _producer_id    NULL unless the batch is idempotent; _first_sequence, _last_sequence  as they are stored;
--            the rest as append(), which has locked the partition and made all its checks.
-- Returns:   as append(), with last_offset -1. base_offset and appended_count describe the appended records.
-- Errors:    as append().
-- Tables:    delayed_records, producer_states, partition_states (written), and as count_delayed_records() and append().
--
-- A row of an idempotent producer has one offset per sequence number, which such a batch cannot satisfy. Its sequence
-- numbers therefore go to producer_states, and its records enter the log without a producer.
CREATE OR REPLACE FUNCTION pgcursus_internal.delay_records(
  _log_id bigint, _revision bigint, _partition int, _deliver_times bigint[], _producer_id text, _producer_epoch bigint,
  _first_sequence bigint, _last_sequence bigint, _payloads bytea[], _keys bytea[], _timestamps bigint[],
  _event_types text[], _schema_versions bigint[], _aggregate_versions bigint[], _metadata text[], _event_ids text[],
  _payload_digests text[], _headers bytea[])
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _topic  CONSTANT text := (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id);
  _is_due CONSTANT boolean[] := ARRAY(SELECT d IS NULL FROM unnest(_deliver_times) d);
  _count  int;
  _result append_result := not_appended('appended');
BEGIN
  IF to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    PERFORM fail_disk_full();
  END IF;
  _result.appended_at := clock_timestamp();
  INSERT INTO delayed_records (
    deliver_at, log_id, partition, topic, byte_count, created_at, key, payload, event_type, metadata, headers,
    schema_version, aggregate_version, event_id, payload_digest)
  SELECT to_timestamp(r.deliver_time / 1000) + r.deliver_time % 1000 * interval '1 millisecond', _log_id, _partition, _topic,
         record_size(r.key, r.payload, r.headers, r.event_type, r.metadata, r.event_id, r.payload_digest),
         r.created_at, r.key, r.payload, r.event_type, r.metadata, r.headers, r.schema_version, r.aggregate_version,
         r.event_id, r.payload_digest
    FROM unnest(_deliver_times, _timestamps, _keys, _payloads, _event_types, _metadata, _headers, _schema_versions,
                _aggregate_versions, _event_ids, _payload_digests) WITH ORDINALITY
         AS r (deliver_time, created_at, key, payload, event_type, metadata, headers, schema_version, aggregate_version,
               event_id, payload_digest, ordinal)
   WHERE r.deliver_time IS NOT NULL
   ORDER BY r.ordinal;
  GET DIAGNOSTICS _count = ROW_COUNT;
  PERFORM count_delayed_records(_log_id, _count, to_timestamp(min(d) / 1000)) FROM unnest(_deliver_times) d;
  IF _producer_id IS NOT NULL THEN
    INSERT INTO producer_states AS s (
      log_id, partition, producer_id, producer_epoch, last_sequence, last_offset, first_delayed_sequence)
    VALUES (_log_id, _partition, _producer_id, _producer_epoch, _last_sequence, -1, _first_sequence)
        ON CONFLICT (log_id, partition, producer_id) DO UPDATE
       SET (producer_epoch, last_sequence, last_offset, kept_at, first_delayed_sequence) =
           (_producer_epoch, _last_sequence, -1, now(), least(s.first_delayed_sequence, _first_sequence));
    UPDATE partition_states p
       SET has_delayed_epoch = true
     WHERE p.ctid = (SELECT f.ctid
                       FROM partition_states f
                      WHERE f.log_id = _log_id AND f.partition = _partition AND _producer_epoch > 0 AND NOT f.has_delayed_epoch
                        FOR NO KEY UPDATE SKIP LOCKED);  -- an append must not wait for housekeeping; the next batch tries again
  END IF;
  IF _count < cardinality(_payloads) THEN
    _result := append(
      _log_id, _revision, _partition, cardinality(_payloads) - _count, NULL, _strict => true,
      _payloads => keep_elements(_payloads, _is_due), _keys => keep_elements(_keys, _is_due),
      _timestamps => keep_elements(_timestamps, _is_due),
      _event_types => keep_elements(_event_types, _is_due), _schema_versions => keep_elements(_schema_versions, _is_due),
      _aggregate_versions => keep_elements(_aggregate_versions, _is_due), _metadata => keep_elements(_metadata, _is_due),
      _event_ids => keep_elements(_event_ids, _is_due), _payload_digests => keep_elements(_payload_digests, _is_due),
      _headers => keep_elements(_headers, _is_due));
    IF _result.status <> 'appended' THEN
      PERFORM fail_append(_log_id, _partition, describe_rejection(_result));
    END IF;
  END IF;
  _result.last_offset := -1;
  RETURN _result;
END
$$;

-- count_delayed_records: notes that the current transaction has added or removed delayed records.
--
-- Arguments: _log_id; _change  the number of records, negative if they were removed;
--            _due_at  the earliest due time of the added ones. A changed schedule passes its own, and a _change of 0.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    delayed_count_changes (written), outbox_relay_idle (read).
--
-- The relay learns the due time only from this note, and may never find a record without one. The call wakes it if it is
-- idle.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_delayed_records(_log_id bigint, _change int, _due_at timestamptz DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _own CONSTANT jsonb := coalesce(nullif(current_setting('pgcursus.delayed_counts', true), ''), '{}')::jsonb;
BEGIN
  INSERT INTO delayed_count_changes (log_id, change, due_at) VALUES (_log_id, _change, _due_at);
  -- For exceeded_delay_limit(): the transaction's own changes, by log.
  PERFORM set_config(
    'pgcursus.delayed_counts',
    (_own || jsonb_build_object(_log_id, coalesce((_own ->> _log_id::text)::bigint, 0) + _change))::text, true);
  IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
END
$$;

-- exceeded_delay_limit: tests whether a log has room for more delayed records.
--
-- Arguments: _log_id; _count  the number of new records.
-- Returns:   NULL if they fit, otherwise the value of max_delayed_records_per_topic.
-- Errors:    none.
-- Tables:    broker_limits, delayed_counts, delayed_count_changes (read).
--
-- It takes no lock, and its cost does not depend on the number of records. Concurrent transactions can therefore exceed
-- the limit together. Changes that the relay has not added up yet are read only near the limit, and only the latest.
CREATE OR REPLACE FUNCTION pgcursus_internal.exceeded_delay_limit(_log_id bigint, _count int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _window    CONSTANT int := 1000;
  _uncounted bigint := (nullif(current_setting('pgcursus.delayed_counts', true), '')::jsonb ->> _log_id::text)::bigint;
  _limit     bigint;
  _room      bigint;
  _latest    bigint;
BEGIN
  SELECT l.max_delayed_records_per_topic,
         l.max_delayed_records_per_topic - _count - coalesce((
           SELECT c.record_count FROM delayed_counts c WHERE c.log_id = _log_id ORDER BY c.version DESC LIMIT 1), 0)
    INTO _limit, _room
    FROM broker_limits l
   WHERE l.is_only;
  IF _limit = 0 THEN
    RETURN NULL;
  ELSIF _room - greatest(_uncounted, 0) < _window THEN  -- any role can set the variable, so it never makes room
    _latest := pg_sequence_last_value('delayed_count_changes_id_seq');
    -- One statement, because the relay moves the changes from one table to the other.
    SELECT _limit - _count - coalesce((
             SELECT c.record_count FROM delayed_counts c WHERE c.log_id = _log_id ORDER BY c.version DESC LIMIT 1), 0),
           greatest(_uncounted, coalesce(sum(d.change), 0))
      INTO _room, _uncounted
      FROM delayed_count_changes d
     WHERE d.id > _latest - _window AND d.log_id = _log_id;
  END IF;
  RETURN CASE WHEN coalesce(_uncounted, 0) > _room THEN _limit END;
END
$$;

-- notify_relay: notifies the outbox relay when the calling transaction commits, once per transaction.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    outbox_relay_is_stand_in (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_relay()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF coalesce(current_setting('pgcursus.relay_notified', true), '') = '' THEN
    -- The second test matters only after a restart, until the relay runs again; see set_relay_idle().
    IF pg_sequence_last_value('outbox_relay_is_stand_in') = 1 AND current_setting('max_prepared_transactions') = '0' THEN
      PERFORM pg_notify(stand_in_channel(), '');
    ELSE
      PERFORM notify_brokers('control', 'staged');
    END IF;
    PERFORM set_config('pgcursus.relay_notified', 'yes', true);
  END IF;
END
$$;

-- earliest_due_time: a lower bound for the due times of the delayed records that the calling statement can see.
--
-- Returns:   the relay's floor, the start of a backlog, or an earlier time that the relay has not learned yet; -infinity if
--            it is far behind, and in a SERIALIZABLE transaction.
-- Tables:    as delivery_position() and uncounted_delayed_changes().
--
-- A search that starts there passes none of the delivered records that an old snapshot keeps. Call it in the statement
-- that searches, so that both have one snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.earliest_due_time()
RETURNS timestamptz
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_changes CONSTANT int := 1000;
  _from        pgcursus_internal.delivery_progress;
BEGIN
  -- A predicate lock on the newest changes would conflict with every transaction that delays or cancels a record.
  IF current_setting('transaction_isolation') = 'serializable' THEN
    RETURN '-infinity'::timestamptz;
  END IF;
  _from := delivery_position();
  IF cardinality(_from.backlogs) > 0 THEN
    _from.floor_at := least(_from.floor_at, (SELECT min(b.due_at) FROM unnest(_from.backlogs) b));
  END IF;
  RETURN (SELECT CASE WHEN count(*) < _max_changes THEN least(_from.floor_at, min(c.due_at)) ELSE '-infinity' END
            FROM uncounted_delayed_changes(_from.horizon, _max_changes) c);
END
$$;

-- delivery_position: the position from which deliver_due_records() continues.
--
-- Returns:   the last row of delivery_progress. There is no floor before the first step, and after a restart: the records
--            may have been restored from another server.
-- Tables:    delivery_progress (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_position()
RETURNS pgcursus_internal.delivery_progress
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _from pgcursus_internal.delivery_progress;
BEGIN
  SELECT p.* INTO _from FROM pgcursus_internal.delivery_progress p ORDER BY p.version DESC LIMIT 1;
  IF pgcursus_internal.first_unseen_xid(_from.horizon) = '0' THEN
    RETURN ROW(coalesce(_from.version, 0), ROW(pg_postmaster_start_time(), '0', '{}'), '-infinity', 0, '{}')::pgcursus_internal.delivery_progress;
  END IF;
  RETURN _from;
END
$$;

-- uncounted_delayed_changes: the rows of delayed_count_changes, without passing those that the relay has deleted.
--
-- Arguments: _horizon  from delivery_position(); _limit  the number of rows, of the oldest transactions; NULL: all.
-- Tables:    delayed_count_changes (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.uncounted_delayed_changes(_horizon pgcursus_internal.commit_horizon, _limit int)
RETURNS SETOF pgcursus_internal.delayed_count_changes
LANGUAGE sql STABLE
AS $$
  (SELECT c.*
     FROM pgcursus_internal.delayed_count_changes c
    WHERE c.xid = ANY ((_horizon).open_xids) AND c.xid < pgcursus_internal.first_unseen_xid(_horizon)
    ORDER BY c.xid
    LIMIT _limit)
   UNION ALL
  (SELECT c.*
     FROM pgcursus_internal.delayed_count_changes c
    WHERE c.xid >= pgcursus_internal.first_unseen_xid(_horizon)
    ORDER BY c.xid
    LIMIT _limit)
   ORDER BY xid
   LIMIT _limit
$$;

-- remove_delayed_records: deletes the next chunk of the delayed records of a removed log.
--
-- Arguments: _log_id; _from  the due time in Unix seconds at which the previous chunk ended, initially 0.
-- Returns:   removed  the number of records deleted, 0 when finished; reached  where this chunk ended.
-- Errors:    none.
-- Tables:    delayed_records, delayed_counts (written).
--
-- A record that is locked stays until it is due, and the relay then drops it. For one that commits later, see
-- update_delayed_counts().
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_delayed_records(
  _log_id bigint, _from bigint, OUT removed bigint, OUT reached bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH deleted AS (
    DELETE FROM delayed_records d
     WHERE d.id = ANY (ARRAY(SELECT r.id
                               FROM delayed_records r
                              WHERE r.log_id = _log_id AND r.deliver_at >= to_timestamp(_from)
                                AND r.partition >= 0  -- selects the index
                              ORDER BY r.deliver_at
                              LIMIT 500
                                FOR UPDATE SKIP LOCKED))
    RETURNING d.deliver_at
  )
  SELECT count(*), coalesce(floor(extract(epoch FROM max(d.deliver_at))), 0)::bigint INTO removed, reached FROM deleted d;
  IF removed = 0 THEN
    DELETE FROM delayed_counts c WHERE c.log_id = _log_id;
  END IF;
END
$$;

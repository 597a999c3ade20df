-- Appending a batch of records to a partition.
--
-- Problem
--   Offsets must become visible in order, or a consumer would pass a record that commits late. A sequence does not
--   guarantee that order. A counter row does, but every append would leave a dead version of it, and appends would slow
--   down while an old snapshot exists.
--
-- Design
--   append() takes the partition's advisory lock (log/append_locks.sql), reads the log end offset from the last row
--   (partition_tail()), and inserts one row into newest_batches. Before the insert it checks the topic's revision, the
--   in-sync replicas, the producer's sequence numbers (log/append_sequences.sql) and the storage limit. It returns a
--   rejection as a status, so that the other appends of a broker's transaction still commit. Callers that cannot handle
--   a status use describe_rejection() and fail_append().
--
--   append_at() stores an imported row at a given offset. prepare_append() does the bookkeeping that all writers share.
--   See docs/internals/architecture.md#produce-path.
--
-- Invariants
--   * A writer reads the log end offset in a statement after the one that locks the partition, and holds the lock until
--     its commit. Offsets therefore become visible in order, and append() leaves no gaps.
--   * Every function that appends first calls prepare_append(), which maintains the high watermark, the end of the log
--     epoch and the retention schedule.
--   * Every appended row has max_timestamp, peak_timestamp and end_position. Lookups by timestamp and partition sizes
--     depend on them.
--   * Only a packed topic has packed rows. append() returns stale_topic for packed records in any other topic.
--   * A reason to reject a batch that depends on the topic or the server belongs in append_verdict(), which
--     append_many() asks too.

-- append: appends one batch of records to a partition.
--
-- Arguments: _log_id         the topic's log, as the caller has cached it;
--            _revision       the expected topic revision; NULL: any;
--            _partition, _record_count;
--            _byte_count     the sum of record_size(), or the length of _packed; NULL: compute it;
--            _idempotent     whether to deduplicate. All records must then have the same producer and epoch, and
--              sequences of at least 1;
--            _require_isr    reject the batch unless enough replicas are in sync (acks=all);
--            _min_insync     the broker's min_insync_replicas, used if the topic has none;
--            _strict         raise instead of returning an error status, for a client batch that spans several rows;
--            _is_kafka_batch use Kafka's sequence rules, see check_batch_sequence();
--            _follows_failure  an earlier batch of the producer may not have been stored, so this cannot be its first;
--            _max_timestamp  the maximum of _timestamps if none is NULL; NULL: compute it;
--            _packed         replaces _payloads, and only in a packed topic. The sequences must be consecutive if
--              _idempotent;
--            _deliver_times  per record, NULL or the time in Unix milliseconds before which it must not enter the log;
--            the rest        the values for the columns of record_batches with the same names.
-- Returns:   status, the first of these that applies:
--              partition_locked      this session does not wait for the lock (lock_partition());
--              stale_topic           the log or the revision is not current;
--              no_partition;
--              read_only             reason is the message of append_rejection();
--              too_few_replicas      current_value is durable_copies(), and expected_value the minimum;
--              standby_missing       a synchronous standby is unavailable (acks=all, check_standbys()): retry later;
--              stale_epoch           current_value is the stored producer epoch;
--              sequence_gap          current_value was received instead of expected_value;
--              wrong_first_sequence  likewise, for the first sequence of an epoch;
--              original_unknown      a duplicate whose original offset is no longer known;
--              duplicate             last_offset is the original offset of the last record, or -1 if it had none;
--              too_many_delayed      expected_value is max_delayed_records_per_topic;
--              storage_limit         current_value bytes are in use, and max_storage_bytes is expected_value;
--              appended              base_offset, last_offset, appended_count, appended_at, is_above_watermark, and
--                                    the session's log_epoch. last_offset is -1 if a record was delayed (delay_records()).
--                                    earliest_offset is the log start offset, or NULL if all records were delayed.
-- Errors:    PC002 if _strict, for any status but appended, duplicate and partition_locked: MESSAGE = status,
--            DETAIL = JSON {"current", "expected"}, or the reason of read_only;
--            invalid_parameter_value if _payloads does not have _record_count elements, or the log or partition is
--            NULL; as prepare_append().
-- Tables:    topic_definitions, partition_states, producer_states (read), newest_batches (read, written),
--            record_batches (read), and as prepare_append().
--
-- At READ COMMITTED each statement of a VOLATILE function takes a new snapshot, so statements after the partition lock
-- see the commit of its previous holder. The lock is held until the commit is visible, so offsets are dense and become
-- visible in order. No row is updated or locked, except by delay_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.append(
  _log_id bigint, _revision bigint, _partition int, _record_count int, _byte_count int,
  _idempotent boolean DEFAULT false, _require_isr boolean DEFAULT false, _min_insync int DEFAULT 1,
  _strict boolean DEFAULT false, _producer_id text DEFAULT NULL, _producer_epoch bigint DEFAULT NULL,
  _first_sequence bigint DEFAULT NULL, _last_sequence bigint DEFAULT NULL, _payloads bytea[] DEFAULT NULL,
  _keys bytea[] DEFAULT NULL, _timestamps bigint[] DEFAULT NULL, _sequences bigint[] DEFAULT NULL,
  _producer_ids text[] DEFAULT NULL, _producer_epochs bigint[] DEFAULT NULL, _event_types text[] DEFAULT NULL,
  _schema_versions bigint[] DEFAULT NULL, _aggregate_versions bigint[] DEFAULT NULL, _metadata text[] DEFAULT NULL,
  _event_ids text[] DEFAULT NULL, _payload_digests text[] DEFAULT NULL, _transaction_id bigint DEFAULT NULL,
  _headers bytea[] DEFAULT NULL, _is_kafka_batch boolean DEFAULT false, _max_timestamp bigint DEFAULT NULL,
  _deliver_times bigint[] DEFAULT NULL, _compression int DEFAULT NULL, _packed bytea DEFAULT NULL,
  _packed_timestamp bigint DEFAULT NULL, _timestamp_starts int[] DEFAULT NULL, _follows_failure boolean DEFAULT false)
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _status           pgcursus_internal.append_status := 'appended'::append_status;
  _base_offset      bigint;
  _last_offset      bigint;
  _appended_count   int;
  _appended_at      pg_catalog.timestamptz;
  _current_value    bigint;
  _expected_value   bigint;
  _verdict          pgcursus_internal.append_status;
  _minimum          int;
  _known_epoch      bigint;
  _known_sequence   bigint;
  _keep             boolean[];
  _peak_timestamp   bigint;
  _position         bigint;
  _last_at          pg_catalog.timestamptz;
  _earliest_offset  bigint;
  _log_start_offset bigint;
  _is_stamped       boolean;
  _may_be_fenced    boolean;
  _rejection        pg_catalog.text;
  _first_epoch      int;
  _delayed_count    int;
  _packed_skip      int;
  _is_above         boolean;
BEGIN
  _record_count := checked_record_count(_record_count, _payloads, _packed);
  IF lock_partition(_log_id, _partition) IS NOT TRUE THEN
    IF _log_id IS NULL OR _partition IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = 'log and partition must not be null';
    END IF;
    RETURN not_appended('partition_locked');
  END IF;

  IF _idempotent THEN  -- before has_delayed_epoch, which delete_batches() sets as it deletes the producer's last row
    SELECT s.producer_epoch, s.last_sequence INTO _known_epoch, _known_sequence
      FROM newest_sequence(_log_id, _partition, _producer_id) s;
  END IF;
  SELECT append_verdict(t, _revision, _partition, _packed IS NOT NULL, _require_isr, _min_insync, durable_copies()),
         t.min_in_sync_replicas, t.stamps_on_append, append_rejection(t), l.end_offset, l.peak_timestamp, l.appended_at,
         l.earliest_offset, l.log_start_offset, l.first_epoch, l.end_position, l.has_delayed_epoch
    INTO _verdict, _minimum, _is_stamped, _rejection, _base_offset, _peak_timestamp, _last_at, _earliest_offset,
         _log_start_offset, _first_epoch, _position, _may_be_fenced
    FROM topic_definitions t
    LEFT JOIN partition_tail(_log_id, _partition) l ON true
   WHERE t.log_id = _log_id;
  IF (_verdict IN ('appended', 'storage_limit')) IS NOT TRUE THEN  -- a duplicate needs no storage, so the limit comes last
    _status := coalesce(_verdict, 'stale_topic');
    IF _status = 'too_few_replicas' THEN
      _expected_value := coalesce(_minimum, _min_insync)::bigint;
      _current_value := least(durable_copies(), _expected_value - 1);  -- a standby may just have returned
    END IF;
  END IF;

  IF _idempotent AND _status = 'appended' THEN
    IF _known_epoch IS NULL OR _known_sequence <> _first_sequence - 1 OR _known_epoch <> _producer_epoch
       OR _deliver_times IS NOT NULL OR _may_be_fenced THEN
      SELECT s.producer_epoch,
             preceding_sequence(s.producer_epoch, s.last_sequence, _producer_epoch, _first_sequence,
                                _is_kafka_batch AND NOT _follows_failure)
        INTO _known_epoch, _known_sequence
        FROM last_producer_sequence(_log_id, _partition, _producer_id, _known_epoch, _known_sequence) s;
    END IF;

    IF _known_epoch > _producer_epoch THEN
      _status := 'stale_epoch';
      _current_value := _known_epoch;
    ELSIF _sequences IS NOT NULL OR _first_sequence <> _known_sequence + 1
          OR _last_sequence - _first_sequence <> _record_count - 1 THEN
      IF _is_kafka_batch THEN
        SELECT w.status, w.last_offset, _record_count, w.got_value, w.expected_value
          INTO _status, _last_offset, _appended_count, _current_value, _expected_value
          FROM check_batch_sequence(_log_id, _partition, _producer_id, _producer_epoch, _known_sequence,
                                    _first_sequence, _record_count, _strict) w;
      ELSE
        SELECT c.status, c.keep, c.kept_count, c.got_value, c.expected_value
          INTO _status, _keep, _appended_count, _current_value, _expected_value
          FROM check_sequences(_known_sequence, _record_count, _first_sequence, _last_sequence,
                               _sequences) c;
        IF _status = 'duplicate' THEN
          _last_offset := original_offset(_log_id, _partition, _producer_id, _producer_epoch,
                                          coalesce(_sequences[_record_count], _last_sequence));
          _status := CASE WHEN _last_offset IS NULL THEN 'original_unknown' ELSE 'duplicate' END::append_status;
        END IF;
      END IF;
      IF _status = 'duplicate' AND _require_isr AND current_setting('synchronous_standby_names') <> '' THEN
        -- The original may still be above the high watermark. This commit waits for the standbys, so it can lift that
        -- limit.
        PERFORM set_watermark(_log_id, _partition, _base_offset);
      ELSIF _status = 'appended' THEN
        -- The appended sequences are consecutive, so the first and last describe them.
        _first_sequence := _known_sequence + 1;
        _last_sequence := _known_sequence + _appended_count;
        _sequences := NULL;
        IF _appended_count < _record_count AND _packed IS NOT NULL THEN
          _packed_skip := _record_count - _appended_count;
          SELECT s.timestamps, s.starts INTO _timestamps, _timestamp_starts
            FROM skip_timestamps(_timestamps, _timestamp_starts, _packed_skip) s;
          _max_timestamp := NULL;
          _record_count := _appended_count;
        ELSIF _appended_count < _record_count THEN
          _payloads := keep_elements(_payloads, _keep);
          _keys := keep_elements(_keys, _keep);
          _timestamps := keep_elements(_timestamps, _keep);
          _event_types := keep_elements(_event_types, _keep);
          _schema_versions := keep_elements(_schema_versions, _keep);
          _aggregate_versions := keep_elements(_aggregate_versions, _keep);
          _metadata := keep_elements(_metadata, _keep);
          _event_ids := keep_elements(_event_ids, _keep);
          _payload_digests := keep_elements(_payload_digests, _keep);
          _headers := keep_elements(_headers, _keep);
          _deliver_times := keep_elements(_deliver_times, _keep);
          _max_timestamp := NULL;
          _record_count := _appended_count;
          _byte_count := NULL;
        END IF;
      END IF;
    END IF;
  END IF;

  IF _deliver_times IS NOT NULL AND _status = 'appended' THEN
    SELECT array_agg(d.deliver_time ORDER BY d.ordinal), count(d.deliver_time)::int
      INTO _deliver_times, _delayed_count
      FROM (SELECT u.ordinal, CASE WHEN u.deliver_time > (SELECT extract(epoch FROM clock_timestamp()) * 1000)
                                   THEN u.deliver_time END AS deliver_time
              FROM unnest(_deliver_times) WITH ORDINALITY AS u (deliver_time, ordinal)) d;
    IF _delayed_count > 0 THEN
      _expected_value := exceeded_delay_limit(_log_id, _delayed_count);
      _status := CASE WHEN _expected_value IS NULL THEN 'appended' ELSE 'too_many_delayed' END::append_status;
    END IF;
  END IF;

  IF _verdict = 'storage_limit' AND _status = 'appended' THEN
    IF NOT is_exempt_from_storage_limit(_log_id, _keys, _payloads) THEN
      _status := 'storage_limit';
      SELECT pg_sequence_last_value('storage_used'), l.max_storage_bytes INTO _current_value, _expected_value FROM broker_limits l;
    END IF;
  END IF;
  IF _status <> 'appended' THEN
    IF _strict AND _status <> 'duplicate' THEN
      RAISE EXCEPTION USING ERRCODE = 'PC002', MESSAGE = _status::text,
        DETAIL = CASE _status WHEN 'read_only' THEN _rejection
                              ELSE jsonb_build_object('current', _current_value, 'expected', _expected_value)::text END;
    END IF;
    RETURN not_appended(_status, _current_value, _expected_value, _last_offset,
                        _reason => CASE _status WHEN 'read_only' THEN _rejection END);
  END IF;

  IF _delayed_count > 0 THEN
    RETURN delay_records(
      _log_id, _revision, _partition, _deliver_times, _producer_id => CASE WHEN _idempotent THEN _producer_id END,
      _producer_epoch => _producer_epoch, _first_sequence => _first_sequence, _last_sequence => _last_sequence,
      _payloads => _payloads, _keys => _keys, _timestamps => _timestamps, _event_types => _event_types,
      _schema_versions => _schema_versions, _aggregate_versions => _aggregate_versions, _metadata => _metadata,
      _event_ids => _event_ids, _payload_digests => _payload_digests, _headers => _headers);
  END IF;
  IF _byte_count IS NULL THEN
    SELECT sum(record_size(r.key, r.payload, r.headers, r.event_type, r.metadata, r.event_id, r.digest,
                           coalesce(r.producer_id, _producer_id)))::int
      INTO _byte_count
      FROM (SELECT unnest(_keys), unnest(_payloads), unnest(_headers), unnest(_event_types), unnest(_metadata),
                   unnest(_event_ids), unnest(_payload_digests), unnest(_producer_ids))
           AS r (key, payload, headers, event_type, metadata, event_id, digest, producer_id);
  END IF;
  _is_above := prepare_append(_log_id, _partition, _base_offset, _earliest_offset, _last_at);
  _last_offset := _base_offset + _record_count - 1;
  _appended_at := clock_timestamp();
  -- LogAppendTime. A broker, which passes a revision, has already dropped the timestamps, because it caches the records
  -- as it sent them.
  IF _is_stamped AND _revision IS NULL THEN
    _timestamps := NULL;
    _timestamp_starts := NULL;
    _max_timestamp := NULL;
  END IF;
  IF _max_timestamp IS NULL THEN
    _max_timestamp := CASE WHEN _timestamps IS NULL THEN floor(extract(epoch FROM _appended_at) * 1000)::bigint
                           ELSE max_timestamp_of(_timestamps, _appended_at) END;
  END IF;
  INSERT INTO newest_batches (
    log_id, base_offset, last_offset, appended_at, partition, record_count, byte_count, kind,
    idempotent, producer_epoch, first_sequence, last_sequence, producer_id, payloads, keys,
    timestamps, sequences, producer_ids, producer_epochs, event_types, schema_versions,
    aggregate_versions, metadata, event_ids, payload_digests, transaction_id, headers,
    max_timestamp, peak_timestamp, compression, packed, packed_timestamp, packed_skip, timestamp_starts, end_position)
  VALUES (
    _log_id, _base_offset, _last_offset, _appended_at, _partition, _record_count, _byte_count, batch_kind('data'),
    _idempotent, _producer_epoch, _first_sequence, _last_sequence, _producer_id, _payloads, _keys,
    _timestamps, _sequences, _producer_ids, _producer_epochs, _event_types, _schema_versions,
    _aggregate_versions, _metadata, _event_ids, _payload_digests, _transaction_id, _headers,
    _max_timestamp, greatest(_peak_timestamp, _max_timestamp), _compression::smallint, _packed, _packed_timestamp,
    _packed_skip, _timestamp_starts, _position + _byte_count);
  RETURN append_result_of('appended', _base_offset => _base_offset, _last_offset => _last_offset,
                          _appended_count => _record_count, _appended_at => _appended_at, _earliest_offset => _log_start_offset,
                          _log_epoch => appended_epoch(_first_epoch), _is_above_watermark => _is_above);
END
$$;

-- append_verdict: the first reason for which a topic or the server rejects a batch, or `appended` if there is none.
--
-- Arguments: _topic  the definition that has the batch's log; _is_packed  the batch has packed records;
--            _copies  durable_copies(), which is evaluated only if it matters; the rest as append().
-- Returns:   a status of append(). After storage_limit, the batch may still be a duplicate, or exempt from the limit.
-- Tables:    storage_over_limit (read).
--
-- Callers without a revision move records that were accepted earlier, or have called check_storage_limit(). There is no SET
-- clause, and _copies occurs once, so that the function can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_verdict(
  _topic pgcursus_internal.topic_definitions, _revision bigint, _partition int, _is_packed boolean, _require_isr boolean,
  _min_insync int, _copies int)
RETURNS pgcursus_internal.append_status
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE
    WHEN _topic.revision <> _revision OR (_is_packed AND NOT _topic.is_packed) THEN 'stale_topic'
    WHEN _partition < 0 OR _partition >= _topic.partition_count THEN 'no_partition'
    WHEN pgcursus_internal.append_rejection(_topic) IS NOT NULL THEN 'read_only'
    WHEN CASE WHEN _require_isr AND coalesce(_topic.min_in_sync_replicas, _min_insync) > 1
              THEN _copies < coalesce(_topic.min_in_sync_replicas, _min_insync) END THEN 'too_few_replicas'
    WHEN _require_isr AND current_setting('pgcursus.standby_is_missing', true) = 'on' THEN 'standby_missing'
    WHEN _revision IS NOT NULL AND pg_sequence_last_value('pgcursus_internal.storage_over_limit') > 0 THEN 'storage_limit'
    ELSE 'appended'::pgcursus_internal.append_status
  END
$$;

-- checked_record_count: returns the number of records in a batch, after comparing it with the payloads.
--
-- Errors:    as fail_record_count().
CREATE OR REPLACE FUNCTION pgcursus_internal.checked_record_count(_record_count int, _payloads bytea[], _packed bytea)
RETURNS int
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _record_count > 0 AND (cardinality(_payloads) = _record_count OR _packed IS NOT NULL) THEN _record_count
              ELSE pgcursus_internal.fail_record_count(_record_count, _payloads) END
$$;

-- appended_epoch: the log epoch of the records that this session appends to a partition.
--
-- Arguments: _first_epoch  from partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.appended_epoch(_first_epoch int)
RETURNS int
LANGUAGE sql STABLE
AS $$
  SELECT greatest(nullif(current_setting('pgcursus.log_epoch', true), '')::int, _first_epoch)
$$;

-- not_appended: the result of an append that has stored nothing. append() describes the fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.not_appended(
  _status pgcursus_internal.append_status, _current_value bigint DEFAULT NULL, _expected_value bigint DEFAULT NULL,
  _last_offset bigint DEFAULT NULL, _reason text DEFAULT NULL)
RETURNS pgcursus_internal.append_result
LANGUAGE sql IMMUTABLE
AS $$
  SELECT pgcursus_internal.append_result_of(_status, _last_offset => _last_offset, _current_value => _current_value,
                                            _expected_value => _expected_value, _reason => _reason)
$$;

-- describe_rejection: the message for a result of append() that has stored nothing.
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_rejection(_result pgcursus_internal.append_result)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_result.reason, format('append() returned status %s', _result.status))
$$;

-- fail_append: raises an error for a result of append() that the caller has no way to handle.
--
-- Arguments: _log_id, _partition; _rejection  from describe_rejection().
-- Returns:   never.
-- Errors:    internal_error.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_append(_log_id bigint, _partition int, _rejection text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'internal_error',
    MESSAGE = format('could not append to partition %s of topic "%s": %s', _partition,
                     (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id), _rejection);
END
$$;

-- append_at: appends records that keep their original offsets and times. Offsets may be skipped before and between
-- them, as after compaction.
--
-- Arguments: _log_id, _partition; _base_offset  the offset of the first record;
--            _offset_deltas  one per record, increasing from 0; NULL: the offsets are consecutive;
--            _max_timestamp  the maximum of _timestamps. It becomes the append time, so retention counts from it;
--            _is_stamped     all records have the same timestamp, which is a log append time (LogAppendTime);
--            _packed_count   the number of records in _packed, which replaces the arrays in a packed topic;
--            _is_marker      the row is a commit marker without a transaction, and has the previous row's time;
--            the rest        the values for the columns of record_batches with the same names.
-- Returns:   the row's append time. It is neither in the future nor before the previous row, because lookups by append
--            time and retention rely on that order.
-- Errors:    invalid_parameter_value for an empty row, wrong deltas, an unknown partition or an offset that is in use;
--            as prepare_append().
-- Tables:    record_batches (read), newest_batches (written), and as prepare_append().
--
-- The topic's limits on sizes and timestamps do not apply, because the source has accepted the records.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_at(
  _log_id bigint, _partition int, _base_offset bigint, _offset_deltas int[], _byte_count int, _max_timestamp bigint,
  _is_stamped boolean DEFAULT false, _payloads bytea[] DEFAULT NULL, _keys bytea[] DEFAULT NULL,
  _timestamps bigint[] DEFAULT NULL, _headers bytea[] DEFAULT NULL,
  _event_types text[] DEFAULT NULL, _schema_versions bigint[] DEFAULT NULL, _aggregate_versions bigint[] DEFAULT NULL,
  _metadata text[] DEFAULT NULL, _timestamp_starts int[] DEFAULT NULL, _packed bytea DEFAULT NULL,
  _packed_count int DEFAULT NULL, _packed_timestamp bigint DEFAULT NULL, _compression int DEFAULT NULL,
  _is_marker boolean DEFAULT false)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _count CONSTANT int := coalesce(cardinality(_payloads), _packed_count);
  -- A record without a timestamp (-1) counts as new.
  _time  CONSTANT timestamptz := CASE WHEN _max_timestamp BETWEEN 0 AND unix_ms(clock_timestamp())
                                      THEN timestamptz 'epoch' + _max_timestamp * interval '1 millisecond'
                                      WHEN NOT _is_marker THEN 'infinity' END;
  _tail        record;
  _appended_at timestamptz;
BEGIN
  IF (_count > 0) IS NOT TRUE OR cardinality(_offset_deltas) <> _count OR _offset_deltas[1] <> 0
     OR EXISTS (SELECT FROM unnest(_offset_deltas, _offset_deltas[2:]) AS d (delta, next) WHERE d.next <= d.delta) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid offset deltas for %s records: expected one for each, increasing from 0', _count);
  END IF;
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  SELECT t.end_offset, t.earliest_offset, t.peak_timestamp, t.end_position INTO _tail FROM partition_tail(_log_id, _partition) t;
  IF (_base_offset >= _tail.end_offset) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('cannot append at offset %s to partition %s of topic "%s": %s', _base_offset, _partition,
                       topic_of_log(_log_id), coalesce('its log end offset is ' || _tail.end_offset, 'it does not exist'));
  END IF;
  SELECT a.appended_at INTO _appended_at FROM append_time_at(_log_id, _partition, _tail.end_offset) a;
  PERFORM prepare_append(_log_id, _partition, _tail.end_offset, _tail.earliest_offset, _appended_at);
  _appended_at := least(greatest(_time, _appended_at), clock_timestamp());
  IF _is_stamped AND _appended_at = _time THEN
    _timestamps := NULL;
    _timestamp_starts := NULL;
  END IF;
  INSERT INTO newest_batches (
    log_id, partition, base_offset, last_offset, offset_deltas, appended_at, record_count, byte_count, kind, idempotent,
    payloads, keys, timestamps, headers, event_types, schema_versions, aggregate_versions, metadata, max_timestamp,
    peak_timestamp, timestamp_starts, packed, packed_timestamp, compression, end_position)
  VALUES (
    _log_id, _partition, _base_offset, _base_offset + coalesce(_offset_deltas[_count], _count - 1), _offset_deltas,
    _appended_at, _count, _byte_count, CASE WHEN _is_marker THEN batch_kind('commit_marker') ELSE batch_kind('data') END, false,
    _payloads, _keys, _timestamps, _headers, _event_types, _schema_versions, _aggregate_versions, _metadata, _max_timestamp,
    greatest(_tail.peak_timestamp, _max_timestamp), _timestamp_starts, _packed, _packed_timestamp, _compression::smallint,
    _tail.end_position + _byte_count);
  RETURN _appended_at;
END
$$;

-- prepare_append: the bookkeeping that precedes every INSERT into newest_batches.
--
-- Arguments: _log_id, _partition  a partition that the caller has locked;
--            _end_offset, _earliest_offset, _last_appended_at  from partition_tail();
--            _uses_reserve  the row may use the space of the disk reserve, because it ends a transaction.
-- Returns:   whether the new records are above the high watermark.
-- Errors:    data_corrupted if they could never be read; as fail_disk_full().
-- Tables:    unnotified_writes (written), and as record_epoch_end(), set_watermark() and schedule_retention().
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_append(
  _log_id bigint, _partition int, _end_offset bigint, _earliest_offset bigint, _last_appended_at timestamptz,
  _uses_reserve boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT _uses_reserve AND to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    PERFORM fail_disk_full();
  ELSIF _end_offset < _earliest_offset THEN
    RAISE EXCEPTION USING ERRCODE = 'data_corrupted',
      MESSAGE = format('cannot append to partition %s of topic "%s": end offset %s is below log start offset %s',
                       _partition, topic_of_log(_log_id), _end_offset, _earliest_offset),
      HINT = 'The partition''s row in pgcursus_internal.partition_states is inconsistent. '
             'Raise its end_offset to its earliest_offset.';
  ELSIF coalesce(current_setting('pgcursus.log_epoch', true), '') = '' THEN  -- not a broker; see check_log_epoch()
    IF log_epoch_is_over() THEN
      PERFORM record_epoch_end(_log_id, _partition, _end_offset);
    END IF;
  END IF;
  IF coalesce(current_setting('pgcursus.busy_partition', true), '') = '' THEN  -- not an append connection, which notifies
    INSERT INTO pgcursus_internal.unnotified_writes (log_id, partition) VALUES (_log_id, _partition);
  END IF;
  IF is_partition_idle(_last_appended_at, clock_timestamp()) THEN
    PERFORM schedule_retention(_log_id, _partition);
  END IF;
  IF current_setting('synchronous_standby_names') = '' THEN
    RETURN false;
  END IF;
  RETURN set_watermark(_log_id, _partition, _end_offset);
END
$$;

-- is_partition_idle: whether a partition has been idle for so long that retention no longer checks it on every pass.
--
-- Arguments: _appended_at  the append time of the partition's last row, or NULL if unknown; _now.
-- Returns:   true if an append must call schedule_retention().
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_partition_idle(_appended_at timestamptz, _now timestamptz)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_now - _appended_at < interval '1 minute') IS NOT TRUE
$$;

-- schedule_retention: schedules a partition for the next retention pass.
--
-- Arguments: _log_id, _partition.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    retention_schedule (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_retention(_log_id bigint, _partition int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO retention_schedule (log_id, partition, due_at)
  VALUES (_log_id, _partition, clock_timestamp())
      ON CONFLICT DO NOTHING;
END
$$;

-- append_result_of: builds an append_result from named fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_result_of(
  _status pgcursus_internal.append_status, _base_offset bigint DEFAULT NULL, _last_offset bigint DEFAULT NULL,
  _appended_count int DEFAULT 0, _appended_at timestamptz DEFAULT NULL, _current_value bigint DEFAULT NULL,
  _expected_value bigint DEFAULT NULL, _earliest_offset bigint DEFAULT NULL, _log_epoch int DEFAULT NULL,
  _is_above_watermark boolean DEFAULT NULL, _reason text DEFAULT NULL)
RETURNS pgcursus_internal.append_result
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_status, _base_offset, _last_offset, _appended_count, _appended_at, _current_value,
             _expected_value, _earliest_offset, _log_epoch, _is_above_watermark, _reason)::pgcursus_internal.append_result
$$;

-- fail_record_count (private): raises the error of checked_record_count().
--
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_record_count(_record_count int, _payloads bytea[])
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = format('payload count %s does not match record count %s', cardinality(_payloads), _record_count);
END
$$;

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

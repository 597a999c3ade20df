-- Wrappers for retention and compaction. Include helpers.sql first.
-- Each pass begins a millisecond after the previous statement, because a limit must be exceeded, not only reached.

-- Runs all steps and returns the removed 'rows records bytes'. Each pass begins at the first partition.
CREATE FUNCTION pg_temp.retain(
  _hours bigint DEFAULT 168, _bytes bigint DEFAULT -1, _segment_bytes bigint DEFAULT 100,
  _roll_ms bigint DEFAULT 604800000, OUT removed text, OUT steps int)
LANGUAGE plpgsql AS $$
DECLARE
  _step record;
  _sum  bigint[] := '{0,0,0}';
BEGIN
  PERFORM advance_clock('1 ms');
  steps := 0;
  LOOP
    SELECT * INTO _step FROM pgcursus_internal.retain_logs(_hours, _bytes, _segment_bytes, _roll_ms);
    _sum := ARRAY[_sum[1] + _step.done, _sum[2] + _step.records, _sum[3] + _step.bytes];
    steps := steps + 1;
    EXIT WHEN NOT _step.more OR steps > 1000;
  END LOOP;
  removed := array_to_string(_sum, ' ');
END
$$;
CREATE FUNCTION pg_temp.retained(
  _hours bigint DEFAULT 168, _bytes bigint DEFAULT -1, _segment_bytes bigint DEFAULT 100,
  _roll_ms bigint DEFAULT 604800000) RETURNS text
LANGUAGE sql AS $$ SELECT r.removed FROM pg_temp.retain(_hours, _bytes, _segment_bytes, _roll_ms) r $$;

CREATE FUNCTION pg_temp.compacted(
  _ratio float8 DEFAULT 0.5, _segment_bytes bigint DEFAULT 100, _roll_ms bigint DEFAULT 604800000)
RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
  _step  record;
  _sum   bigint[] := '{0,0,0}';
  _steps int := 0;
BEGIN
  PERFORM advance_clock('1 ms');
  LOOP
    SELECT * INTO _step FROM pgcursus_internal.compact_logs(_ratio, _segment_bytes, _roll_ms);
    _sum := ARRAY[_sum[1] + _step.done, _sum[2] + _step.records, _sum[3] + _step.bytes];
    _steps := _steps + 1;
    EXIT WHEN NOT _step.more OR _steps > 1000;
  END LOOP;
  RETURN array_to_string(_sum, ' ');
END
$$;

-- The segments of a partition: 'base-end:bytes ... base+bytes', the last one active.
CREATE FUNCTION pg_temp.segments(_topic text, _partition int DEFAULT 0) RETURNS text
LANGUAGE sql AS $$
  SELECT concat_ws(' ', string_agg(format('%s-%s:%s', s.base_offset, s.end_offset, s.byte_count), ' '
                                   ORDER BY s.base_offset),
                   format('%s+%s', u.active_base, u.active_bytes))
    FROM pgcursus_internal.topic_definition(_topic) t
    JOIN pgcursus_internal.cleaner_states u ON u.log_id = t.log_id AND u.partition = _partition
    LEFT JOIN pgcursus_internal.log_segments s ON s.log_id = t.log_id AND s.partition = _partition
   GROUP BY u.active_base, u.active_bytes
$$;

-- The log start and end offsets that clients see: 'earliest-end'.
CREATE FUNCTION pg_temp.bounds(_topic text, _partition int DEFAULT 0) RETURNS text
LANGUAGE sql AS $$
  SELECT format('%s-%s', d.earliest_offset, d.end_offset)
    FROM pgcursus_internal.describe_topic(_topic, _partition) d
$$;

-- Backdates a topic's batches in an offset range.
CREATE FUNCTION pg_temp.age(_topic text, _age interval, _from bigint DEFAULT 0,
                            _to bigint DEFAULT 1000000) RETURNS void
LANGUAGE sql AS $$
  UPDATE pgcursus_internal.record_batches b
     SET appended_at = b.appended_at - _age
   WHERE b.log_id = (SELECT t.log_id FROM pgcursus_internal.topic_definition(_topic) t)
     AND b.base_offset >= _from AND b.base_offset < _to
$$;

CREATE FUNCTION pg_temp.batches(_topic text, _partition int DEFAULT 0) RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(format('%s-%s:%s', b.base_offset, b.last_offset, b.record_count), ' '
                    ORDER BY b.base_offset)
    FROM pgcursus_internal.record_batches b
   WHERE b.log_id = (SELECT t.log_id FROM pgcursus_internal.topic_definition(_topic) t)
     AND b.partition = _partition
$$;

-- Moves every stored time back, as if that much time had passed. A negative interval is a clock that steps back.
CREATE FUNCTION pg_temp.let_pass(_time interval) RETURNS void
LANGUAGE sql AS $$
  UPDATE pgcursus_internal.record_batches SET appended_at = appended_at - _time;
  UPDATE pgcursus_internal.record_batches SET max_timestamp = max_timestamp - extract(epoch FROM _time) * 1000
   WHERE max_timestamp BETWEEN 0 AND 1e15;
  UPDATE pgcursus_internal.log_segments SET last_appended_at = last_appended_at - _time, ahead_since = ahead_since - _time;
  UPDATE pgcursus_internal.cleaner_states SET active_since = active_since - _time, last_appended_at = last_appended_at - _time,
                                 deleted_since = deleted_since - _time, last_deleted_at = last_deleted_at - _time;
  UPDATE pgcursus_internal.latest_keys SET deleted_at = deleted_at - _time;
  UPDATE pgcursus_internal.transaction_partitions SET emptied_at = emptied_at - _time;
  UPDATE pgcursus_internal.retention_schedule SET due_at = due_at - _time;
  UPDATE pgcursus_internal.housekeeping_progress SET reviewed_at = reviewed_at - _time;
$$;

-- Create a topic with one partition as CreateTopics does, and alter its configs.
CREATE FUNCTION pg_temp.make(_topic text, _configs jsonb DEFAULT '{}') RETURNS void
LANGUAGE sql AS $$ SELECT pgcursus_internal.save_topic(_topic, 'create', '{"partitions": 1, "replication_factor": 1}', _configs) $$;
CREATE FUNCTION pg_temp.alter(_topic text, _configs jsonb) RETURNS void
LANGUAGE sql AS $$ SELECT pgcursus_internal.save_topic(_topic, 'alter', _configs => _configs) $$;

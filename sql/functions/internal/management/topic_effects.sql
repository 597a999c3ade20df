-- Which records a change of a topic's configs would delete.
--
-- Problem
--   A shorter retention or a change to compaction deletes nothing while it is saved. Housekeeping does so minutes later, and
--   only in closed segments. Asking what its next pass would remove is therefore not enough: a topic with steady traffic has
--   its old records in the active segment, and would seem to lose none.
--
-- Design
--   topic_change_effects() has save_topic() make the change, reads the new definition, and rolls back. It then applies the
--   selections of retention and compaction to that definition, and continues into the first segment that they would keep for
--   now. A queue or an open transaction only delays a deletion, and is ignored. Each count is an upper bound.
--
--   alter_topic_as_shown() repeats the preview in the transaction that saves. It measures ages at the time of the first
--   preview, so that records which have merely aged since then do not prevent the change.
--
-- Invariants
--   * topic_change_effects() changes nothing, and holds no row lock while it reads records.
--   * A change that relaxes the rules, or concerns other settings, has no effects and reads no records.
--   * Only expired_end() reads an unlimited number of rows, and those are of one segment for each partition.

-- topic_change_effects: returns what a change of a topic's settings deletes.
--
-- Arguments: _settings, _defaults  as in save_topic(); _as_of_ms  the Unix time at which ages are measured; NULL: now.
-- Returns:   effects  an array of the type effect, with the kind expired, expiring or compacted; as_of  that time.
-- Errors:    as save_topic().
-- Tables:    topic_definitions (read), and as save_topic() and cleanup_effects().
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_change_effects(
  _topic text, _settings jsonb, _defaults jsonb, _as_of_ms bigint, OUT effects json, OUT as_of bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  -- These delete nothing, and need other rights or write a warning to the log.
  _ignored CONSTANT pg_catalog.text[] := '{partitions,auth_policy,read_acl,write_acl,min.insync.replicas,min_in_sync_replicas}'::text[];
  _current pgcursus_internal.topic_definitions;
  _wanted  pgcursus_internal.topic_definitions;
BEGIN
  SELECT t.* INTO _current FROM topic_definitions t, batch_storage_guard WHERE t.name = _topic;
  BEGIN
    PERFORM save_topic(_topic, 'alter', _settings - _ignored, _defaults => _defaults, _force => true);
    SELECT t.* INTO _wanted FROM topic_definitions t WHERE t.name = _topic;
    RAISE EXCEPTION USING ERRCODE = 'PC003';  -- rolls back the block but keeps the variables
  EXCEPTION WHEN SQLSTATE 'PC003' THEN
    NULL;
  END;
  as_of := least(_as_of_ms, unix_ms(clock_timestamp()));
  effects := to_json(ARRAY(SELECT e FROM cleanup_effects(_current, _wanted, to_timestamp(as_of / 1000.0)) e));
END
$$;

-- alter_topic_as_shown: changes a topic's settings, unless that deletes more than its preview has shown.
--
-- Arguments: _shown, _as_of_ms  the result of topic_change_effects(); the rest as in save_topic().
-- Errors:    as check_effects_shown() and save_topic().
-- Tables:    as topic_change_effects() and save_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.alter_topic_as_shown(
  _topic text, _settings jsonb, _defaults jsonb, _force boolean, _shown jsonb, _as_of_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  -- The kind expiring deletes nothing yet, and any append can cause it.
  PERFORM check_effects_shown(ARRAY(SELECT e FROM json_populate_recordset(NULL::effect, p.effects) e WHERE e.kind <> 'expiring'),
                              _shown)
     FROM topic_change_effects(_topic, _settings, _defaults, _as_of_ms) p;
  PERFORM save_topic(_topic, 'alter', _settings, _defaults => _defaults, _force => _force);
END
$$;

-- cleanup_effects (private): returns what retention and compaction delete under a new definition, if it is stricter.
--
-- Tables:    housekeeping_settings, partition_states (read), and as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.cleanup_effects(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions, _now timestamptz)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _stricter  CONSTANT record := stricter_rules(_current, _wanted, _now);
  _name      CONSTANT text := _wanted.name;
  _state     partition_states;
  _kept_from bigint;
  _end       bigint;
  _expired   bigint := 0::bigint;
  _expiring  bigint := 0::bigint;
  _compacted bigint := 0::bigint;
BEGIN
  FOR _state IN SELECT p.* FROM partition_states p WHERE p.log_id = _wanted.log_id AND (_stricter.retention OR _stricter.compaction) LOOP
    _kept_from := _state.log_start_offset;
    _end := partition_end(_state.log_id, _state.partition);
    IF _stricter.retention THEN
      _kept_from := expired_end(_wanted, _state, _end, _now);
      _expired := _expired + count_stored_records(_wanted, _state, _state.log_start_offset, _kept_from);
    END IF;
    IF _stricter.period THEN
      _expiring := _expiring + count_stored_records(_wanted, _state, _kept_from, _end);
    END IF;
    IF _stricter.compaction THEN
      _compacted := _compacted + count_obsolete_records(_wanted, _state, greatest(_kept_from, _state.earliest_offset), _end);
    END IF;
  END LOOP;
  RETURN QUERY
  SELECT 'expired', NULL, _expired, format(
           'Topic "%s" loses up to %s that the new settings do not retain%s.', _name, counted(_expired, 'record'),
           CASE WHEN _wanted.dead_letters_of IS NOT NULL AND NOT keeps_dead_letters(_wanted) THEN ', including dead jobs' END)
         COLLATE "default", false
   WHERE _expired > 0;
  RETURN QUERY
  SELECT 'expiring', NULL, _expiring, format(
           'Topic "%s" deletes up to %s earlier than before, at the new retention time.', _name,
           counted(_expiring, CASE WHEN _expired > 0 THEN 'more record' ELSE 'record' END)) COLLATE "default", false
   WHERE _expiring > 0;
  RETURN QUERY
  SELECT 'compacted', NULL, _compacted, format(
           'Topic "%s" loses up to %s to compaction, which keeps only the latest value of each key.', _name,
           counted(_compacted, 'record')) COLLATE "default", false
   WHERE _compacted > 0;
END
$$;

-- stricter_rules (private): tells in which respects a new definition deletes more records than the current one, or deletes sooner.
--
-- Returns:   period  the retention time is shorter; retention  that, or another limit of retention is lower; compaction  likewise.
-- Tables:    housekeeping_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stricter_rules(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions, _now timestamptz,
  OUT period boolean, OUT retention boolean, OUT compaction boolean)
LANGUAGE sql STABLE
AS $$
  WITH rules AS (
    SELECT d.is_new, r.period, r.size_limit, t.is_tiered, keeps_dead_letters(t) AS keeps_letters,
           t.cleanup_policy LIKE '%compact' AS is_compacted, coalesce(t.min_compaction_lag_ms, 0) AS lag_ms,
           coalesce(t.delete_retention_ms, topic_config_default('delete.retention.ms')) AS tombstone_ms,
           coalesce(t.min_cleanable_dirty_ratio, s.log_min_cleanable_dirty_ratio) AS dirty_ratio,
           roll_bytes(t, s.log_segment_bytes) AS roll_bytes, roll_time(t, 0, 0, _now, segment_roll_ms(s)) AS roll_time
      FROM housekeeping_settings s
     CROSS JOIN (VALUES (false, _current), (true, _wanted)) AS d (is_new, topic)
     CROSS JOIN LATERAL unnest(ARRAY[d.topic]) t
      LEFT JOIN LATERAL retention_rules(t, s.log_retention_hours, s.log_retention_bytes) r ON true)
  SELECT c.is_shorter,
         c.is_shorter OR c.is_smaller OR n.is_tiered < o.is_tiered
           OR (c.rolls_sooner AND (n.period IS NOT NULL OR n.size_limit IS NOT NULL)),
         n.is_compacted AND (NOT o.is_compacted OR n.lag_ms < o.lag_ms OR n.tombstone_ms < o.tombstone_ms
                             OR n.dirty_ratio < o.dirty_ratio OR c.rolls_sooner)
    FROM rules o, rules n, LATERAL (
         SELECT n.period IS NOT NULL AND ((n.period >= o.period) IS NOT TRUE OR n.keeps_letters < o.keeps_letters) AS is_shorter,
                n.size_limit IS NOT NULL AND ((n.size_limit >= o.size_limit) IS NOT TRUE OR n.keeps_letters < o.keeps_letters) AS is_smaller,
                n.roll_bytes < o.roll_bytes OR n.roll_time < o.roll_time AS rolls_sooner) c
   WHERE n.is_new AND NOT o.is_new
$$;

-- expired_end (private): the offset below which a partition's records exceed the limits of a definition.
--
-- Arguments: _end  the log end offset.
-- Tables:    housekeeping_settings, record_batches (read), and as expired_objects_end(), expired_segments_end() and the view
--            current_log_ends.
--
-- It has the order of retain_partition(). After the closed segments it takes each row as a segment, the smallest possible one.
CREATE OR REPLACE FUNCTION pgcursus_internal.expired_end(
  _topic pgcursus_internal.topic_definitions, _state pgcursus_internal.partition_states, _end bigint, _now timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _size     CONSTANT bigint := (SELECT p.local_bytes FROM current_log_ends p WHERE p.log_id = _state.log_id AND p.partition = _state.partition);
  _rules    record;
  _start    bigint;
  _segments record;
BEGIN
  SELECT r.* INTO _rules FROM housekeeping_settings s, retention_rules(_topic, s.log_retention_hours, s.log_retention_bytes) r;
  IF _topic.is_tiered THEN
    _start := coalesce(expired_objects_end(_state, _size, _rules.period, _rules.size_limit, _now, _max_count => NULL),
                       _state.log_start_offset);
    IF _start < _state.earliest_offset THEN
      RETURN _start;
    END IF;
  END IF;
  _segments := expired_segments_end(
    _state.log_id, _state.partition, _state.earliest_offset, _bound => _end, _size => _size, _period => _rules.period,
    _size_limit => _rules.size_limit, _now => _now, _max_count => NULL);
  RETURN coalesce((
    SELECT r.base_offset
      FROM (SELECT b.base_offset, (_segments.size - sum(b.byte_count) OVER (ORDER BY b.base_offset))::bigint AS size_without,
                   b.appended_at + bounded_interval(greatest(timestamp_lead(_topic, b.timestamps, b.max_timestamp, b.appended_at), 0)) AS at
              FROM record_batches b
             WHERE b.log_id = _state.log_id AND b.partition = _state.partition AND b.base_offset >= _segments.end_offset) r
     WHERE NOT exceeds_retention(r.at, r.size_without, _rules.period, _rules.size_limit, _now)
     ORDER BY r.base_offset
     LIMIT 1), _end);
END
$$;

-- count_obsolete_records (private): an upper bound of the local records in a range that compaction removes in the end.
--
-- Arguments: _from, _end  boundaries of rows; _end is the log end offset.
-- Tables:    record_batches, transaction_states (read), and as count_stored_records().
--
-- Only the newest rows are compared, and all earlier records count as obsolete.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_obsolete_records(
  _topic pgcursus_internal.topic_definitions, _state pgcursus_internal.partition_states, _from bigint, _end bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _max_records CONSTANT int := examined_records(_topic);
  _max_bytes   CONSTANT bigint := _max_records * 1024::bigint;  -- finding the tombstones reads the payloads
  _last        CONSTANT bigint := last_record_offset(_state.log_id, _state.partition);
  _examined    bigint;
BEGIN
  SELECT coalesce(min(r.base_offset), _end) INTO _examined
    FROM (SELECT b.base_offset, sum(b.record_count) OVER newer AS records, sum(b.byte_count) OVER newer AS bytes
            FROM record_batches b
           WHERE b.log_id = _state.log_id AND b.partition = _state.partition
             AND b.base_offset >= _from AND b.base_offset < _end
          WINDOW newer AS (ORDER BY b.base_offset DESC)
           ORDER BY b.base_offset DESC
           LIMIT _max_records) r
   WHERE r.records <= _max_records AND r.bytes <= _max_bytes;
  RETURN count_stored_records(_topic, _state, _from, _examined) + (
    SELECT count(*)
      FROM (SELECT e.key, o.record_offset, x.state, e.is_tombstone, max(o.record_offset) OVER (PARTITION BY e.key) AS newest
              FROM record_batches b
              -- OFFSET 0: see fetch_batches().
              LEFT JOIN LATERAL (SELECT s.state FROM transaction_states s WHERE s.transaction_id = b.transaction_id OFFSET 0) x ON true
             CROSS JOIN LATERAL (SELECT short_key(unnest(b.keys)), unnest(b.payloads) IS NULL, unnest(b.offset_deltas),
                                        generate_series(1, b.record_count)) AS e (key, is_tombstone, offset_delta, n)
             CROSS JOIN LATERAL (SELECT b.base_offset + coalesce(e.offset_delta, e.n - 1) AS record_offset) o
             WHERE b.log_id = _state.log_id AND b.partition = _state.partition AND b.base_offset >= _examined AND b.base_offset < _end
               AND b.kind = batch_kind('data') AND coalesce(x.state, '') NOT IN ('prepare_abort', 'aborted')) r
     WHERE is_obsolete(r.key, r.record_offset, _last => _last, _transaction_state => r.state, _newest => r.newest,
                       _is_due_tombstone => r.is_tombstone));
END
$$;

-- count_stored_records (private): an upper bound of the records in a range of a partition, without markers and aborted records.
--
-- Arguments: _from, _to  boundaries of rows or objects; _to is excluded.
-- Tables:    record_batches, transaction_states (read).
--
-- It is exact for the first local rows. In remote storage and after those rows, each offset counts.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_stored_records(
  _topic pgcursus_internal.topic_definitions, _state pgcursus_internal.partition_states, _from bigint, _to bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_rows CONSTANT int := examined_records(_topic);
  _local    CONSTANT bigint := least(greatest(_from, _state.earliest_offset), _to);
BEGIN
  RETURN (
    SELECT _local - _from + coalesce(sum(r.record_count) FILTER (WHERE r.is_record), 0)
           + CASE WHEN count(*) = _max_rows THEN _to - max(r.last_offset) - 1 ELSE 0 END
      FROM (SELECT b.last_offset, b.record_count,
                   b.kind = batch_kind('data')
                   AND (b.transaction_id IS NULL
                        OR NOT EXISTS (SELECT FROM transaction_states s
                                        WHERE s.transaction_id = b.transaction_id AND s.state IN ('prepare_abort', 'aborted')
                                       OFFSET 0)) AS is_record
              FROM record_batches b
             WHERE b.log_id = _state.log_id AND b.partition = _state.partition AND b.base_offset >= _local AND b.base_offset < _to
             ORDER BY b.base_offset
             LIMIT _max_rows) r);
END
$$;

-- examined_records (private): how many records or rows of each partition a count reads. A million take a few seconds.
CREATE OR REPLACE FUNCTION pgcursus_internal.examined_records(_topic pgcursus_internal.topic_definitions)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT 1000000 / _topic.partition_count
$$;

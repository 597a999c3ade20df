-- Erasing chosen records of a topic, with all their copies.
--
-- Problem
--   A record is not only in the log. It may wait in delayed_records or in the outbox, a queue may have copied it, and it
--   may have become a dead letter, which other queues copy in turn. While the caller's transaction is open, the relay and
--   the workers would keep making copies. Some copies are beyond the reach of SQL.
--
-- Design
--   erase_records() first locks out all that copy records (erasure/locks.sql). It then calls erase_from_topic() for each
--   dead-letter topic and for the topic itself. That follows a record's way, so that none can slip past: from delayed_records
--   through the outbox to the log. A key with a schema has several encodings, each of which is erased in turn (erasure/keys.sql).
--
--   erasure/selection.sql decides which records and copies are meant. erasure/jobs.sql removes them from the queues, and
--   erasure/batches.sql from the log. A preview runs the same searches, checks and counts, and skips the locks and the changes.
--
-- Invariants
--   * A copy that cannot be erased raises an error, which undoes the whole call.
--   * Copies are selected before their originals are erased, because is_erased_copy() compares the two.
--   * A partition is locked against appends only if the outbox has a selected record for it, or it has the aggregate.
--   * No audit event and no message has the key.

-- erase_as: implements erase() for the role that _ticket proves; see authorize_administrator().
--
-- Arguments: _has_key  whether the caller has passed a key; _offsets  {-1} if it has passed none.
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_as(
  _ticket text, _topic text, _key bytea, _has_key boolean, _partition int, _offsets bigint[], _since timestamptz, _until timestamptz,
  _is_preview boolean, OUT records bigint, OUT delayed bigint, OUT dead_letters bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _detail pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.erase');
  PERFORM readable_topic(verified_caller(_ticket), 'delete_records', _topic, _partition);
  IF (_has_key AND _key IS NULL) OR num_nulls(_offsets, _since, _until) > 0 THEN  -- a failed lookup must not widen the selection
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', HINT = 'Omit an argument that is not to restrict the selection.',
      MESSAGE = format('cannot erase from topic "%s": %s is null', _topic,
                       CASE WHEN _since IS NULL THEN 'since' WHEN _until IS NULL THEN 'until' WHEN _offsets IS NULL THEN 'offsets' ELSE 'the key' END);
  END IF;
  SELECT e.* INTO records, delayed, dead_letters
    FROM erase_records(_topic, _key, _partition, nullif(_offsets, '{-1}'), nullif(_since, '-infinity'), nullif(_until, 'infinity'),
                       _is_preview) e;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = coalesce(_detail::jsonb ->> 'reason', SQLERRM);
END
$$;

-- erase_records: erases the selected records of a topic and their copies, or counts them.
--
-- Arguments: as erase(), with NULL for one that is omitted.
-- Returns:   as erase().
-- Errors:    PC001 topic_not_found {topic}, topic_rejected {topic, reason}; as check_erasure_arguments().
-- Tables:    as lock_for_erasure() and erase_selection().
--
-- If it cannot get a lock soon, it releases all and starts again; see erasure/locks.sql.
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_records(
  _topic text, _key bytea, _partition int, _offsets bigint[], _since timestamptz, _until timestamptz, _is_preview boolean,
  OUT records bigint, OUT delayed bigint, OUT dead_letters bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _lock_timeout CONSTANT text := current_setting('lock_timeout');
  _began_at     CONSTANT timestamptz := clock_timestamp();
  _found    topic_definitions;
  _busy     text;  -- the queue that the last attempt could not lock
  _failures int := 0;  -- the attempts that could not lock a queue
BEGIN
  PERFORM FROM batch_storage_guard;
  LOOP
    BEGIN
      IF _is_preview IS FALSE THEN
        _busy := lock_for_erasure(_topic, _busy, _failures);
        IF _busy IS NOT NULL THEN
          _failures := _failures + 1;
          RAISE lock_not_available;
        END IF;
      END IF;
      SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic;
      IF NOT FOUND THEN
        PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
      END IF;
      PERFORM check_erasure_arguments(_found, _key, _partition, _offsets, _since, _until, _is_preview);
      SELECT sum(e.records)::bigint, sum(e.delayed)::bigint, sum(e.dead_letters)::bigint INTO records, delayed, dead_letters
        FROM unnest(encodings_of_key(_found, _key)) AS k (key),
             erase_selection(_found, erasure_of(_found, k.key, _partition, _offsets, _since, _until), _is_preview) e;
      EXIT;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
      IF _is_preview OR (_lock_timeout <> '0' AND clock_timestamp() >= _began_at + _lock_timeout::interval) THEN
        RAISE EXCEPTION USING ERRCODE = 'lock_not_available', MESSAGE = format('cannot erase from topic "%s": lock timeout', _topic);
      END IF;
      PERFORM pg_sleep_for(erasure_lock_wait()) WHERE _busy IS NULL;  -- the workers run meanwhile
    END;
  END LOOP;

  IF NOT _is_preview THEN
    PERFORM set_config('lock_timeout', _lock_timeout, true);
    PERFORM audit('erase_records', 'topic', _topic, jsonb_strip_nulls(jsonb_build_object(
      'records', records, 'delayed', delayed, 'dead_letters', dead_letters, 'by_key', _key IS NOT NULL, 'partition', _partition,
      'since', _since, 'until', _until)));
  END IF;
END
$$;

-- refuse_erasure: raises the error for records that cannot be erased now.
--
-- Errors:    PC001 topic_rejected {topic, reason}.
CREATE OR REPLACE FUNCTION pgcursus_internal.refuse_erasure(_topic text, _reason text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM raise_error('topic_rejected', jsonb_build_object(
    'topic', _topic, 'reason', format('cannot erase from topic "%s": %s', _topic, _reason)));
END
$$;

-- check_erasure_arguments (private): rejects a call that selects nothing, or a part of an aggregate.
--
-- Errors:    invalid_parameter_value; as refuse_erasure() during an import, which compares its records with the source.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_erasure_arguments(
  _topic pgcursus_internal.topic_definitions, _key bytea, _partition int, _offsets bigint[], _since timestamptz,
  _until timestamptz, _is_preview boolean)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _problem CONSTANT text := CASE
    WHEN num_nonnulls(_key, _offsets, _since, _until) = 0 THEN 'give a key, offsets, since or until'
    WHEN _is_preview IS NULL THEN 'preview must not be null'
    WHEN _topic.event_sourcing AND num_nonnulls(_partition, _offsets, _since, _until) > 0
      THEN 'it has event streams, so only a whole aggregate can be erased: give only its key'
    WHEN _partition NOT BETWEEN 0 AND _topic.partition_count - 1 THEN format('it has no partition %s', _partition)
    WHEN _offsets IS NOT NULL AND _partition IS NULL AND _topic.partition_count > 1 THEN 'offsets need a partition'
    WHEN (0 <= ALL (_offsets) AND 9223372036854775807 > ALL (_offsets)) IS NOT TRUE AND _offsets IS NOT NULL
      THEN 'an offset is null or out of range'
    WHEN _since > _until THEN 'since is later than until' END;
BEGIN
  IF _problem IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('cannot erase from topic "%s": %s', _topic.name, _problem);
  ELSIF _topic.is_importing THEN
    PERFORM refuse_erasure(_topic.name, 'it is being imported. Erase the records after the cut-over');
  END IF;
END
$$;

-- erase_selection (private): erases what one erasure selects, in its topic and in the dead-letter topics, or counts it.
--
-- Returns:   as erase().
-- Tables:    as erase_unappended(), find_erased_letters() and erase_from_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_selection(
  _topic pgcursus_internal.topic_definitions, _erasure pgcursus_internal.erasure, _is_preview boolean,
  OUT records bigint, OUT delayed bigint, OUT dead_letters bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _letters    topic_definitions;
  _of_letters erasure;
  _copies     record;
BEGIN
  -- The locks on partitions come before the long searches.
  IF _topic.event_sourcing AND NOT _is_preview THEN
    -- Otherwise a writer could append the next version of the stream. Versions go first, as save_snapshot() locks one.
    PERFORM lock_partition(_topic.log_id, stream_partition(_topic, _erasure.key));
    DELETE FROM stream_versions v WHERE v.log_id = _topic.log_id AND v.stream_key = short_key(_erasure.key);
    DELETE FROM stream_snapshots s WHERE s.log_id = _topic.log_id AND s.stream_key = short_key(_erasure.key);
  END IF;
  SELECT u.pending, u.delayed INTO records, delayed FROM erase_unappended(_topic, _erasure, _is_preview) u;

  dead_letters := 0;
  FOR _letters IN SELECT l.* FROM dead_letter_topics_of(_topic.name) l LOOP
    PERFORM flush_outbox(_letters.log_id, 0) WHERE NOT _is_preview AND EXISTS (SELECT FROM unrelayed_records(_letters.log_id, 0));
    _copies := find_erased_letters(_erasure, _letters.log_id);
    dead_letters := dead_letters + _copies.letter_count;
    PERFORM erase_job_outcomes(_topic.log_id, _copies.job_ids) WHERE NOT _is_preview;
    _of_letters := CASE WHEN is_whole_key(_erasure) THEN erasure_of(_letters, _erasure.key)
                        ELSE erasure_of(_letters, _partition => 0, _offsets => _copies.offsets) END;
    PERFORM erase_unappended(_letters, _of_letters, _is_preview), erase_from_topic(_letters, _of_letters, _is_preview);
  END LOOP;
  records := records + erase_from_topic(_topic, _erasure, _is_preview);
END
$$;

-- erase_unappended (private): deletes the selected delayed records, and moves the selected records of the outbox to the log.
--
-- Returns:   pending  the selected records of the outbox that are not in the log afterwards: all in a preview, and otherwise those
--              that had a used idempotency key; delayed.
-- Errors:    as refuse_erasure(), if a schedule has the key or an open SRWV transaction has a selected record.
-- Tables:    schedule_definitions, srwv_transaction_writes, dropped_records (read), and as drop_delayed_records() and flush_outbox().
--
-- Such records have no offset yet, and their append time is now or their due time. A delayed record must also have been published
-- within the period, or the erasure of a bad deployment would take all earlier reminders. A lock on a row of the outbox would
-- stall the relay for all topics.
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_unappended(
  _topic pgcursus_internal.topic_definitions, _erasure pgcursus_internal.erasure, _is_preview boolean,
  OUT pending bigint, OUT delayed bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _partitions CONSTANT int[] := ARRAY(SELECT n - 1 FROM generate_subscripts(_erasure.scopes, 1) n WHERE upper_inf(_erasure.scopes[n]));
  _key        CONSTANT bytea := _erasure.key;
  _is_now     CONSTANT boolean := _erasure.period @> clock_timestamp();
  _ids        bigint[];
  _waiting    record;
BEGIN
  PERFORM refuse_erasure(_topic.name, format('schedule "%s" publishes records with this key. Remove it first', s.name))
     FROM schedule_definitions s
    WHERE s.topic_id = _topic.topic_id AND s.key = _key AND _partitions <> '{}';
  PERFORM refuse_erasure(_topic.name, format('open SRWV transaction "%s" has a selected record. Try again when it has ended',
                                             w.transaction_id))
     FROM srwv_transaction_writes w
    WHERE w.log_id = _topic.log_id AND (_key IS NULL OR w.key = _key) AND w.partition = ANY (_partitions) AND _is_now;

  _ids := ARRAY(SELECT d.id
                  FROM (SELECT k.* FROM delayed_records k WHERE k.log_id = _topic.log_id AND k.key IS NOT NULL AND sha256(k.key) = sha256(_key)
                         UNION ALL
                        SELECT a.* FROM delayed_records a WHERE a.log_id = _topic.log_id AND a.partition >= 0 AND _key IS NULL AND _partitions <> '{}') d
                 WHERE d.partition = ANY (_partitions) AND _erasure.period @> greatest(d.deliver_at, clock_timestamp())
                   AND _erasure.period @> d.staged_at);
  delayed := CASE WHEN _is_preview THEN cardinality(_ids) ELSE drop_delayed_records(_topic.log_id, _ids) END::bigint;

  pending := 0;
  FOR _waiting IN
    SELECT p.partition, array_agg(coalesce(o.delayed_id, o.id)) FILTER (WHERE NOT is_kept_tombstone(_erasure, o.payload)) AS ids
      FROM unnest(_partitions) AS p (partition), unrelayed_records(_topic.log_id, p.partition) o
     WHERE (_key IS NULL OR o.key = _key) AND _is_now
     GROUP BY p.partition
     ORDER BY p.partition
  LOOP
    IF _is_preview THEN
      pending := pending + coalesce(cardinality(_waiting.ids), 0);
      CONTINUE;
    END IF;
    PERFORM flush_outbox(_topic.log_id, _waiting.partition);
    PERFORM refuse_erasure(_topic.name, 'a selected record cannot leave the outbox yet. Try again after the commit')
       FROM unrelayed_records(_topic.log_id, _waiting.partition) o
      WHERE (_key IS NULL OR o.key = _key) AND o.xid = pg_current_xact_id();
    pending := pending + (SELECT count(*) FROM dropped_records d WHERE d.log_id = _topic.log_id AND d.id = ANY (_waiting.ids));
  END LOOP;
END
$$;

-- erase_from_topic (private): erases the selected records of one topic's log, and their copies in its queues and sinks.
--
-- Returns:   the records that the view records shows, and those that only the queues or their histories still have.
-- Errors:    as find_erased_batches().
-- Tables:    partition_states (locked), and as find_erased_copies(), erase_jobs(), erase_outcomes_of_letters(), erase_sink_errors(),
--            erase_from_rows() and erase_job_history().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_from_topic(
  _topic pgcursus_internal.topic_definitions, _erasure pgcursus_internal.erasure, _is_preview boolean)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _count   bigint := (SELECT count(*) FROM (SELECT FROM find_erased_attempts(_erasure) a GROUP BY a.job_id HAVING bool_and(a.is_last_trace)) j);
  _batches erased_batch[];
  _found   record;
  _copied  bigint[];
BEGIN
  FOR _partition IN 0 .. _topic.partition_count - 1 LOOP
    CONTINUE WHEN isempty(_erasure.scopes[_partition + 1]);
    IF NOT _is_preview THEN  -- excludes moves, compaction, retention and uploads
      PERFORM FROM partition_states p WHERE p.log_id = _topic.log_id AND p.partition = _partition FOR NO KEY UPDATE;
    END IF;
    _batches := find_erased_batches(_topic, _partition, _erasure);
    SELECT coalesce(range_agg(b.offsets), '{}') AS offsets, coalesce(range_agg(b.offsets) FILTER (WHERE b.is_visible), '{}') AS visible,
           coalesce(range_agg(b.tombstones), '{}') AS tombstones
      INTO _found
      FROM unnest(_batches) b;
    _copied := ARRAY(SELECT DISTINCT c.record_offset FROM find_erased_copies(_erasure, _partition) c);
    _count := _count + count_offsets(_found.visible) + (SELECT count(*) FROM unnest(_copied) o WHERE NOT _found.visible @> o);
    CONTINUE WHEN _is_preview;
    PERFORM erase_jobs(g.group_id, _partition, _erasure, _found.offsets) FROM queues_of_topic(_topic.name) g;
    PERFORM strip_tombstone_jobs(_partition, _erasure) WHERE _erasure.keeps_tombstones;
    PERFORM erase_outcomes_of_letters(_topic, _found.offsets) WHERE _topic.dead_letters_of IS NOT NULL AND _partition = 0;
    PERFORM erase_sink_errors(_topic, _partition, _found.offsets + _found.tombstones);
    PERFORM erase_from_rows(_topic, _partition, _batches) WHERE _batches <> '{}';
  END LOOP;
  PERFORM erase_job_history(_erasure) WHERE NOT _is_preview;
  RETURN _count;
END
$$;

-- erase_sink_errors (private): replaces the errors of sink connectors that may quote an erased record.
--
-- Arguments: _topic, _partition; _offsets  the erased records.
-- Tables:    connector_definitions (written), partition_states (read).
--
-- An error begins as describe_sink_batch() writes it. If retention has removed its records, they may have had the key. changed_at
-- keeps a step that is running from storing its error.
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_sink_errors(_topic pgcursus_internal.topic_definitions, _partition int, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _prefix CONSTANT text := format('topic "%s", partition %s, ', _topic.name, _partition);
BEGIN
  UPDATE connector_definitions c
     SET error = format('%s%s: %s', _prefix, e.parts[1], erased_job_error()), changed_at = clock_timestamp()
    FROM (SELECT o.name, regexp_match(substr(o.error, length(_prefix) + 1), '^(offsets? ([0-9]+)(?: to ([0-9]+))?): ') AS parts
            FROM connector_definitions o
           WHERE o.name >= '' AND starts_with(o.error, _prefix)) e  -- the name selects the index
   WHERE c.name = e.name
     AND (_offsets && int8range(e.parts[2]::bigint, coalesce(e.parts[3], e.parts[2])::bigint, '[]')
          OR e.parts[2]::bigint < (SELECT p.log_start_offset FROM partition_states p WHERE p.log_id = _topic.log_id AND p.partition = _partition));
END
$$;

-- Erasing chosen records of a topic, with all their copies.
--
-- Problem
--   A record is not only in the log. It may wait in delayed_records or in the outbox, a queue may have copied it, and it
--   may have become a dead letter, which other queues copy in turn. While the caller's transaction is open, the relay and
--   the workers would keep making copies. Some copies are beyond the reach of SQL.
--
-- Design
--   erase_records() first locks out all that copy records: the topic's queues, and through the topic's row also new
--   queues and nack_record(). It then calls erase_from_topic() for each dead-letter topic and for the topic itself. That
--   follows a record's way, so that none can slip past: from delayed_records through the outbox to the log.
--
--   erasure/selection.sql decides which records and copies are meant. erasure/jobs.sql removes them from the queues, and
--   erasure/batches.sql from the log. A preview runs the same searches and checks, and skips the locks and the changes.
--
-- Invariants
--   * A copy that cannot be erased raises an error, which undoes the whole call.
--   * Copies are selected before their originals are erased, because is_erased_copy() compares the two.
--   * A partition is locked against appends only if the outbox has a selected record for it, or it has the aggregate.
--   * No audit event and no message has the key.

-- erase_as: implements erase() for the role that _ticket proves; see authorize_administrator().
--
-- Arguments: _has_key  whether the caller has passed a key.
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
  IF (_has_key AND _key IS NULL) OR _since IS NULL OR _until IS NULL THEN  -- a failed lookup must not widen the selection
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', HINT = 'Omit an argument that is not to restrict the selection.',
      MESSAGE = format('cannot erase from topic "%s": %s is null', _topic,
                       CASE WHEN _since IS NULL THEN 'since' WHEN _until IS NULL THEN 'until' ELSE 'the key' END);
  END IF;
  SELECT e.* INTO records, delayed, dead_letters
    FROM erase_records(_topic, _key, _partition, _offsets, nullif(_since, '-infinity'), nullif(_until, 'infinity'), _is_preview) e;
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
-- Tables:    as lock_for_erasure() and erase_from_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_records(
  _topic text, _key bytea, _partition int, _offsets bigint[], _since timestamptz, _until timestamptz, _is_preview boolean,
  OUT records bigint, OUT delayed bigint, OUT dead_letters bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _found   topic_definitions;
  _letters topic_definitions;
  _erasure erasure;
  _copies  record;
BEGIN
  PERFORM FROM batch_storage_guard;
  IF _is_preview IS FALSE THEN
    PERFORM lock_for_erasure(_topic);
  END IF;
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  PERFORM check_erasure_arguments(_found, _key, _partition, _offsets, _since, _until, _is_preview);
  _erasure := erasure_of(_found, _key, _partition, _offsets, _since, _until);

  dead_letters := 0;
  FOR _letters IN SELECT l.* FROM unnest('{.dlq,.DLQ}'::text[]) AS s (suffix), dead_letter_topic_of(_topic, s.suffix) l LOOP
    IF NOT _is_preview THEN
      PERFORM lock_for_erasure(_letters.name);
      PERFORM flush_outbox(_letters.log_id, 0) WHERE EXISTS (SELECT FROM unrelayed_records(_letters.log_id, 0));
    END IF;
    _copies := find_erased_letters(_erasure, _letters.log_id);
    dead_letters := dead_letters + _copies.letter_count;
    IF NOT _is_preview THEN
      PERFORM erase_job_outcomes(_found.log_id, _copies.job_ids);
    END IF;
    PERFORM erase_from_topic(_letters, CASE WHEN is_whole_key(_erasure) THEN erasure_of(_letters, _key)
                                            ELSE erasure_of(_letters, _partition => 0, _offsets => _copies.offsets) END, _is_preview);
  END LOOP;
  SELECT e.records, e.delayed INTO records, delayed FROM erase_from_topic(_found, _erasure, _is_preview) e;

  IF NOT _is_preview THEN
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

-- lock_for_erasure (private): waits for the transactions that may copy a topic's records, and excludes new ones.
--
-- Errors:    invalid_transaction_state above READ COMMITTED, where their copies would stay hidden.
-- Tables:    topic_definitions (locked), and as lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_for_erasure(_topic text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state', HINT = 'Use a READ COMMITTED transaction.',
      MESSAGE = format('cannot erase from topic "%s" at isolation level %s', _topic,
                       upper(current_setting('transaction_isolation') COLLATE "C"));
  END IF;
  PERFORM FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  PERFORM lock_group(q.name) FROM (SELECT g.name FROM queues_of_topic(_topic) g ORDER BY g.name) q;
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

-- erase_from_topic (private): erases the selected records of one topic, and the copies in its queues.
--
-- Errors:    as refuse_erasure() and find_erased_batches().
-- Tables:    stream_versions, stream_snapshots (written), partition_states (locked), and as erase_unappended(), erase_jobs(),
--            erase_outcomes_of_letters() and erase_from_rows().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_from_topic(
  _topic pgcursus_internal.topic_definitions, _erasure pgcursus_internal.erasure, _is_preview boolean,
  OUT records bigint, OUT delayed bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _batches erased_batch[];
  _offsets int8multirange;
BEGIN
  SELECT u.pending, u.delayed INTO records, delayed FROM erase_unappended(_topic, _erasure, _is_preview) u;
  IF _topic.event_sourcing AND NOT _is_preview THEN
    -- Otherwise a writer could append the next version of the stream. Versions go first, as save_snapshot() locks one.
    PERFORM lock_partition(_topic.log_id, stream_partition(_topic, _erasure.key));
    DELETE FROM stream_versions v WHERE v.log_id = _topic.log_id AND v.stream_key = short_key(_erasure.key);
    DELETE FROM stream_snapshots s WHERE s.log_id = _topic.log_id AND s.stream_key = short_key(_erasure.key);
  END IF;

  FOR _partition IN 0 .. _topic.partition_count - 1 LOOP
    CONTINUE WHEN isempty(_erasure.scopes[_partition + 1]);
    IF NOT _is_preview THEN  -- excludes moves, compaction, retention and uploads
      PERFORM FROM partition_states p WHERE p.log_id = _topic.log_id AND p.partition = _partition FOR NO KEY UPDATE;
    END IF;
    _batches := find_erased_batches(_topic, _partition, _erasure);
    SELECT records + coalesce(sum(count_offsets(b.offsets)) FILTER (WHERE b.is_visible), 0)::bigint, coalesce(range_agg(b.offsets), '{}')
      INTO records, _offsets
      FROM unnest(_batches) b;
    IF NOT _is_preview THEN
      PERFORM erase_jobs(g.group_id, _partition, _erasure, _offsets) FROM queues_of_topic(_topic.name) g;
      PERFORM erase_outcomes_of_letters(_topic, _offsets) WHERE _topic.dead_letters_of IS NOT NULL AND _partition = 0;
      PERFORM erase_from_rows(_topic, _partition, _batches) WHERE _batches <> '{}';
    END IF;
  END LOOP;
END
$$;

-- erase_unappended (private): deletes the delayed records of a key, and moves those in the outbox to the log.
--
-- Returns:   pending  for a preview, the selected records in the outbox; otherwise 0; delayed.
-- Errors:    as refuse_erasure(), if a schedule or an open SRWV transaction has the key.
-- Tables:    schedule_definitions, srwv_transaction_writes (read), and as drop_delayed_records() and flush_outbox().
--
-- Such records have no offset and no append time yet, so only a key selects them. A lock on a row of the outbox would
-- stall the relay for all topics.
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_unappended(
  _topic pgcursus_internal.topic_definitions, _erasure pgcursus_internal.erasure, _is_preview boolean,
  OUT pending bigint, OUT delayed bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _partitions CONSTANT int[] := ARRAY(SELECT n - 1 FROM generate_subscripts(_erasure.scopes, 1) n
                                       WHERE upper_inf(_erasure.scopes[n]) AND _erasure.key IS NOT NULL);
  _ids        bigint[];
  _waiting    record;
BEGIN
  PERFORM refuse_erasure(_topic.name, format('schedule "%s" publishes records with this key. Remove it first', s.name))
     FROM schedule_definitions s
    WHERE s.topic_id = _topic.topic_id AND s.key = _erasure.key AND _partitions <> '{}';
  PERFORM refuse_erasure(_topic.name, format('open SRWV transaction "%s" has a record with this key. Try again when it has ended',
                                             w.transaction_id))
     FROM srwv_transaction_writes w
    WHERE w.log_id = _topic.log_id AND w.key = _erasure.key AND w.partition = ANY (_partitions);

  _ids := ARRAY(SELECT d.id FROM delayed_records d
                 WHERE d.log_id = _topic.log_id AND d.key IS NOT NULL AND sha256(d.key) = sha256(_erasure.key)
                   AND d.partition = ANY (_partitions) AND _erasure.period @> greatest(d.deliver_at, clock_timestamp()));
  delayed := CASE WHEN _is_preview THEN cardinality(_ids) ELSE drop_delayed_records(_topic.log_id, _ids) END::bigint;

  pending := 0;
  FOR _waiting IN
    SELECT p.partition, count(*) AS record_count
      FROM unnest(_partitions) AS p (partition), unrelayed_records(_topic.log_id, p.partition) o
     WHERE o.key = _erasure.key AND _erasure.period @> clock_timestamp()
     GROUP BY p.partition
     ORDER BY p.partition
  LOOP
    IF _is_preview THEN
      pending := pending + _waiting.record_count;
    ELSE
      PERFORM flush_outbox(_topic.log_id, _waiting.partition);
      PERFORM refuse_erasure(_topic.name, 'a record with this key cannot leave the outbox yet. Try again after the commit')
         FROM unrelayed_records(_topic.log_id, _waiting.partition) o
        WHERE o.key = _erasure.key AND o.xid = pg_current_xact_id();
    END IF;
  END LOOP;
END
$$;

-- queues_of_topic (private): returns the queues that consume a topic.
--
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queues_of_topic(_topic text)
RETURNS SETOF pgcursus_internal.group_definitions
LANGUAGE sql STABLE
AS $$
  SELECT g.* FROM pgcursus_internal.group_definitions g WHERE g.registered AND g.selector = 'queue' AND _topic = ANY (g.topics)
$$;

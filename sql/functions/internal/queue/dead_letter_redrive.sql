-- Redriving and discarding dead letters.
--
-- Problem
--   An operator returns dead letters to the queue in which they failed. Publishing them to the source topic again would
--   deliver them to all its other groups too, and the original records may have been removed by retention.
--
-- Design
--   settle_dead_letters() reads the dead-letter topic in chunks, and records in redrive_progress which offsets the
--   queue has handled. To discard a job, it only changes the job's outcome. To redrive one, redrive_records() copies
--   the dead letter into job_copies, and insert_copied_deliveries() makes it available at its original offset.
--   Workers read that copy instead of the log, and forget_job_copies() deletes it when the job is settled.
--
-- Invariants
--   * settle_dead_letters() holds the consumer lock of partition -1, which serializes the calls for a queue and topic.
--     redrive_records() then locks the affected partitions in ascending order.
--   * redrive_records() returns only a dead letter with a valid signature, and never a job that is cancelled or
--     discarded.
--   * A job is redriven only to an offset that the queue has passed or the log no longer has, and at which the queue
--     has no other job (redrive_records()).
--   * No row of queue_deliveries starts within the span of another. insert_copied_deliveries() splits such rows
--     first.

-- settle_dead_letters_as: implements redrive() and discard() for the role that _ticket proves; see verified_caller().
--
-- Arguments: _action, _ids  as in settle_dead_letters().
CREATE OR REPLACE FUNCTION pgcursus_internal.settle_dead_letters_as(
  _ticket text, _name text, _topic_name text, _action text, _ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _topic   CONSTANT pgcursus_internal.topic_definitions := worker_topic(_caller, _name, _topic_name);
  _group   pgcursus_internal.group_definitions;
  _letters pgcursus_internal.topic_definitions;
  _result  pg_catalog.record;
BEGIN
  IF _action IS NULL OR _action NOT IN ('redrive', 'discard') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid action "%s"', _action);
  ELSIF _topic.is_packed THEN
    PERFORM fail_packed_queue(_topic.name);
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_name));
  SELECT g.* INTO _group
    FROM group_definitions g
   WHERE g.name = _name AND g.registered AND g.selector = 'queue' AND _topic.name = ANY (g.topics);
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('group "%s" is not a work queue of topic "%s"', _name, _topic.name),
      HINT = 'The view pgcursus.queues lists the queues. Pass the source topic, not its dead-letter topic.';
  ELSIF topic_of_log(_topic.log_id) IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('topic "%s" was deleted or truncated concurrently', _topic.name), HINT = 'Retry the transaction.';
  END IF;
  PERFORM force_synchronous_commit();
  SELECT t.* INTO _letters FROM dead_letter_topic_of(_topic.name) t;
  IF NOT FOUND THEN
    RETURN 0::bigint;
  END IF;
  PERFORM readable_topic(_caller, 'fetch', _letters.name, NULL);
  _result := settle_dead_letters(_group, _topic, _letters.log_id, _action, _ids, NULL, NULL, may_publish(_caller, _topic));
  IF _result.skipped > 0 THEN
    RAISE WARNING '% dead letters of group "%" remain in topic "%"', _result.skipped, _group.name, _letters.name
      USING DETAIL = 'The queue has not settled their offsets since it was rewound or its topic was re-created, '
                     'their jobs were cancelled, or a client has written them to the dead-letter topic.';
  END IF;
  RETURN _result.settled;
END
$$;

-- settle_dead_letters: redrives or discards a queue's dead letters, oldest first; see redrive() and discard().
--
-- Arguments: _group, _topic  the queue, which the caller has locked in shared mode, and the source topic;
--            _action  redrive; discard; or rewind, which settles those of the jobs that an offset reset has returned;
--            _ids  as in selected_dead_letters();
--            _before  an offset of the dead-letter topic; NULL: its end;
--            _enough  stop after about this many jobs; NULL: no limit;
--            _may_write  as in cancel_queue_job().
-- Returns:   settled, skipped  counts, as in redrive_records();
--            continue_before  NULL if all were examined; else the _before with which to continue;
--            settled_ids  those of _ids that it has settled.
-- Tables:    redrive_progress, job_outcomes (written), and as flush_outbox() and redrive_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.settle_dead_letters(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _letters_log_id bigint,
  _action text, _ids bigint[], _before bigint, _enough bigint, _may_write boolean,
  OUT settled bigint, OUT skipped bigint, OUT continue_before bigint, OUT settled_ids bigint[])
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _wanted bigint[] := _ids;  -- those not found yet
  _first  bigint;
  _done   int8multirange;
  _range  int8range;
  _from   bigint;
  _seen   record;
  _step   record;
BEGIN
  settled := 0;
  skipped := 0;
  -- A job counts as dead as soon as its dead letter is in the outbox.
  IF EXISTS (SELECT FROM unrelayed_records(_letters_log_id, 0)) THEN
    PERFORM flush_outbox(_letters_log_id, 0);
  END IF;
  -- This lock serializes concurrent calls, and covers the partitions without a position; see lock_queue_partition().
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group.group_id, _topic.log_id, -1));
  SELECT t.earliest_offset, least(t.committed_limit, _before) INTO _first, _before FROM partition_tail(_letters_log_id, 0) t;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  _done := int8multirange(int8range(0, _first)) + coalesce(
    (SELECT p.offsets FROM redrive_progress p WHERE p.log_id = _letters_log_id AND p.group_name = _group.name), '{}');
  SELECT min(coalesce((SELECT o.letter_from
                         FROM job_outcomes o
                        WHERE o.log_id = _topic.log_id AND o.job_id = u.id AND o.group_id = _group.group_id
                          AND o.outcome = 'dead'), 0))
    INTO _first
    FROM unnest(_ids) AS u (id);

  <<ranges>>
  FOR _range IN SELECT unnest(int8multirange(int8range(least(coalesce(_first, 0), _before), _before)) - _done) LOOP
    _from := lower(_range);
    WHILE _from < upper(_range) LOOP
      EXIT ranges WHEN _wanted = '{}';
      IF settled >= _enough THEN
        continue_before := _before;
        EXIT ranges;
      END IF;
      _seen := visible_offsets(_letters_log_id, 0, _from, upper(_range), CASE WHEN _ids IS NULL THEN 1000 ELSE 100 END, 16777216);
      EXIT WHEN _seen.next_offset <= _from;  -- an open transaction
      IF _action = 'redrive' THEN
        SELECT r.* INTO _step FROM redrive_records(_group, _topic, _letters_log_id, _seen.offsets, _ids) r;
      ELSIF _action = 'rewind' THEN
        SELECT r.* INTO _step FROM rewound_dead_letters(_group, _topic, _letters_log_id, _seen.offsets) r;
      ELSE
        SELECT coalesce(range_agg(int8range(l.record_offset, l.record_offset + 1)), '{}') AS handled,
               array_agg(l.job_id) FILTER (WHERE l.is_genuine) AS job_ids, int8multirange() AS skipped
          INTO _step
          FROM selected_dead_letters(_group.name, _topic.name, _letters_log_id, _seen.offsets, _ids) l;
        UPDATE job_outcomes o SET outcome = 'discarded', releases_key = _may_write
         WHERE o.log_id = _topic.log_id AND o.job_id = ANY (_step.job_ids) AND o.group_id = _group.group_id
           AND o.outcome = 'dead';
      END IF;
      settled := settled + count_offsets(_step.handled);
      skipped := skipped + count_offsets(_step.skipped);
      IF _ids IS NULL THEN
        _done := _done + (int8multirange(int8range(_from, _seen.next_offset)) - _step.skipped);
      ELSIF _step.job_ids IS NOT NULL THEN
        _done := _done + _step.handled;
        settled_ids := settled_ids || _step.job_ids;
        _wanted := ARRAY(SELECT unnest(_wanted) EXCEPT SELECT unnest(_step.job_ids));
      END IF;
      _from := _seen.next_offset;
    END LOOP;
  END LOOP;

  INSERT INTO redrive_progress VALUES (_letters_log_id, _group.name, _done)
      ON CONFLICT (log_id, group_name) DO UPDATE SET offsets = excluded.offsets;
  IF settled > 0 AND _action <> 'rewind' THEN
    PERFORM audit(_action, 'group', _group.name,
                  jsonb_strip_nulls(jsonb_build_object('topic', _topic.name, 'records', settled, 'ids', _ids[:100])));
    PERFORM notify_brokers('control', 'group ' || _group.name);  -- wake waiting share consumers
  END IF;
END
$$;

-- copied_offsets: like visible_offsets(), for the records that redrive() has returned to a queue.
--
-- Tables:    job_copies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.copied_offsets(
  _group_id bigint, _log_id bigint, _partition int, _from bigint, _end bigint, _max_count bigint, _max_bytes bigint)
RETURNS TABLE (offsets int8multirange, next_offset bigint, byte_count bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT coalesce(range_agg(int8range(n.record_offset, n.record_offset + 1)), '{}'),
         coalesce(max(n.record_offset) + 1, _end), coalesce(sum(n.byte_count), 0)
    FROM (SELECT r.record_offset, r.byte_count, row_number() OVER earlier AS ordinal, sum(r.byte_count) OVER earlier AS total
            FROM pgcursus_internal.job_copies r
           WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id
             AND r.record_offset >= _from AND r.record_offset < _end
          WINDOW earlier AS (ORDER BY r.record_offset)
           ORDER BY r.record_offset
           LIMIT _max_count) n
   WHERE n.ordinal = 1 OR n.total <= _max_bytes
$$;

-- fetch_job_copies: returns a queue's redriven records from _first to _last as one batch, for a share consumer.
--
-- Returns:   columns as in record_batches; no row if the records have been settled meanwhile.
-- Tables:    group_definitions, job_copies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_job_copies(
  _group text, _log_id bigint, _partition int, _first bigint, _last bigint)
RETURNS TABLE (
  record_count int, end_offset bigint, offset_deltas int[], payloads bytea[], keys bytea[], timestamps bigint[],
  event_types text[], schema_versions bigint[], aggregate_versions bigint[], metadata text[], event_ids text[],
  payload_digests text[], headers bytea[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT count(*)::int, partition_end(_log_id, _partition), array_agg((r.record_offset - _first)::int),
         array_agg(r.payload), array_agg(r.key), array_agg(r.unix_ms), array_agg(r.event_type),
         array_agg(r.schema_version), array_agg(r.aggregate_version), array_agg(r.metadata), array_agg(r.event_id),
         array_agg(r.payload_digest), array_agg(r.headers)
    FROM (SELECT c.*
            FROM job_copies c
           WHERE c.log_id = _log_id AND c.partition = _partition AND c.record_offset BETWEEN _first AND _last
             AND c.group_id = (SELECT g.group_id FROM group_definitions g WHERE g.name = _group)
           ORDER BY c.record_offset) r
  HAVING count(*) > 0
$$;

-- forget_job_copies: deletes the copies of redriven records that have been settled.
--
-- Arguments: _row  their row of queue_deliveries; _offsets  some of its offsets.
-- Tables:    job_copies (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.forget_job_copies(
  _row pgcursus_internal.queue_deliveries, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  DELETE FROM job_copies r
   WHERE r.log_id = _row.log_id AND r.partition = _row.partition AND r.group_id = _row.group_id
     AND r.record_offset >= lower(_offsets) AND r.record_offset < upper(_offsets) AND _offsets @> r.record_offset;
END
$$;

-- insert_copied_deliveries: makes copied records available to a queue, at offsets where it has no job.
--
-- Tables:    queue_deliveries, queue_changes, queue_positions (written), and as apply_queue_changes().
--
-- No row may start within the range of another, so rows that span one of the offsets are split first. The caller holds
-- the partition's consumer_lock_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.insert_copied_deliveries(
  _group_id bigint, _log_id bigint, _partition int, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _first    bigint;
  _row      queue_deliveries;
  _range    int8range;
  _position queue_positions;
BEGIN
  LOOP  -- repeated, because a concurrent acknowledgement may replace a row by others
    FOR _first IN
      SELECT d.first_offset
        FROM queue_deliveries d
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
         AND d.first_offset < upper(_offsets) AND int8range(d.first_offset, upper(d.offsets)) && _offsets
         AND d.first_offset >= coalesce((SELECT f.first_offset FROM delivery_before(_group_id, _log_id, _partition, lower(_offsets)) f),
                                        lower(_offsets))
       ORDER BY d.first_offset
    LOOP
      SELECT d.* INTO _row
        FROM queue_deliveries d
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset = _first
         FOR UPDATE;
      CONTINUE WHEN NOT FOUND;
      PERFORM remove_delivery(_row);
      FOREACH _range IN ARRAY ARRAY(SELECT unnest(_row.offsets)) LOOP
        _row.offsets := int8multirange(_range);
        _row.first_offset := lower(_range);
        PERFORM insert_delivery(_row);
      END LOOP;
    END LOOP;
    EXIT WHEN NOT FOUND;
  END LOOP;
  WITH redriven AS (
    INSERT INTO queue_deliveries (log_id, partition, group_id, first_offset, delivery_count, offsets, has_copy)
    SELECT _log_id, _partition, _group_id, lower(u.r), 0, int8multirange(u.r), true FROM unnest(_offsets) AS u (r)
    RETURNING first_offset, offsets, available_at
  )
  INSERT INTO queue_changes (log_id, partition, group_id, span, available_at)
  SELECT _log_id, _partition, _group_id, delivery_span(r.first_offset, r.offsets), r.available_at FROM redriven r;
  -- Lookups by offset do not read queue_changes, and the rows may be wider than any other.
  SELECT q.* INTO _position FROM queue_position(_group_id, _log_id, _partition) q;
  IF FOUND THEN
    _position := apply_queue_changes(_position);
    _position.is_keyed := false;
    PERFORM store_queue_position(_position);
  END IF;
END
$$;

-- redrive_records (private): returns a queue's dead letters among some offsets of a dead-letter topic to that queue.
--
-- Arguments: _group, _topic  the queue and the source topic; _letters_log_id, _offsets  where to look;
--            _ids  as in selected_dead_letters().
-- Returns:   handled  their offsets; job_ids  their IDs; skipped  the offsets of selected dead letters that cannot be
--            returned now, or that have no valid signature.
-- Tables:    job_copies, job_outcomes (written), queue_positions, partition_states (read), and as
--            selected_dead_letters() and insert_copied_deliveries().
--
-- A dead letter keeps its source offset, so the queue must have passed that offset and have no job there. That holds
-- unless the queue was rewound or the topic re-created. A rewind can also leave the dead letter of a job that is
-- cancelled later. Only the partitions that have dead letters are locked.
CREATE OR REPLACE FUNCTION pgcursus_internal.redrive_records(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _letters_log_id bigint,
  _offsets int8multirange, _ids bigint[], OUT handled int8multirange, OUT job_ids bigint[], OUT skipped int8multirange)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _added_headers CONSTANT int := 8;  -- by copy_dead_letters(), including the signature
  _part record;
BEGIN
  handled := '{}';
  skipped := '{}';
  PERFORM share_lock_table(_topic.partition_count);
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group.group_id, _topic.log_id, p.partition))
     FROM (SELECT DISTINCT l.source_partition AS partition
             FROM selected_dead_letters(_group.name, _topic.name, _letters_log_id, _offsets, _ids) l
            ORDER BY 1) p
    WHERE p.partition < _topic.partition_count;
  FOR _part IN
    WITH letters AS MATERIALIZED (
      SELECT l.* FROM selected_dead_letters(_group.name, _topic.name, _letters_log_id, _offsets, _ids) l
    ), copies AS (
      INSERT INTO job_copies AS c
      SELECT _topic.log_id, l.source_partition, _group.group_id, l.source_offset, _letters_log_id, l.record_offset,
             l.unix_ms, l.byte_count, l.key, l.payload, l.event_type, l.metadata, drop_last_headers(l.headers, _added_headers),
             l.schema_version, l.aggregate_version, l.event_id, l.payload_digest, l.job_id
        FROM letters l
        JOIN partition_states p ON p.log_id = _topic.log_id AND p.partition = l.source_partition
        LEFT JOIN LATERAL queue_position(_group.group_id, p.log_id, p.partition) q ON true
       WHERE l.is_genuine AND l.source_offset < greatest(q.next_offset, p.earliest_offset)
         AND NOT EXISTS (SELECT FROM delivery_at(_group.group_id, p.log_id, p.partition, l.source_offset))
         AND NOT EXISTS (SELECT
                           FROM job_outcomes o
                          WHERE o.log_id = p.log_id AND o.job_id = l.job_id AND o.group_id = _group.group_id
                            AND o.outcome IN ('cancelled', 'discarded')
                         OFFSET 0)
       ORDER BY l.record_offset
          ON CONFLICT DO NOTHING
      RETURNING c.partition, c.record_offset, c.letter_offset, c.job_id
    ), outcomes AS (  -- these locate the jobs by ID, even if the log no longer has them
      INSERT INTO job_outcomes
      SELECT DISTINCT ON (c.job_id) _topic.log_id, c.job_id, _group.group_id, c.partition, c.record_offset, 'redriven', 0, NULL,
             c.letter_offset
        FROM copies c
       WHERE c.job_id IS NOT NULL
          ON CONFLICT (log_id, job_id, group_id)
          DO UPDATE SET (outcome, letter_from) = (excluded.outcome, excluded.letter_from)
    )
    SELECT c.partition, range_agg(int8range(c.letter_offset, c.letter_offset + 1)) AS letters,
           range_agg(int8range(c.record_offset, c.record_offset + 1)) AS offsets, array_agg(c.job_id) AS job_ids
      FROM copies c
     GROUP BY c.partition
     UNION ALL
    SELECT NULL, range_agg(int8range(l.record_offset, l.record_offset + 1)), NULL, NULL
      FROM letters l
     WHERE l.record_offset NOT IN (SELECT c.letter_offset FROM copies c)
  LOOP
    IF _part.partition IS NULL THEN
      skipped := coalesce(_part.letters, '{}');
    ELSE
      PERFORM insert_copied_deliveries(_group.group_id, _topic.log_id, _part.partition, _part.offsets);
      handled := handled + _part.letters;
      job_ids := job_ids || _part.job_ids;
    END IF;
  END LOOP;
END
$$;

-- rewound_dead_letters (private): finds the dead letters among some offsets whose jobs an offset reset has returned to the queue.
--
-- Returns:   as redrive_records(); skipped has the queue's other dead letters.
-- Tables:    job_outcomes (read), and as selected_dead_letters() and visible_offsets().
--
-- A job whose record compaction has removed cannot run from the log, so it stays dead.
CREATE OR REPLACE FUNCTION pgcursus_internal.rewound_dead_letters(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _letters_log_id bigint,
  _offsets int8multirange, OUT handled int8multirange, OUT job_ids bigint[], OUT skipped int8multirange)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
BEGIN
  SELECT coalesce(range_agg(l.span) FILTER (WHERE l.is_rewound), '{}'), coalesce(range_agg(l.span) FILTER (WHERE NOT l.is_rewound), '{}')
    INTO handled, skipped
    FROM (SELECT int8range(s.record_offset, s.record_offset + 1) AS span,
                 EXISTS (SELECT
                           FROM job_outcomes o
                          WHERE o.log_id = _topic.log_id AND o.job_id = s.job_id AND o.group_id = _group.group_id
                            AND o.outcome = 'rewound' AND o.letter_from <= s.record_offset
                            AND NOT isempty((visible_offsets(o.log_id, o.partition, o.record_offset, o.record_offset + 1, 1, 1)).offsets)
                         OFFSET 0) AS is_rewound
            FROM selected_dead_letters(_group.name, _topic.name, _letters_log_id, _offsets, NULL) s
          OFFSET 0) l;
END
$$;

-- selected_dead_letters (private): returns a queue's dead letters among some offsets of a dead-letter topic.
--
-- Arguments: _ids  only those of these jobs; NULL: all.
-- Returns:   the columns of stored_records() with the job's partition, offset and ID;
--            is_genuine  as is_dead_letter().
-- Tables:    as stored_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.selected_dead_letters(
  _group text, _topic text, _letters_log_id bigint, _offsets int8multirange, _ids bigint[])
RETURNS TABLE (
  record_offset bigint, unix_ms bigint, byte_count int, key bytea, payload bytea, event_type text, metadata text,
  headers bytea, schema_version bigint, aggregate_version bigint, event_id text, payload_digest text,
  source_partition int, source_offset bigint, job_id bigint, is_genuine boolean)
LANGUAGE sql STABLE
AS $$
  SELECT r.*, substring(h ->> '__dlq.errors.partition' FROM '^[0-9]{1,9}$')::int,
         substring(h ->> '__dlq.errors.offset' FROM '^[0-9]{1,18}$')::bigint, pgcursus_internal.dead_letter_id(h),
         pgcursus_internal.is_dead_letter(
           pgcursus_internal.topic_of_log(_letters_log_id), _topic, r.key, r.payload, r.event_type, r.metadata, r.headers,
           r.schema_version, r.aggregate_version, r.event_id, r.payload_digest)
    FROM (SELECT s.*
            FROM pgcursus_internal.stored_records(_letters_log_id, 0, _offsets) s
           WHERE _ids IS NULL OR pgcursus_internal.may_be_letter_of(s.headers, _ids)
          OFFSET 0) r,  -- OFFSET 0 filters before the headers are decoded
         pgcursus_internal.headers_of(r.headers) h
   WHERE h ->> '__dlq.errors.group' = _group AND h ->> '__dlq.errors.topic' = _topic
     AND (_ids IS NULL OR pgcursus_internal.dead_letter_id(h) = ANY (_ids))
$$;

-- may_be_letter_of (private): false if the headers of a dead letter certainly name none of these jobs.
--
-- Decoding headers is slow, so it reads the value that follows the encoded key; see encoded_header(). It returns true if
-- that key is missing or occurs twice.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_be_letter_of(_headers bytea, _ids bigint[])
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _key  CONSTANT bytea := bytea '__dlq.job.id';
  _at   CONSTANT int := position(int4send(octet_length(_key)) || _key IN _headers);
  _rest CONSTANT bytea := substr(_headers, _at + 4 + octet_length(_key));
  _id   text;
BEGIN
  IF _at = 0 OR position(_key IN _rest) > 0 OR octet_length(_rest) < 4 THEN
    RETURN true;
  END IF;
  _id := encode(substr(_rest, 5, get_byte(_rest, 3)), 'escape');
  RETURN CASE WHEN _id COLLATE "C" ~ '^-?[0-9]{1,18}$' THEN _id::bigint = ANY (_ids) ELSE true END;
END
$$;

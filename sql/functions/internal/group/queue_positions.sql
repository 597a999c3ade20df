-- Work queues as groups: creating a queue, and storing and resetting its position in a partition.
--
-- Problem
--   A queue settles its records individually, so it has a position in each partition instead of a committed offset. The
--   position changes with most acquisitions, and must stay cheap to read while an old snapshot exists. Deleting a group
--   and adding partitions also change it, so these functions are below the layer queue.
--
-- Design
--   ensure_queue() registers a group with the selector queue, or adds topics to one, after checking that the topics
--   allow it. A position is a row of queue_positions whose key ends in a version. queue_position() reads the greatest
--   version, and store_queue_position() replaces it with the next. queue_start() derives the offset that is reported as
--   committed. reset_queue_partition() discards the deliveries of a partition, and moves or deletes its position. See
--   docs/internals/queues.md.
--
-- Invariants
--   * Only store_queue_position() inserts into queue_positions. Its caller holds the partition's consumer lock or the
--     group's exclusive lock.
--   * store_queue_position() may widen the bounds of a position to limit its size, but never narrows them.
--   * ensure_queue() takes the advisory lock only of a queue that it creates, because workers hold that lock for whole
--     transactions. It never converts a group of another type.
--   * A reset to an offset keeps cancelled jobs cancelled, and turns the redriven jobs that it discards back into dead letters
--     (reset_queue_partition()).

-- ensure_queue: creates a queue or adds existing topics to one, and locks its row.
--
-- Arguments: _caller  NULL: the client of a broker.
-- Returns:   the group's row; NULL if the name belongs to another group type, even an empty group, because those
--            have no per-record state.
-- Errors:    as check_queue_topics() and check_declared_queue().
-- Tables:    group_definitions (written), topic_definitions (locked).
--
-- Runs at READ COMMITTED. Lock order: topics, the group's row and, for a new queue only, its advisory lock. Workers
-- hold an existing queue's advisory lock for whole transactions, and members must be able to join meanwhile.
CREATE OR REPLACE FUNCTION pgcursus_internal.ensure_queue(
  _group text, _topics text[], _caller pgcursus_internal.sql_caller DEFAULT NULL)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _current group_definitions;
  _kept    text[];
BEGIN
  PERFORM FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name FOR SHARE;
  PERFORM check_queue_topics(_topics);
  PERFORM check_declared_queue(_group, _topics);
  _current := lock_group_row(_group);
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(lock_group(_group), _group, 'queue', '', '{}');
  ELSIF _current.selector <> 'queue' THEN
    RETURN NULL;
  END IF;
  IF NOT _current.topics @> _topics THEN
    UPDATE group_definitions g
       SET (topics, partition_counts) =
           (SELECT coalesce(array_agg(t.name ORDER BY t.name), '{}'),
                   coalesce(array_agg(t.partition_count ORDER BY t.name), '{}')
              FROM topic_definitions t
             WHERE t.name = ANY (_current.topics || _topics))
     WHERE g.name = _group
    RETURNING g.* INTO STRICT _current;
    PERFORM notify_brokers('control', 'group ' || _group);  -- authorization depends on the topics
  END IF;
  _kept := ARRAY(SELECT t.name
                   FROM topic_definitions t
                  WHERE t.name = ANY (_topics) AND t.name <> ALL (_current.kept_topics)
                    AND CASE WHEN _caller.roles IS NULL THEN client_may_write(t.name)
                             ELSE has_privileges_of(_caller, current_user) OR may_publish(_caller, t) END);
  IF _kept <> '{}' THEN
    UPDATE group_definitions g SET kept_topics = g.kept_topics || _kept WHERE g.name = _group RETURNING g.* INTO STRICT _current;
  END IF;
  RETURN _current;
END
$$;

-- is_reader_queue: tests whether only clients that may not write to a topic have subscribed a queue to it.
--
-- Any reader can create a queue, so the jobs of such a queue must not override the topic's retention for ever. A queue that
-- the topic declares has the consent of an administrator.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_reader_queue(
  _queue pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _topic.name <> ALL (_queue.kept_topics) AND (_queue.name = ANY (pgcursus_internal.declared_queues(_topic.configs))) IS NOT TRUE
$$;

-- reader_hold_ms: the max_hold of a queue that is_reader_queue(), and the most that a role other than an administrator may set.
CREATE OR REPLACE FUNCTION pgcursus_internal.reader_hold_ms()
RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN 7 * 24 * 3600 * 1000::bigint;

-- check_queue_topics: rejects packed topics for work queues, share groups and negative acknowledgements.
--
-- Errors:    PC001 topic_rejected {topic, reason}.
-- Tables:    topic_definitions (read).
--
-- All of these read single records from the arrays of a row, which a packed row lacks.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_queue_topics(_topics text[])
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM raise_error('topic_rejected', jsonb_build_object('topic', t.name, 'reason', format(
            'topic "%s" cannot be used as a queue, because it has pgcursus.storage.format=packed', t.name)))
     FROM topic_definitions t
    WHERE t.name = ANY (_topics) AND t.is_packed;
END
$$;

-- declared_queues: returns the items of pgcursus.declared.queues in a topic's configs; NULL if any queue may use it.
CREATE OR REPLACE FUNCTION pgcursus_internal.declared_queues(_configs jsonb)
RETURNS text[]
LANGUAGE sql IMMUTABLE
AS $$
  SELECT string_to_array(translate(_configs ->> 'pgcursus.declared.queues', E' \t\n\x0b\f\r', ''), ',')
$$;

-- queue_position: returns a queue's current position row for a partition; no row before the first delivery.
--
-- Tables:    queue_positions (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_position(_group_id bigint, _log_id bigint, _partition int)
RETURNS SETOF pgcursus_internal.queue_positions
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT q.*
    FROM pgcursus_internal.queue_positions q
   WHERE q.log_id = _log_id AND q.partition = _partition AND q.group_id = _group_id
   ORDER BY q.version DESC
   LIMIT 1
$$;

-- first_queue_position: returns a position at an offset, for a queue that has no deliveries in the partition.
--
-- Its versions begin with the time, so that a lookup does not pass the dead rows of a position that was deleted.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_queue_position(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _position queue_positions;
BEGIN
  _position.log_id := _log_id;
  _position.partition := _partition;
  _position.group_id := _group_id;
  _position.version := (extract(epoch FROM statement_timestamp()) * 1000000)::bigint;
  _position.next_offset := _offset;
  _position.skipped := int8multirange(int8range(0, _offset));
  _position.next_expiry := 'infinity';
  _position.rows_from := _offset;
  _position.widest_row := 1;
  _position.leased_offsets := '{}';
  _position.prefetched_offsets := '{}';
  _position.returned_offsets := '{}';
  _position.backoff_ends := '{}';
  _position.tighten_after := 16;
  _position.tighten_at := '-infinity';
  _position.is_keyed := false;
  _position.key_floors := '{}';
  _position.backlog_count := 0;
  _position.found_in_round := 0;
  _position.is_ordered := false;
  _position.next_prefetched_offsets := '{}';
  _position.next_returned_offsets := '{}';
  RETURN _position;
END
$$;

-- store_queue_position: replaces a queue's position row with the next version.
--
-- Tables:    queue_positions (written).
--
-- Every version has a copy of the bounds, so their size is limited. Leases get the most ranges, because they can stay for
-- long, with many settled jobs between them. So can the backlogs of keys. The caller holds lock_queue_partition() or lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.store_queue_position(_position pgcursus_internal.queue_positions)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF _position.moved_at > _now THEN
    _position := after_clock_step(_position);
  END IF;
  IF pg_column_size(_position) > 1000 THEN
    _position.leased_offsets := limit_ranges(_position.leased_offsets, 128);
    _position.prefetched_offsets := limit_ranges(_position.prefetched_offsets, 64);
    _position.next_prefetched_offsets := limit_ranges(_position.next_prefetched_offsets, 64);
    _position.next_returned_offsets := limit_ranges(_position.next_returned_offsets, 16);
    _position.returned_offsets := limit_ranges(_position.returned_offsets, 16);
    _position.backoff_ends := limit_ranges(_position.backoff_ends, 16);
  END IF;
  _position.version := _position.version + 1;
  _position.moved_at := _now;
  WITH replaced AS (
    DELETE FROM queue_positions q
     WHERE q.log_id = _position.log_id AND q.partition = _position.partition AND q.group_id = _position.group_id
       AND q.version = _position.version - 1
  )
  INSERT INTO queue_positions VALUES (_position.*);
END
$$;

-- after_clock_step: returns a queue's position without the times that it had planned before the clock was set back.
--
-- Such a position has a moved_at in the future. A lease that was locked or uncommitted at the last check would otherwise
-- wait for the clock to catch up, and a window would stay open for as long.
CREATE OR REPLACE FUNCTION pgcursus_internal.after_clock_step(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  _position.next_expiry := '-infinity';
  _position.tighten_at := '-infinity';
  _position.window_until := NULL;
  RETURN _position;
END
$$;

-- queue_start: returns a queue's first unacknowledged offset in a partition; NULL before the first delivery.
--
-- Tables:    queue_positions, queue_deliveries, job_copies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_start(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT least((SELECT lower(d.offsets)
                  FROM pgcursus_internal.queue_deliveries d
                 WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                   AND d.first_offset >= q.rows_from AND d.first_offset < q.next_offset
                 ORDER BY d.first_offset
                 LIMIT 1),
               (SELECT min(r.record_offset)  -- these may be below rows_from
                  FROM pgcursus_internal.job_copies r
                 WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id),
               q.next_offset)
    FROM (SELECT) one
    LEFT JOIN pgcursus_internal.queue_position(_group_id, _log_id, _partition) q ON true
$$;

-- reset_queue_partition: sets a queue's start offset in a partition and discards its deliveries.
--
-- Arguments: _offset  NULL deletes the partition's state;
--            _keeps_copies  the jobs below _offset that have copies stay. The caller must give them deliveries again.
-- Tables:    queue_positions, queue_deliveries, job_copies, redrive_progress, queue_holds, lost_offsets,
--            queue_changes, job_outcomes (written), group_definitions (read).
--
-- Unsettled redriven jobs become dead letters again, because the log may no longer have them. Cancelled jobs stay
-- cancelled, unless the state is deleted. All other jobs from _offset on return to the queue. The caller holds
-- lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_queue_partition(
  _group_id bigint, _log_id bigint, _partition int, _offset bigint, _keeps_copies boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _old      CONSTANT queue_positions := (SELECT q FROM queue_position(_group_id, _log_id, _partition) q);
  _position queue_positions := first_queue_position(_group_id, _log_id, _partition, _offset);
BEGIN
  IF _offset IS NULL AND _old.version IS NOT NULL THEN
    INSERT INTO lost_offsets (log_id, partition, group_name, next_offset, end_offset)
    SELECT _log_id, _partition, g.name, queue_start(_group_id, _log_id, _partition), partition_end(_log_id, _partition)
      FROM group_definitions g
     WHERE g.group_id = _group_id
        ON CONFLICT (log_id, partition, group_name)
        DO UPDATE SET (next_offset, end_offset, lost_at) = (excluded.next_offset, excluded.end_offset, excluded.lost_at);
  END IF;
  WITH unsettled AS (
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
    RETURNING d.offsets
  )
  SELECT _position.skipped * (coalesce(range_agg(u.offsets), '{}') + coalesce(_old.skipped, '{}')
                              + int8multirange(int8range(_old.next_offset, NULL)))
    INTO _position.skipped
    FROM unsettled u;
  IF pg_column_size(_position.skipped) > 1000 THEN  -- every version of the position has a copy
    _position.skipped := multirange(range_merge(_position.skipped));
  END IF;
  DELETE FROM queue_changes c WHERE c.log_id = _log_id AND c.partition = _partition AND c.group_id = _group_id;
  WITH discarded AS (
    DELETE FROM job_copies r
     WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id
       AND NOT (_keeps_copies AND r.record_offset < _offset)
    RETURNING r.letter_log_id, r.letter_offset, r.job_id
  ), dead AS (
    UPDATE job_outcomes o SET outcome = 'dead'
     WHERE o.log_id = _log_id AND o.group_id = _group_id
       AND o.job_id = ANY (ARRAY(SELECT d.job_id FROM discarded d WHERE d.letter_offset IS NOT NULL))
  ), forgotten AS (
    DELETE FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.group_id = _group_id
       AND o.job_id = ANY (ARRAY(SELECT d.job_id FROM discarded d WHERE d.letter_offset IS NULL))
  )
  UPDATE redrive_progress p SET offsets = p.offsets - l.offsets
    FROM (SELECT d.letter_log_id, range_agg(int8range(d.letter_offset, d.letter_offset + 1)) AS offsets
            FROM discarded d
           WHERE d.letter_offset IS NOT NULL
           GROUP BY d.letter_log_id) l
   WHERE p.log_id = l.letter_log_id AND p.group_name = (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id);
  DELETE FROM queue_holds h WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _group_id;
  IF _offset IS NULL THEN
    DELETE FROM queue_positions q
     WHERE q.log_id = _log_id AND q.partition = _partition AND q.group_id = _group_id AND q.version = _old.version;
    -- One statement for each partial index.
    DELETE FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id AND o.outcome = 'cancelled';
    DELETE FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id AND o.record_offset IS NOT NULL;
  ELSE
    UPDATE job_outcomes o SET outcome = 'rewound'
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id
       AND o.outcome IN ('dead', 'discarded', 'redriven', 'kept')
       AND o.record_offset >= (SELECT greatest(_offset, p.earliest_offset)
                                 FROM partition_states p
                                WHERE p.log_id = _log_id AND p.partition = _partition);
    DELETE FROM lost_offsets l USING group_definitions g
     WHERE g.group_id = _group_id AND l.group_name = g.name AND l.log_id = _log_id AND l.partition = _partition;
    _position.version := coalesce(_old.version, _position.version);
    _position.changes_horizon := (SELECT h FROM current_commit_horizon() h);
    PERFORM store_queue_position(_position);
  END IF;
END
$$;

-- abandon_dead_letters: discards all dead letters that a queue has in a topic, when its state there is deleted.
--
-- Tables:    redrive_progress (written), and as flush_outbox().
--
-- A later queue of that name can run the same jobs from the log, and retrying their dead letters would run them twice. The
-- caller holds lock_group(). Above READ COMMITTED, the letters that are still in the outbox stay.
CREATE OR REPLACE FUNCTION pgcursus_internal.abandon_dead_letters(_group text, _topic text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _letters CONSTANT bigint := (SELECT t.log_id FROM dead_letter_topic_of(_topic) t);
BEGIN
  IF _letters IS NULL THEN
    RETURN;
  ELSIF current_setting('transaction_isolation') = 'read committed' AND EXISTS (SELECT FROM unrelayed_records(_letters, 0)) THEN
    PERFORM flush_outbox(_letters, 0);
  END IF;
  INSERT INTO redrive_progress VALUES (_letters, _group, int8multirange(int8range(0, partition_end(_letters, 0))))
      ON CONFLICT (log_id, group_name) DO UPDATE SET offsets = excluded.offsets;
END
$$;

-- check_declared_queue (private): rejects a queue that the config pgcursus.declared.queues of one of its topics does not list.
--
-- Errors:    for a broker, PC001 topic_rejected {topic, reason}; for an SQL client, invalid_parameter_value.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_declared_queue(_group text, _topics text[])
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _topic  text;
  _reason text;
BEGIN
  SELECT t.name, format('queue "%s" is not declared for topic "%s", which allows %s', _group, t.name,
                        CASE q WHEN '{}' THEN 'no queues' ELSE 'only "' || array_to_string(q, '", "') || '"' END)
    INTO _topic, _reason
    FROM topic_definitions t, declared_queues(t.configs) q
   WHERE t.name = ANY (_topics) AND _group <> ALL (q)
   ORDER BY t.name
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN;
  ELSIF current_setting('pgcursus.log_epoch', true) <> '' THEN  -- a broker; see check_log_epoch()
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', _reason));
  END IF;
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = _reason,
    HINT = 'Correct the name, or add it to the topic config pgcursus.declared.queues.';
END
$$;

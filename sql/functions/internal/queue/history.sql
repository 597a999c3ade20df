-- The history of a queue: its ended attempts, and the results of its jobs.
--
-- Problem
--   A completed job leaves no row, so nothing tells how often it failed, or why. A worker cannot keep that record itself: the
--   attempts that matter most end because it has died. A queue without a history must not pay for the others, not even by
--   reading its policy in acknowledge().
--
-- Design
--   A lease sets leased_at in its row of queue_deliveries only if the queue has a history. Each function that takes such a row
--   from its holder calls end_attempts(), which inserts into job_history:
--
--     completed  accept_deliveries(), acknowledge_records()
--     failed     split_delivery() for retry() and reject(); release_member_jobs() if a share consumer leaves
--     expired    lease_returned_jobs(), and the others that meet an expired lease; see end_lost_attempts()
--     cancelled  an offset reset or max_hold ends a running job. For a job that does not run, see note_cancellation()
--
--   An attempt does not end with its lease, because the worker can still settle it until another one receives the job. A
--   delivery that release() or postpone() returns is not an attempt.
--
--   The readers show only the rows from history_start() on, so expire_job_history() may be late.
--
-- Invariants
--   * An attempt has one row. It is inserted in the transaction that removes the holder, under the lock on the delivery.
--   * A job whose record was erased or deleted while it ran gets no row, because its error or result may quote the record.
--   * Rows are never updated.

-- end_attempts: adds the attempts that some rows of queue_deliveries stand for to the queue's history.
--
-- Arguments: _rows  of one partition, with only the offsets whose attempts end; _outcome, _error, _result  as in the view job_attempts.
-- Errors:    as check_result().
-- Tables:    job_history (written), partition_states (read), and as queued_jobs() and erased_while_running().
--
-- Call it before forget_job_copies() and dead_letter_records(), and only for rows with leased_at or a result.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_attempts(
  _rows pgcursus_internal.queue_deliveries[], _outcome text, _error text DEFAULT NULL, _result jsonb DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _first queue_deliveries := _rows[1];
  _count int := 0;
BEGIN
  IF _result IS NOT NULL THEN
    PERFORM check_result(_first.group_id, _result);
  END IF;
  IF _first.job_id IS NOT NULL THEN  -- the jobs of a window have copies of their records
    INSERT INTO job_history
    SELECT d.log_id, d.job_id, d.group_id, _now, d.leased_at, d.created_at, d.first_offset, d.partition, d.delivery_count, _outcome,
           d.key, key_label_of(d.key), d.event_type, _error, _result
      FROM unnest(_rows) d
     WHERE d.job_id IS NOT NULL;
    GET DIAGNOSTICS _count = ROW_COUNT;
  END IF;
  IF _count = cardinality(_rows) THEN
    RETURN;
  END IF;
  _first.has_copy := false;  -- the copy of an erased job is gone anyway
  INSERT INTO job_history
  SELECT _first.log_id, j.id, _first.group_id, _now, a.leased_at, j.created_at, j.record_offset, _first.partition, a.delivery_count,
         _outcome, j.key, key_label_of(j.key), j.event_type, _error, _result
    FROM (SELECT d.leased_at, d.delivery_count, d.has_copy, range_agg(d.offsets) AS offsets
            FROM unnest(_rows) d
           WHERE d.job_id IS NULL OR _count = 0
           GROUP BY d.leased_at, d.delivery_count, d.has_copy) a
   CROSS JOIN LATERAL queued_jobs(_first.group_id, _first.log_id, _first.partition,
                                  CASE WHEN a.has_copy THEN a.offsets ELSE a.offsets - erased_while_running(_first, a.offsets) END, a.has_copy) j
   WHERE j.id IS NOT NULL
     AND (a.has_copy OR j.record_offset >= (SELECT p.earliest_offset FROM partition_states p
                                             WHERE p.log_id = _first.log_id AND p.partition = _first.partition));
END
$$;

-- end_lost_attempts: end_attempts() for some offsets of a row that is taken from its holder. It ignores a row without leased_at.
--
-- Arguments: _outcome, _error  apply if the lease has not ended. Otherwise the attempts have expired.
-- Tables:    as end_attempts() and lease_end().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_lost_attempts(
  _row pgcursus_internal.queue_deliveries, _offsets int8multirange, _outcome text DEFAULT NULL, _error text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _row.leased_at IS NULL THEN
    RETURN;
  END IF;
  _row.offsets := _offsets;
  IF _outcome IS NOT NULL AND lease_end(_row) > clock_timestamp() THEN
    PERFORM end_attempts(ARRAY[_row], _outcome, _error);
  ELSE
    PERFORM end_attempts(ARRAY[_row], 'expired', 'lease expired');
  END IF;
END
$$;

-- note_cancellation: adds the attempt that a cancelled job will not make to its queue's history.
--
-- Arguments: _job  from find_job_details(), before the cancellation.
-- Tables:    job_history (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.note_cancellation(_group_id bigint, _log_id bigint, _job pgcursus.job_details)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO job_history (log_id, job_id, group_id, ended_at, created_at, record_offset, partition, attempt, outcome, key, key_label, event_type)
  VALUES (_log_id, _job.id, _group_id, clock_timestamp(), _job."timestamp", _job."offset", _job.partition, _job.attempts + 1, 'cancelled',
          _job.key, key_label_of(_job.key), _job.event_type);
END
$$;

-- lease_start: returns leased_at for a lease that begins now.
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_start(_history_ms bigint)
RETURNS timestamptz
LANGUAGE sql VOLATILE
RETURN CASE WHEN _history_ms IS NOT NULL THEN clock_timestamp() END;

-- history_start: returns the end of the oldest attempt that a queue keeps; NULL if it has no history, or has been deleted.
--
-- Tables:    group_definitions, group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.history_start(_group_id bigint)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT statement_timestamp() - p.history_ms * interval '1 millisecond'
            FROM group_definitions g, queue_policy(g.name) p
           WHERE g.group_id = _group_id AND g.registered);
END
$$;

-- last_attempt: returns the latest row that a queue's history has for a job, if there is one.
--
-- Tables:    job_history (read), and as history_start().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_attempt(_group_id bigint, _log_id bigint, _id bigint)
RETURNS SETOF pgcursus_internal.job_history
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT l.*
    FROM (SELECT h.*
            FROM pgcursus_internal.job_history h
           WHERE h.log_id = _log_id AND h.job_id = _id AND h.group_id = _group_id
           ORDER BY h.ended_at DESC, h.attempt DESC
           LIMIT 1) l
   WHERE l.ended_at >= pgcursus_internal.history_start(l.group_id)
$$;

-- visible_history: tells the view job_attempts where the history of a queue's topic is.
--
-- Returns:   no row unless the queue has a history, and the role that _ticket proves may consume the topic in the group.
-- Tables:    group_definitions, topic_definitions (read), and as history_start().
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_history(_ticket text, _group text, _topic text)
RETURNS TABLE (group_id bigint, log_id bigint, kept_since timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
BEGIN
  RETURN QUERY
  SELECT g.group_id, t.log_id, s.kept_since
    FROM group_definitions g, topic_definitions t, history_start(g.group_id) AS s (kept_since)
   WHERE g.name = _group AND t.name = _topic AND t.name = ANY (g.topics)
     AND CASE WHEN s.kept_since IS NOT NULL
              THEN coalesce(find_denial(_caller, 'consume', 'group', g.name), find_denial(_caller, 'consume', 'topic', t.name, t)) IS NULL END;
END
$$;

-- key_label_of: returns the text under which the history indexes a key.
--
-- A B-tree has no room for a long key, and the view job_attempts is searched by text. A key that is short text is therefore its own
-- label. Any other has the character U+0001 and a hash.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_label_of(_key bytea)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce(CASE WHEN octet_length(_key) > 1000 OR substr(_key, 1, 1) = E'\\001'::bytea THEN NULL
                       WHEN octet_length(encode(_key, 'escape')) = octet_length(_key) THEN encode(_key, 'escape')  -- ASCII: saves a call
                       ELSE pgcursus.text_of(_key) END,
                  chr(1) || encode(sha256(_key), 'base64'))
$$;

-- expire_job_history: a housekeeping step that deletes the attempts that their queues no longer keep.
--
-- Returns:   done  rows removed; more  whether there may be more to remove.
-- Errors:    none.
-- Tables:    job_history (written), group_definitions, group_configs (read), and as drop_unwanted_history().
--
-- A row is due when its queue's history has passed since it ended. The step deletes the rows of all queues in that order, so one
-- time is enough to resume beside an old snapshot; see sweep_start(). The rows that a new setting has made due in the past
-- wait for that snapshot to end, which keeps their space in use anyway.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_job_history(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _max_rows CONSTANT int := 2000;  -- for each queue
  _now      CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _from     CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.history_sweep');
  _queues   pg_catalog.record;
  _to       pg_catalog.timestamptz;
  _unwanted bigint := 0::bigint;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  SELECT array_agg(g.group_id) AS ids, array_agg(p.history_ms * interval '1 millisecond') AS periods INTO _queues
    FROM group_configs c JOIN group_definitions g ON g.name = c.group_name, queue_policy(g.name) p
   WHERE g.registered AND p.history_ms IS NOT NULL;
  SELECT least(_now, min((SELECT h.ended_at + q.period
                            FROM job_history h
                           WHERE h.group_id + 0 = q.id AND h.ended_at > _from - q.period AND h.ended_at <= _now - q.period
                           ORDER BY h.ended_at
                          OFFSET _max_rows LIMIT 1)))
    INTO _to
    FROM unnest(_queues.ids, _queues.periods) AS q (id, period);
  DELETE FROM job_history d
   WHERE d.ctid = ANY (ARRAY(
           SELECT o.ctid
             FROM unnest(_queues.ids, _queues.periods) AS q (id, period)
            CROSS JOIN LATERAL (
               SELECT h.ctid
                 FROM job_history h
                WHERE h.group_id + 0 = q.id AND h.ended_at > _from - q.period AND h.ended_at <= _to - q.period
                  FOR UPDATE SKIP LOCKED) o));
  GET DIAGNOSTICS done = ROW_COUNT;
  IF _from = '-infinity' THEN
    _unwanted := drop_unwanted_history(_queues.ids, _max_rows);
  END IF;
  more := (_to < _now AND done > 0) OR _unwanted > 0;
  done := done + _unwanted;
  PERFORM end_sweep('pgcursus.history_sweep', _to);
END
$$;

-- check_result (private): rejects a result that a queue cannot store.
--
-- Errors:    object_not_in_prerequisite_state without a history; program_limit_exceeded; as check_storage_limit().
-- Tables:    group_definitions (read), and as history_start().
--
-- Workers must be able to finish their jobs at the storage limit, because that is how a queue frees space.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_result(_group_id bigint, _result jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_bytes   CONSTANT int := 1048576;
  _max_percent CONSTANT int := 125;  -- of max_storage_bytes
  _bytes       CONSTANT int := octet_length(_result::text);
BEGIN
  IF history_start(_group_id) IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('cannot store a result: queue "%s" has no history', (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id)),
      HINT = 'Set one, for example with configure_queue(history => ''7 days'').';
  ELSIF _bytes > _max_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'program_limit_exceeded',
      MESSAGE = format('cannot store a result of %s bytes: the limit is %s', _bytes, _max_bytes),
      HINT = 'Store it in a table or an object store, and pass its name as the result.';
  END IF;
  PERFORM check_storage_limit(_max_percent);
END
$$;

-- drop_unwanted_history (private): deletes some rows of the first queue that has been deleted, or no longer has a history.
--
-- Arguments: _kept  the IDs of the queues that have one.
-- Returns:   the number of rows.
-- Tables:    job_history (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_unwanted_history(_kept bigint[], _max_rows int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _group_id bigint := 0::bigint;
  _count    bigint := 0::bigint;
BEGIN
  WHILE _count = 0 LOOP
    _group_id := (SELECT h.group_id FROM job_history h WHERE h.group_id + 0 > _group_id ORDER BY h.group_id + 0 LIMIT 1);
    EXIT WHEN _group_id IS NULL;
    CONTINUE WHEN _group_id = ANY (_kept);
    DELETE FROM job_history d
     WHERE d.ctid = ANY (ARRAY(SELECT h.ctid FROM job_history h WHERE h.group_id + 0 = _group_id LIMIT _max_rows FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS _count = ROW_COUNT;
  END LOOP;
  RETURN _count;
END
$$;

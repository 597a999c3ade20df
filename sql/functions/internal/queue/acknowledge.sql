-- Acknowledging jobs: receipts and their outcomes.
--
-- Problem
--   An acknowledgement runs in the worker's own transaction, so that it commits with the job's effects. That transaction may be
--   long. It must not block the other workers of the partition, and it must fail if another worker has received the job.
--
-- Design
--   A receipt names the queue, the offset and a random holder. acknowledge_records() locks the rows of queue_deliveries that
--   this holder still has, and takes no lock on the partition. An accepted job is deleted. For any other outcome,
--   split_delivery() replaces the row with one for each run of offsets that have the same outcome, or dead-letters the jobs.
--
--   accept_deliveries() is the fast path for the usual case, in which the receipts cover whole rows. It leaves all other receipts
--   to the general path.
--
-- Invariants
--   * All receipts of a call take effect, or none does.
--   * An expired lease stays valid until another worker has received the job, because the row keeps its holder until then.
--   * A returned job is inserted with insert_delivery(), and a job of a keyed queue leaves a note when it is deleted. The
--     bounds depend on both (queue/bounds.sql).
--   * The group's lock is held in shared mode, which excludes an offset reset. An extension does not wait for it
--     (queue/lease_extensions.sql).

-- accept_deliveries: the fast path of acknowledge(), for consecutive receipts that cover whole rows of one worker.
--
-- Arguments: _ticket  from caller_ticket(), or NULL to save its cost: then only if the topic is open to every caller;
--            _result  as in acknowledge_records().
-- Returns:   the receipts that it has not accepted, or NULL. acknowledge_receipts() decides on those, and raises the
--            errors.
-- Tables:    queue_deliveries, queue_changes (written), group_definitions, topic_definitions (read), and as
--            find_denial() and end_attempts().
CREATE OR REPLACE FUNCTION pgcursus_internal.accept_deliveries(_ticket text, _receipts text[], _result jsonb DEFAULT NULL)
RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _receipt       pg_catalog.text := _receipts[1];
  _parts         pg_catalog.text[];
  _ids           bigint[];  -- group ID, log ID, partition and the first offset
  _end           bigint;
  _is_authorized boolean;
  _deleted       pg_catalog.record;
  _accepted      pg_catalog.int8multirange;
  _attempts      pgcursus_internal.queue_deliveries[];
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  IF is_receipt(_receipt) IS NOT TRUE THEN
    RETURN _receipts;
  END IF;
  _parts := string_to_array(_receipt, '-');
  _ids := _parts[:4]::bigint[];
  _end := _ids[4];
  FOREACH _receipt IN ARRAY _receipts LOOP
    IF _receipt IS DISTINCT FROM format_receipt(_ids[1], _ids[2], _ids[3]::int, _end, _parts[5]) THEN
      RETURN _receipts;
    END IF;
    _end := _end + 1;
  END LOOP;

  IF _ticket IS NOT NULL THEN
    SELECT coalesce(find_denial(c, 'consume', 'group', g.name), find_denial(c, 'consume', 'topic', t.name, t)) IS NULL
      INTO _is_authorized
      FROM verified_caller(_ticket) c, group_definitions g, topic_definitions t
     WHERE g.group_id = _ids[1] AND t.log_id = _ids[2];
  END IF;
  FOR _deleted IN
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _ids[2] AND d.partition = _ids[3]::int AND d.group_id = _ids[1]
       AND d.first_offset >= _ids[4] AND d.first_offset < _end
       AND d.holder = _parts[5] AND upper(d.offsets) <= _end AND NOT d.has_copy
       AND EXISTS (SELECT
                     FROM topic_definitions t
                    WHERE t.log_id = _ids[2] AND (_is_authorized OR EXISTS (SELECT FROM open_to_all(t.name, t.auth_policy, true))))
       AND (SELECT pg_advisory_xact_lock_shared(group_lock_key(g.name))  -- evaluated before the scan
              FROM group_definitions g
             WHERE g.group_id = _ids[1]) IS NOT NULL
    RETURNING d.offsets, d.order_key, CASE WHEN d.leased_at IS NOT NULL OR _result IS NOT NULL THEN d END AS attempt
  LOOP
    _accepted := coalesce(_accepted + _deleted.offsets, _deleted.offsets);
    IF (_deleted.attempt).log_id IS NOT NULL THEN
      _attempts := array_append(_attempts, _deleted.attempt);
    END IF;
    IF _deleted.order_key IS NOT NULL THEN  -- as in remove_delivery()
      INSERT INTO queue_changes (log_id, partition, group_id, order_key) VALUES (_ids[2], _ids[3]::int, _ids[1], _deleted.order_key);
    END IF;
  END LOOP;
  IF _attempts IS NOT NULL THEN
    PERFORM end_attempts(_attempts, 'completed', NULL, _result);
  END IF;
  IF _accepted @> int8range(_ids[4], _end) THEN
    RETURN NULL;
  END IF;
  RETURN ARRAY(SELECT u.receipt
                 FROM unnest(_receipts) WITH ORDINALITY AS u (receipt, n)
                WHERE (_accepted @> (_ids[4] + u.n - 1)) IS NOT TRUE);
END
$$;

-- settle_receipts: implements acknowledge(), release(), postpone(), reject(), retry(), extend() and isolate().
-- Arguments: _ticket  from caller_ticket(); _outcome  as in acknowledge_records(); _duration  the lease or the delay;
--            _error, _max_attempts  as in retry(); _result  as in acknowledge().
-- Returns:   the number of receipts.
-- Errors:    invalid_parameter_value for an invalid duration or _max_attempts; as acknowledge_receipts().
-- Tables:    as acknowledge_receipts().
CREATE OR REPLACE FUNCTION pgcursus_internal.settle_receipts(
  _ticket text, _receipts text[], _outcome text, _duration interval DEFAULT NULL, _error text DEFAULT NULL,
  _max_attempts int DEFAULT NULL, _result jsonb DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller      CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _count       CONSTANT int := coalesce(cardinality(_receipts), 0);
  _duration_ms bigint;
BEGIN
  CASE _outcome
    WHEN 'accept' THEN
      _receipts := accept_deliveries(_ticket, _receipts, _result);
    WHEN 'release', 'reject', 'isolate', 'end_isolation' THEN
      NULL;
    WHEN 'extend' THEN
      _duration_ms := lease_ms(_duration);
    WHEN 'retry', 'postpone' THEN
      IF _max_attempts < 1 THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
          MESSAGE = format('invalid max_attempts %s: expected a positive number', _max_attempts);
      ELSIF coalesce(ceil(extract(epoch FROM _duration) * 1000) NOT BETWEEN 0 AND 31536000000, _outcome = 'postpone') THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
          MESSAGE = format('invalid delay "%s": expected 0 to 365 days', coalesce(_duration::text, 'NULL'));
      END IF;
      _duration_ms := ceil(extract(epoch FROM _duration) * 1000)::bigint;
  END CASE;
  IF _receipts IS NOT NULL THEN
    PERFORM acknowledge_receipts(_caller, _receipts, _outcome, _duration_ms, _error, _max_attempts, _result);
  END IF;
  RETURN _count;
END
$$;

-- queue_worker_settle: applies an outcome of acknowledge_records() to all receipts of a broker's client, or to none.
--
-- Arguments: _group, _topic  the names for which the broker has authorized the client;
--            _duration_ms    the new lease for extend, or the delay for retry;
--            _error          why the attempt failed.
-- Errors:    PC001 invalid_receipt {receipt, group, topic}, also for a receipt of another group or topic;
--            lease_lost {partition, offsets}; and as acknowledge_records().
-- Tables:    group_definitions, topic_definitions (read), and as acknowledge_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_worker_settle(
  _group text, _topic text, _receipts text[], _outcome text, _duration_ms bigint, _error text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _group_id bigint;
  _log_id   bigint;
  _batch    pg_catalog.record;
  _has_lock CONSTANT boolean := lock_queue_for_outcomes(_group, ARRAY[_outcome]);
BEGIN
  PERFORM set_config('pgcursus.ends_soon', 'on', true);
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  SELECT t.log_id INTO _log_id FROM topic_definitions t WHERE t.name = _topic;
  FOR _batch IN SELECT b.* FROM receipt_batches(_receipts) b LOOP
    IF (_batch.group_id = _group_id AND _batch.log_id = _log_id) IS NOT TRUE THEN
      PERFORM raise_error('invalid_receipt',
                          jsonb_build_object('receipt', left(_batch.receipt, 100), 'group', _group, 'topic', _topic));
    END IF;
    IF NOT acknowledge_records(_group_id, _log_id, _batch.partition, _batch.holder, _batch.offsets, _batch.offsets,
                               array_fill(_outcome, ARRAY[_batch.records]), _duration_ms, _error, _has_lock => _has_lock) THEN
      PERFORM raise_error('lease_lost', jsonb_build_object('partition', _batch.partition,
                                                           'offsets', array_to_string(_batch.offsets[:10], ', ')));
    END IF;
  END LOOP;
  IF _outcome IN ('release', 'retry') THEN
    PERFORM notify_brokers('control', 'group ' || _group);  -- wake waiting consumers
  END IF;
END
$$;

-- acknowledge_records: applies a worker's acknowledgements in one partition.
--
-- Arguments: _firsts, _lasts, _outcomes  offset ranges, each with accept, reject (dead-letter), extend, isolate,
--              end_isolation, skip (a gap), or one of the outcomes that return records, as in split_delivery();
--            _duration_ms  the new lease for extend, counted from now, or the delay for retry and postpone;
--            _error  the worker's error text, or NULL; _max_attempts  replaces the queue's for retry, unless it is NULL;
--            _has_lock  the result of lock_queue_for_outcomes(); _result  for the history of the accepted jobs, or NULL.
-- Returns:   false, with nothing changed, if the worker no longer holds one of the records.
-- Errors:    as dead_letter_records() and end_attempts().
-- Tables:    queue_deliveries (written), and as end_attempts().
--
-- The group's lock prevents an offset reset. An expired lease stays valid until another worker polls the partition, so
-- slightly late work is not wasted.
CREATE OR REPLACE FUNCTION pgcursus_internal.acknowledge_records(
  _group_id bigint, _log_id bigint, _partition int, _holder text, _firsts bigint[], _lasts bigint[], _outcomes text[],
  _duration_ms bigint, _error text, _max_attempts int DEFAULT NULL, _has_lock boolean DEFAULT true, _result jsonb DEFAULT NULL)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _request record;
  _had     record;
  _all     int8multirange;
  _missing int8multirange;
  _rows    queue_deliveries[];
  _row     queue_deliveries;
  _rest    int8multirange;
  _ended   queue_deliveries[];
BEGIN
  IF NOT _has_lock THEN
    RETURN defer_extension(_group_id, _log_id, _partition, _holder, _firsts, _lasts, _duration_ms);
  END IF;
  SELECT coalesce(range_agg(s.r) FILTER (WHERE s.outcome <> 'skip'), '{}') AS held,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome IN ('accept', 'skip')), '{}') AS done,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome = 'accept'), '{}') AS accepted,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome IN ('extend', 'isolate', 'end_isolation')), '{}') AS leased
    INTO _request
    FROM (SELECT int8range(u.first, u.last, '[]') AS r, u.outcome
            FROM unnest(_firsts, _lasts, _outcomes) AS u (first, last, outcome)) s;
  _all := _request.held + _request.done;
  LOOP
    _rows := ARRAY(  -- by range, because the jobs of a keyed queue can be far apart
      SELECT DISTINCT ON (l.first_offset) l.delivery
        FROM unnest(_all) AS u (r)
       CROSS JOIN LATERAL (
          SELECT d.first_offset, d AS delivery
            FROM queue_deliveries d
           WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
             AND d.holder = _holder AND d.first_offset < upper(u.r) AND d.offsets && u.r
             AND d.first_offset >= coalesce((SELECT f.first_offset FROM delivery_before(_group_id, _log_id, _partition, lower(u.r)) f),
                                            lower(u.r))
           ORDER BY d.first_offset
             FOR UPDATE) l
       ORDER BY l.first_offset);
    SELECT coalesce(range_agg(o.r), '{}') AS held,
           coalesce(range_agg(o.r) FILTER (WHERE d.leased_until IS NOT NULL), '{}') AS leased
      INTO _had
      FROM unnest(_rows) d
     CROSS JOIN unnest(d.offsets) AS o (r);
    _missing := _request.held - _had.held;
    EXIT WHEN isempty(_missing) AND _request.leased <@ _had.leased;
    -- Retry if a concurrent acknowledgement by the same worker split a row while this one waited for its lock.
    IF isempty(_missing)
       OR NOT EXISTS (SELECT FROM delivery_at(_group_id, _log_id, _partition, lower(range_merge(_missing))) d WHERE d.holder = _holder) THEN
      RETURN false;
    END IF;
  END LOOP;

  FOREACH _row IN ARRAY _rows LOOP
    CONTINUE WHEN _row.leased_at IS NULL AND _result IS NULL;
    _row.offsets := _row.offsets * _request.accepted;
    IF NOT isempty(_row.offsets) THEN
      _ended := array_append(_ended, _row);
    END IF;
  END LOOP;
  IF _ended IS NOT NULL THEN
    PERFORM end_attempts(_ended, 'completed', NULL, _result);
  END IF;

  FOREACH _row IN ARRAY _rows LOOP
    _rest := _row.offsets - _request.done;
    IF _row.has_copy THEN
      PERFORM forget_job_copies(_row, _row.offsets - _rest);
    END IF;
    IF NOT isempty(_rest) AND NOT _rest && _request.held THEN
      UPDATE queue_deliveries d SET offsets = _rest
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
         AND d.first_offset = _row.first_offset;
      CONTINUE;
    END IF;
    PERFORM remove_delivery(_row);
    CONTINUE WHEN isempty(_rest);
    PERFORM split_delivery(_row, _rest, _firsts, _lasts, _outcomes, _duration_ms, _error, _max_attempts);
  END LOOP;
  RETURN true;
END
$$;

-- is_receipt (private): tests whether a text has the form GROUP_ID-LOG_ID-PARTITION-OFFSET-HOLDER, with numbers that fit their types.
--
-- Bounds such as {1,18} would make the regular expression several times slower.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_receipt(_text text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _text ~ '^[0-9]+-[0-9]+-[0-9]+-[0-9]+-[0-9a-f]+$'
     AND octet_length(split_part(_text, '-', 1)) <= 18 AND octet_length(split_part(_text, '-', 2)) <= 18
     AND octet_length(split_part(_text, '-', 3)) <= 9 AND octet_length(split_part(_text, '-', 4)) <= 18
$$;

-- acknowledge_receipts (private): applies an outcome of acknowledge_records() to receipts from take().
--
-- Errors:    invalid_parameter_value for an invalid receipt; insufficient_privilege as authorize();
--            object_not_in_prerequisite_state if the caller no longer holds a record.
-- Tables:    topic_definitions, group_definitions (read), and as acknowledge_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.acknowledge_receipts(
  _caller pgcursus_internal.sql_caller, _receipts text[], _outcome text, _duration_ms bigint, _error text,
  _max_attempts int DEFAULT NULL, _result jsonb DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _batch    record;
  _group    text;
  _topic    text;
  _has_lock boolean;
BEGIN
  FOR _batch IN SELECT b.* FROM receipt_batches(_receipts) b LOOP
    IF _batch.holder IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = 'invalid receipt: ' || coalesce('"' || left(_batch.receipt, 100) || '"', 'NULL'),
        HINT = 'Pass the receipt column returned by take(). Write VARIADIC before an array of receipts.';
    END IF;
    SELECT g.name INTO _group FROM group_definitions g WHERE g.group_id = _batch.group_id;
    PERFORM authorize(_caller, 'consume', 'group', _group) WHERE FOUND;
    _has_lock := lock_queue_for_outcomes(_group, ARRAY[_outcome]);
    SELECT t.name INTO _topic FROM topic_definitions t WHERE t.log_id = _batch.log_id;
    IF _topic IS NOT NULL THEN
      PERFORM readable_topic(_caller, 'consume', _topic, NULL);
      IF acknowledge_records(_batch.group_id, _batch.log_id, _batch.partition, _batch.holder, _batch.offsets, _batch.offsets,
                        array_fill(_outcome, ARRAY[_batch.records]), _duration_ms, _error, _max_attempts, _has_lock, _result) THEN
        IF _outcome IN ('release', 'postpone', 'retry') THEN  -- wake waiting share consumers
          PERFORM notify_brokers('control', 'group ' || _group);
        END IF;
        CONTINUE;
      END IF;
    END IF;
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('the lease on %s is no longer held', CASE _batch.records WHEN 1 THEN 'the record' ELSE 'a record' END),
      DETAIL = coalesce('topic ' || _topic || ', ', '') || format('partition %s, offset %s', _batch.partition,
                                                                    array_to_string(_batch.offsets[:10], ', ')),
      HINT = 'The record was already acknowledged or its lease expired. Roll back the work done for it.';
  END LOOP;
END
$$;

-- receipt_batches (private): parses receipts and groups them for acknowledge_records().
--
-- Returns:   one row per queue partition and holder, in lock order, with one of its receipts. Invalid receipts form a
--            row whose holder is NULL.
--
-- A receipt is GROUP_ID-LOG_ID-PARTITION-OFFSET-HOLDER. format_receipt() and broker/queue/queue_worker.c write them.
CREATE OR REPLACE FUNCTION pgcursus_internal.receipt_batches(_receipts text[])
RETURNS TABLE (group_id bigint, log_id bigint, partition int, holder text, offsets bigint[], records int, receipt text)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT p.part[1]::bigint, p.part[2]::bigint, p.part[3]::int, p.part[5], array_agg(p.part[4]::bigint), count(*)::int,
         min(p.receipt)
    FROM (SELECT CASE WHEN pgcursus_internal.is_receipt(r.receipt) THEN string_to_array(r.receipt, '-') END AS part, r.receipt
            FROM unnest(_receipts) AS r (receipt)
          OFFSET 0) p  -- parses each receipt once, not for each use of part
   GROUP BY 1, 2, 3, 4
   ORDER BY 2, 3, 1, 4
$$;

-- split_delivery (private): applies outcomes other than accept to a deleted row of queue_deliveries, and inserts what remains.
--
-- Arguments: _row; _offsets  its offsets that were not accepted; the rest as in acknowledge_records().
--            These outcomes return records to the queue:
--              release   at once. The worker has not attempted the job, so the delivery does not count;
--              postpone  likewise, but after _duration_ms;
--              retry     after _duration_ms, or else the queue's backoff. The worker blames the record itself;
--              fail      a share consumer's RELEASE: after the queue's backoff, or at once if none is configured.
-- Errors:    as dead_letter_records().
-- Tables:    group_definitions, group_configs (read), and as erased_while_running(), insert_delivery(), end_attempts() and
--            dead_letter_records().
--
-- A record that is returned from its last attempt is dead-lettered, unless it may have failed because of another. One that was
-- erased while it ran is dropped with its error, which may quote it.
CREATE OR REPLACE FUNCTION pgcursus_internal.split_delivery(
  _row pgcursus_internal.queue_deliveries, _offsets int8multirange, _firsts bigint[], _lasts bigint[], _outcomes text[],
  _duration_ms bigint, _error text, _max_attempts int)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _now      CONSTANT timestamptz := clock_timestamp();
  _policy   queue_settings;
  _run      record;
  _new      queue_deliveries;
  _delay_ms bigint;
  _reported text;
BEGIN
  -- Adjacent ranges with the same outcome share a row, and rows never interleave.
  FOR _run IN
    WITH requested AS (
      SELECT u.outcome, range_agg(int8range(u.first, u.last, '[]')) * _offsets AS offsets
        FROM unnest(_firsts, _lasts, _outcomes) AS u (first, last, outcome)
       GROUP BY u.outcome
       UNION ALL
      SELECT 'keep', _offsets
    ), ranges AS (  -- where a request's ranges overlap, the first outcome in this order wins
      SELECT o.outcome, unnest(o.offsets) AS r
        FROM (SELECT q.outcome, q.offsets - coalesce(range_agg(q.offsets) OVER earlier, '{}') AS offsets
                FROM requested q
              WINDOW earlier AS (ORDER BY q.outcome <> 'reject', q.outcome = 'keep', q.outcome = 'extend', q.outcome
                                 ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)) o
    )
    SELECT n.outcome, range_agg(n.r) AS offsets
      FROM (SELECT p.r, p.outcome,
                   row_number() OVER (ORDER BY p.r) - row_number() OVER (PARTITION BY p.outcome ORDER BY p.r) AS run
              FROM ranges p) n
     GROUP BY n.outcome, n.run
     ORDER BY 2
  LOOP
    IF _run.outcome NOT IN ('keep', 'extend', 'isolate', 'end_isolation') THEN
      _run.offsets := _run.offsets - erased_while_running(_row, _run.offsets);
      CONTINUE WHEN isempty(_run.offsets);
    END IF;
    _new := without_record_copy(_row);
    _new.offsets := _run.offsets;
    _new.first_offset := lower(_run.offsets);
    IF _run.outcome = 'extend' THEN
      _new.leased_until := greatest(_row.leased_until, _now + _duration_ms * interval '1 millisecond');
    ELSIF _run.outcome IN ('isolate', 'end_isolation') THEN
      _new.is_rejected := _run.outcome = 'isolate';
    ELSIF _run.outcome <> 'keep' THEN
      IF _policy.max_attempts IS NULL THEN
        SELECT p.* INTO _policy FROM group_definitions g, queue_policy(g.name) p WHERE g.group_id = _row.group_id;
      END IF;
      _reported := coalesce(left(_error, 4000), CASE _run.outcome WHEN 'reject' THEN 'rejected by the worker' END);
      IF _row.leased_at IS NOT NULL AND _run.outcome NOT IN ('release', 'postpone') THEN
        PERFORM end_attempts(ARRAY[_new], 'failed', _reported);
      END IF;
      _new.leased_until := NULL;
      _new.holder := NULL;
      _new.leased_at := NULL;
      _new.last_error := coalesce(_reported, _row.last_error);
      _new.is_isolated := false;
      _new.is_postponed := _run.outcome = 'postpone';
      _new.delivery_count := _row.delivery_count - (_run.outcome IN ('release', 'postpone'))::int;
      _new.is_rejected := _run.outcome = 'reject'
                          OR (_row.delivery_count >= coalesce(_max_attempts, _policy.max_attempts)
                              AND (_run.outcome = 'retry' OR (_run.outcome = 'fail' AND _row.is_isolated)));
      IF _new.is_rejected THEN
        IF can_dead_letter(_row.log_id) THEN
          PERFORM dead_letter_records(_row, _run.offsets, coalesce(_new.last_error, 'released by the worker'));
          CONTINUE;
        END IF;
      END IF;
      _delay_ms := CASE _run.outcome
                     WHEN 'retry' THEN coalesce(_duration_ms, backoff_ms(_row.delivery_count, coalesce(_policy.backoff_ms, 1000),
                                                                         _policy.max_backoff_ms))
                     WHEN 'postpone' THEN _duration_ms
                     WHEN 'fail' THEN backoff_ms(_row.delivery_count, coalesce(_policy.backoff_ms, 0), _policy.max_backoff_ms)
                   END;
      IF _delay_ms > 0 AND NOT _new.is_rejected THEN
        _new.available_at := _now + _delay_ms * interval '1 millisecond';
      END IF;
    END IF;
    PERFORM insert_delivery(_new);
  END LOOP;
END
$$;

-- backoff_ms (private): returns the delay after a job's failed attempt, in milliseconds: exponential, with jitter and a cap.
--
-- Arguments: _attempt  from 1; _first_ms  the delay after the first attempt; _max_ms  the cap.
--
-- The jitter adds up to a quarter. Growth stops that far below the cap, so that capped delays are spread too.
CREATE OR REPLACE FUNCTION pgcursus_internal.backoff_ms(_attempt int, _first_ms bigint, _max_ms bigint)
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT least(_max_ms, least(_first_ms * 2::float8 ^ least(_attempt - 1, 62), greatest(_first_ms, _max_ms * 0.8))
                        * (1 + random() / 4))::bigint
$$;

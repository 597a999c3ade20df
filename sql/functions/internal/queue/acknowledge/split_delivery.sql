-- split_delivery: applies outcomes other than accept to a deleted row of queue_deliveries, and inserts what remains.
--
-- Arguments: _row; _offsets  its offsets that were not accepted; the rest as in acknowledge_records().
--            These outcomes return records to the queue:
--              release   at once. The worker has not attempted the job, so the delivery does not count;
--              postpone  likewise, but after _duration_ms;
--              retry     after _duration_ms, or else the queue's backoff. The worker blames the record itself;
--              fail      a share consumer's RELEASE: after the queue's backoff, or at once if none is configured.
-- Errors:    as dead_letter_records().
-- Tables:    group_definitions, group_configs (read), and as insert_delivery() and dead_letter_records().
--
-- A record that is returned from its last attempt is dead-lettered, unless it may have failed because of another.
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
      _new.leased_until := NULL;
      _new.holder := NULL;
      _new.last_error := coalesce(left(_error, 4000), CASE _run.outcome WHEN 'reject' THEN 'rejected by the worker' END,
                                  _row.last_error);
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

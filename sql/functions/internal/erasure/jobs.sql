-- Removing erased records from work queues.
--
-- Problem
--   A queue has copies of records in queue_deliveries and job_copies, and a job's error or result may quote its record. A
--   job that only lost its record would look completed or unknown. A worker may be running the job.
--
-- Design
--   erase_jobs() deletes the copies, and cancels the unsettled jobs with an error that gives the reason. A running job
--   keeps its row, so that its worker can settle it. split_delivery() drops it if the worker returns it, and
--   lease_returned_jobs() if its lease expires.
--
-- Invariants
--   * The caller holds the queue's lock exclusively, so no row changes meanwhile. Workers still extend their leases.
--   * A cancellation does not release the job's idempotency key, so a repeated publish() does not restore the record.

-- erase_jobs: removes the selected records from one partition of a queue.
--
-- Arguments: _offsets  the selected records that are in record_batches.
-- Tables:    queue_deliveries, job_copies, job_outcomes (written), and as drop_from_delivery().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_jobs(
  _group_id bigint, _partition int, _erasure pgcursus_internal.erasure, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _log_id    CONSTANT bigint := _erasure.log_id;
  _earliest  CONSTANT bigint := (SELECT p.earliest_offset FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition);
  _next      CONSTANT bigint := greatest(_earliest, (SELECT q.next_offset FROM queue_position(_group_id, _log_id, _partition) q));
  _delivered bigint[];  -- the selected jobs that have a row
  _in_log    bigint[];
  _copied    int8multirange;
  _erased    int8multirange;
  _row       queue_deliveries;
BEGIN
  WITH copies AS (
    DELETE FROM job_copies r
     WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id
       AND r.record_offset = ANY (ARRAY(SELECT c.record_offset FROM find_erased_copies(_erasure, _partition) c WHERE c.group_id = _group_id))
    RETURNING r.record_offset, r.job_id
  ), cancelled AS (
    SELECT cancel_erased_jobs(_group_id, _log_id, _partition, array_agg(c.record_offset), array_agg(c.job_id)) FROM copies c
  )
  SELECT (SELECT coalesce(range_agg(int8range(c.record_offset, c.record_offset + 1)), '{}') FROM copies c) INTO _copied FROM cancelled;

  -- The operators * and + would copy a whole set for each row. @> searches it.
  FOR _row IN SELECT d.* FROM current_deliveries(_group_id, _log_id, _partition) d LOOP
    CONTINUE WHEN NOT CASE WHEN _row.has_copy THEN _copied && range_merge(_row.offsets)
                           ELSE _offsets && range_merge(_row.offsets) OR lower(_row.offsets) < _earliest END;
    -- The row of a trimmed job is due for clean_queues(), and may no longer show whose it is.
    SELECT range_agg(int8range(n, n + 1)), array_agg(n) FILTER (WHERE NOT _row.has_copy AND _offsets @> n) INTO _erased, _in_log
      FROM unnest(_row.offsets) AS u (r), generate_series(lower(u.r), upper(u.r) - 1) n
     WHERE CASE WHEN _row.has_copy THEN _copied @> n ELSE _offsets @> n OR n < _earliest END;
    CONTINUE WHEN _erased IS NULL;
    _row.last_error := NULL;
    PERFORM drop_from_delivery(_row, _erased);
    _delivered := _delivered || _in_log;
  END LOOP;

  PERFORM erase_job_outcomes(_log_id, ARRAY(
    SELECT o.job_id
      FROM unnest(_offsets) AS u (r), job_outcomes o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.record_offset >= lower(u.r) AND o.record_offset < upper(u.r)
       AND o.group_id = _group_id));
  PERFORM cancel_erased_jobs(_group_id, _log_id, _partition, array_agg(n), array_agg(j.id))
     FROM (SELECT generate_series(lower(u.r), upper(u.r) - 1) FROM unnest(_offsets * int8multirange(int8range(_next, NULL))) AS u (r)
            UNION
           SELECT unnest(_delivered)) AS o (n), job_id_at(_log_id, _partition, n) j;
END
$$;

-- strip_tombstone_jobs: removes the headers and the metadata from the queues' copies of the tombstones that an erasure keeps.
--
-- Tables:    queue_deliveries, job_copies (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.strip_tombstone_jobs(_partition int, _erasure pgcursus_internal.erasure)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _scope CONSTANT int8multirange := _erasure.scopes[_partition + 1];
BEGIN
  UPDATE job_copies r SET (headers, metadata) = (NULL, NULL)
   WHERE r.log_id = _erasure.log_id AND r.partition = _partition AND r.key = _erasure.key AND r.payload IS NULL AND _scope @> r.record_offset;
  UPDATE queue_deliveries d SET (headers, metadata) = (NULL, NULL)
   WHERE d.log_id = _erasure.log_id AND d.partition = _partition AND d.key = _erasure.key AND d.payload IS NULL AND _scope && d.offsets;
END
$$;

-- erase_outcomes_of_letters: removes the errors of the jobs whose dead letters are about to be erased.
--
-- Arguments: _letters  a dead-letter topic; _offsets  in it.
-- Tables:    topic_definitions, group_definitions (read), and as stored_records() and erase_job_outcomes().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_outcomes_of_letters(_letters pgcursus_internal.topic_definitions, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM erase_job_outcomes(s.log_id, l.job_ids, g.group_id)
     FROM (SELECT h ->> '__dlq.errors.group' AS queue, array_agg(dead_letter_id(h)) AS job_ids
             FROM stored_records(_letters.log_id, 0, _offsets) r, headers_of(r.headers) h
            GROUP BY 1) l
     JOIN group_definitions g ON g.name = l.queue
     JOIN topic_definitions s ON s.name = _letters.dead_letters_of;
END
$$;

-- erase_job_outcomes: removes the errors and the history of some jobs, and cancels those that are dead.
--
-- Arguments: _group_id  of the queue; NULL: all queues.
-- Tables:    job_outcomes, job_history (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_job_outcomes(_log_id bigint, _job_ids bigint[], _group_id bigint DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE job_outcomes o
     SET outcome = CASE o.outcome WHEN 'dead' THEN 'cancelled' ELSE o.outcome END, error = erased_job_error(), letter_from = NULL
   WHERE o.log_id = _log_id AND o.job_id = ANY (_job_ids) AND (_group_id IS NULL OR o.group_id = _group_id);
  DELETE FROM job_history h WHERE h.log_id = _log_id AND h.job_id = ANY (_job_ids) AND (_group_id IS NULL OR h.group_id = _group_id);
END
$$;

-- erase_job_history: deletes the attempts of the selected records from the history of all queues.
--
-- Tables:    job_history (written), and as find_erased_attempts().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_job_history(_erasure pgcursus_internal.erasure)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  DELETE FROM job_history h WHERE h.ctid = ANY (ARRAY(SELECT a.row_id FROM find_erased_attempts(_erasure) a));
END
$$;

-- cancel_erased_jobs (private): records that some unsettled jobs of a queue will not run.
--
-- Arguments: _offsets, _job_ids  parallel arrays; NULL: none.
-- Tables:    job_outcomes (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.cancel_erased_jobs(
  _group_id bigint, _log_id bigint, _partition int, _offsets bigint[], _job_ids bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO job_outcomes (log_id, job_id, group_id, partition, record_offset, outcome, attempts, error)
  SELECT _log_id, j.id, _group_id, _partition, j.record_offset, 'cancelled', 0, erased_job_error()
    FROM unnest(_offsets, _job_ids) AS j (record_offset, id)
   WHERE j.id IS NOT NULL
      ON CONFLICT (log_id, job_id, group_id) DO UPDATE SET (outcome, error) = (excluded.outcome, excluded.error);
END
$$;

-- Extending a lease while the queue is locked.
--
-- Problem
--   A worker settles or extends a job under the group's lock in shared mode. An erasure, an offset reset or a change of one of the
--   queue's topics holds that lock exclusively until its caller commits, which may be minutes later. A worker that waits so long
--   for an extension has to give up its running jobs.
--
--   Updating the job's row without the group's lock is not enough, because the operation may have locked that row too.
--
-- Design
--   lock_queue_for_outcomes() only tries the lock for an extension. If it is busy, defer_extension() reads the job's row, and
--   inserts the new time into deferred_extensions. A lease lasts until the later of both times (lease_end()). The two functions
--   that expire leases, check_leases() and expire_leases(), copy that time into the row instead.
--
-- Invariants
--   * An extension waits for no lock that an administrative operation holds.
--   * A deferred extension applies only while its worker holds the row, so it needs no cleanup when the job ends.
--     expire_job_states() deletes it after its time.

-- lock_queue_for_outcomes: takes a group's lock in shared mode, for acknowledge_records().
--
-- Returns:   false if all outcomes are extend and the lock is busy. The caller then calls defer_extension() instead.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_queue_for_outcomes(_group text, _outcomes text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF 'extend' = ALL (_outcomes) THEN
    RETURN pg_try_advisory_xact_lock_shared(group_lock_key(_group));
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  RETURN true;
END
$$;

-- defer_extension: extends the leases of a worker in one partition, without a lock.
--
-- Arguments: as acknowledge_records().
-- Returns:   false, with nothing changed, if the worker no longer holds one of the jobs.
-- Tables:    queue_deliveries (read), deferred_extensions (written).
--
-- A lease that has expired is still valid, unless a transaction has changed or locked its row, and may be delivering the job.
CREATE OR REPLACE FUNCTION pgcursus_internal.defer_extension(
  _group_id bigint, _log_id bigint, _partition int, _holder text, _firsts bigint[], _lasts bigint[], _duration_ms bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _offsets CONSTANT int8multirange := (SELECT range_agg(int8range(u.first, u.last, '[]')) FROM unnest(_firsts, _lasts) AS u (first, last));
BEGIN
  INSERT INTO deferred_extensions (log_id, partition, group_id, holder, offsets, leased_until)
  SELECT _log_id, _partition, _group_id, _holder, _offsets, _now + _duration_ms * interval '1 millisecond'
    FROM unnest(_offsets) AS u (r)
    JOIN queue_deliveries d
      ON d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset < upper(u.r)
     AND d.first_offset >= coalesce((SELECT f.first_offset FROM delivery_before(_group_id, _log_id, _partition, lower(u.r)) f), lower(u.r))
   WHERE d.holder = _holder AND d.leased_until IS NOT NULL AND (d.xmax = 0 OR lease_end(d) > _now)
  HAVING range_agg(d.offsets) @> _offsets;
  RETURN FOUND;
END
$$;

-- lease_end: the row's leased_until or, once that has passed, the time of its latest deferred extension.
--
-- Tables:    deferred_extensions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_end(_row pgcursus_internal.queue_deliveries)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _row.leased_until IS NULL OR _row.leased_until > clock_timestamp() THEN
    RETURN _row.leased_until;
  END IF;
  RETURN (SELECT greatest(_row.leased_until, max(e.leased_until))
            FROM deferred_extensions e
           WHERE (e.log_id, e.partition, e.group_id, e.holder) = (_row.log_id, _row.partition, _row.group_id, _row.holder)
             AND e.offsets && _row.offsets);
END
$$;

-- Cancelling a job, and ending its backoff early.
--
-- Problem
--   A job that cancel_job() reports as cancelled must never run. Until the caller commits, however, the relay and the
--   workers keep moving the job from delayed_records through the outbox and the log to queue_deliveries. Locking the
--   whole partition would stop the workers for the length of the caller's transaction.
--
-- Design
--   cancel_queue_job() finds the job, holds it in that place, and repeats both steps if the job has moved on. It then
--   records the cancellation in job_outcomes. A job in the log is held by two shared cancellation locks, one for the
--   partition and one for its block of offsets (cancellation_stripe()). A job in queue_deliveries is removed from its
--   row by detach_job(). end_job_backoff() detaches a job in the same way, and inserts it again as available. See
--   docs/internals/queues.md#cancellation.
--
--   A worker that moves the position tries the partition's cancellation lock in claim_next_jobs(). If that is busy, the worker
--   locks the blocks ahead, and stops at a busy one. Overlapping cancellations therefore cannot keep workers from the rest of a
--   backlog. Blocks that are a multiple of 1,024 offsets apart share a lock, as do those of different partitions.
--
-- Invariants
--   * detach_job() checks the lease under the row's lock, so a running job is never changed.
--   * cancel_queue_job() checks the position again after it has the cancellation locks, because a worker may have
--     acquired the job before.
--   * A cancellation releases the job's idempotency key only if a caller that may write to the topic has requested it
--     (job_outcomes.releases_key).

-- change_job_as: implements cancel_job() and run_job_now() for the role that _ticket proves; see verified_caller().
--
-- Arguments: _cancels  false: run_job_now().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_job_as(_ticket text, _group text, _topic text, _id bigint, _cancels boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found  CONSTANT pgcursus_internal.topic_definitions := worker_topic(_caller, _group, _topic);
  _queue  CONSTANT pgcursus_internal.group_definitions := lock_queue_of_topic(_group, _found, _caller);
BEGIN
  IF _cancels THEN
    RETURN cancel_queue_job(_queue, _found, _id, may_publish(_caller, _found)) <> 'skipped';
  END IF;
  RETURN end_job_backoff(_queue, _found, _id);
END
$$;

-- cancel_jobs_as: implements cancel_jobs() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.cancel_jobs_as(_ticket text, _group text, _topic text, _ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller    CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found     CONSTANT pgcursus_internal.topic_definitions := worker_topic(_caller, _group, _topic);
  _queue     CONSTANT pgcursus_internal.group_definitions := lock_queue_of_topic(_group, _found, _caller);
  _may_write CONSTANT boolean := may_publish(_caller, _found);
BEGIN
  RETURN (SELECT cardinality(c.changed) + c.repeated FROM change_listed_jobs(_queue, _found, 'cancel', _ids, _may_write) c);
END
$$;

-- change_listed_jobs: calls cancel_queue_job() or end_job_backoff() for each distinct ID.
--
-- Arguments: _action  cancel or retry; the others as in cancel_queue_job().
-- Returns:   changed  the IDs of the jobs that it has changed; repeated  the number of those that were cancelled already.
--
-- All callers use one order, so they do not deadlock. A job in the outbox is appended with all before it, which reads the
-- partition's whole outbox. Newest first, that happens once.
CREATE OR REPLACE FUNCTION pgcursus_internal.change_listed_jobs(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _action text, _ids bigint[], _may_write boolean,
  OUT changed bigint[], OUT repeated bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _id     bigint;
  _result text;
BEGIN
  changed := '{}';
  repeated := 0;
  FOR _id IN SELECT DISTINCT u.id FROM unnest(_ids) AS u (id) WHERE u.id IS NOT NULL ORDER BY u.id DESC LOOP
    _result := CASE WHEN _action = 'cancel' THEN cancel_queue_job(_group, _topic, _id, _may_write)
                    WHEN end_job_backoff(_group, _topic, _id) THEN 'changed' END;
    IF _result = 'changed' THEN
      changed := changed || _id;
    ELSIF _result = 'repeated' THEN
      repeated := repeated + 1;
    END IF;
  END LOOP;
END
$$;

-- cancellation_stripe: returns the number, from -32 to -1, that a block of 32 offsets has in cancellation_lock_key().
--
-- The numbers repeat, so that a transaction needs few locks to cancel many jobs.
CREATE OR REPLACE FUNCTION pgcursus_internal.cancellation_stripe(_offset bigint)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_offset / 32 % 32 - 32)::int
$$;

-- ended_backoff: returns available_at for a keyed job whose backoff has been ended early.
--
-- With -infinity, the job would be active, which needs the partition's lock (queue/ordering.sql). The current time could be in the
-- future again after the clock was set back.
CREATE OR REPLACE FUNCTION pgcursus_internal.ended_backoff()
RETURNS timestamptz
LANGUAGE sql IMMUTABLE
RETURN timestamptz 'epoch';

-- lock_queue_of_topic: locks an existing queue of a topic in shared mode, and returns its row.
--
-- Errors:    as queue_of_topic(), lock_queue() and existing_queue().
-- Tables:    as lock_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_queue_of_topic(
  _group text, _topic pgcursus_internal.topic_definitions, _caller pgcursus_internal.sql_caller)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM queue_of_topic(_group, _topic);
  PERFORM lock_queue(_group, ARRAY[_topic.name], _caller);
  RETURN existing_queue(_group, _topic.name);
END
$$;

-- cancel_queue_job (private): cancels a job that is not running or settled; see cancel_job().
--
-- Arguments: _group, _topic  the queue, which the caller has locked in shared mode, and one of its topics;
--            _may_write  whether the client may write to the topic, and so releases the job's idempotency key.
-- Returns:   changed; repeated if the job was cancelled already; or skipped if its state does not allow it.
-- Tables:    job_outcomes, queue_deliveries, job_copies (written), delayed_records (locked), and as find_job(),
--            flush_outbox() and note_cancellation().
--
-- A job moves from delayed_records through the outbox and the log to queue_deliveries. Each round tries to hold it where
-- it was found, until the caller commits, and the next round follows it if it has moved on.
CREATE OR REPLACE FUNCTION pgcursus_internal.cancel_queue_job(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _id bigint, _may_write boolean)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _job       job_state;
  _details   job_details;
  _row       queue_deliveries;
  _outbox_id bigint;
  _is_locked boolean := false;  -- workers cannot acquire the job from the log
BEGIN
  LOOP
    _job := find_job(_group.group_id, _topic.log_id, _id);
    IF _job.state NOT IN ('scheduled', 'waiting', 'retrying') THEN
      UPDATE job_outcomes o SET releases_key = true  -- a reader may have cancelled it first
       WHERE o.log_id = _topic.log_id AND o.job_id = _id AND o.group_id = _group.group_id
         AND _job.state = 'cancelled' AND _may_write AND NOT o.releases_key;
      PERFORM force_synchronous_commit();
      RETURN CASE _job.state WHEN 'cancelled' THEN 'repeated' ELSE 'skipped' END;
    ELSIF _details.id IS NULL AND history_start(_group.group_id) IS NOT NULL THEN
      _details := find_job_details(_group, _topic.log_id, _id, NULL);  -- for the history, while the job has a record
    ELSIF _job."offset" IS NULL AND EXISTS (SELECT FROM delayed_records d WHERE d.id = _id) THEN
      PERFORM FROM delayed_records d WHERE d.id = _id FOR SHARE;
      EXIT WHEN FOUND;
    ELSIF _job."offset" IS NULL THEN
      -- The relay cannot see this transaction's own records. Locking another row would stall it.
      EXIT WHEN EXISTS (SELECT FROM outbox_records o
                         WHERE o.log_id = _topic.log_id AND o.id = _id AND o.xid = pg_current_xact_id() AND age(o.xmin) <= 0);
      PERFORM lock_partition(_topic.log_id, _job.partition);
      _outbox_id := coalesce((SELECT o.id FROM outbox_records o WHERE o.delayed_id = _id),
                             (SELECT o.id FROM outbox_records o WHERE o.log_id = _topic.log_id AND o.id = _id));
      IF _outbox_id IS NOT NULL THEN
        PERFORM flush_outbox(_topic.log_id, _job.partition, _outbox_id + 1);
        _is_locked := true;  -- they cannot see it yet
      END IF;
    ELSIF EXISTS (SELECT FROM delivery_at(_group.group_id, _topic.log_id, _job.partition, _job."offset")) THEN
      _row := detach_job(_group.group_id, _topic.log_id, _job.partition, _job."offset");
      EXIT WHEN _row.first_offset IS NOT NULL;
    ELSIF _is_locked THEN  -- a worker may have settled it since find_job()
      EXIT WHEN NOT EXISTS (SELECT FROM queue_position(_group.group_id, _topic.log_id, _job.partition) q
                             WHERE q.next_offset > _job."offset");
    ELSE  -- see claim_next_jobs(); cancellations do not exclude each other
      PERFORM pg_advisory_xact_lock_shared(cancellation_lock_key(_group.group_id, _topic.log_id, _job.partition));
      PERFORM pg_advisory_xact_lock_shared(cancellation_lock_key(_group.group_id, _topic.log_id, cancellation_stripe(_job."offset")));
      _is_locked := true;
    END IF;
  END LOOP;

  PERFORM end_lost_attempts(_row, _row.offsets);
  IF _row.has_copy THEN
    PERFORM forget_job_copies(_row, _row.offsets);
  END IF;
  INSERT INTO job_outcomes AS o (log_id, job_id, group_id, partition, record_offset, outcome, attempts, error, releases_key)
  VALUES (_topic.log_id, _id, _group.group_id, _job.partition, _job."offset", 'cancelled', _job.attempts,
          CASE WHEN _job.attempts > 0 THEN _job.error END, _may_write)
      ON CONFLICT (log_id, job_id, group_id)
      DO UPDATE SET (outcome, attempts, error, releases_key) = (excluded.outcome, excluded.attempts, excluded.error, excluded.releases_key)
      WHERE o.outcome <> 'cancelled';
  IF FOUND THEN
    IF _details.id IS NOT NULL THEN
      _details.attempts := coalesce(_row.delivery_count, _job.attempts);
      _details.partition := _job.partition;
      _details."offset" := _job."offset";
      PERFORM note_cancellation(_group.group_id, _topic.log_id, _details);
    END IF;
    RETURN 'changed';
  END IF;
  UPDATE job_outcomes o SET releases_key = true  -- a concurrent call has cancelled it first
   WHERE o.log_id = _topic.log_id AND o.job_id = _id AND o.group_id = _group.group_id AND _may_write AND NOT o.releases_key;
  RETURN 'repeated';
END
$$;

-- end_job_backoff (private): makes a job that is in a backoff or postponed available at once; see run_job_now().
--
-- Arguments: as cancel_queue_job().
-- Returns:   whether it was such a job.
-- Tables:    as find_job() and detach_job().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_job_backoff(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _job job_state;
  _row queue_deliveries;
BEGIN
  WHILE _row.first_offset IS NULL LOOP  -- a concurrent call may replace the row
    _job := find_job(_group.group_id, _topic.log_id, _id);
    IF _job.state NOT IN ('retrying', 'scheduled') OR _job.until IS NULL OR _job."offset" IS NULL THEN
      RETURN false;
    END IF;
    _row := detach_job(_group.group_id, _topic.log_id, _job.partition, _job."offset");
  END LOOP;
  _row.available_at := CASE WHEN _row.order_key IS NULL THEN '-infinity' ELSE ended_backoff() END;
  PERFORM insert_delivery(_row);
  PERFORM notify_brokers('control', 'group ' || _group.name);  -- wake waiting share consumers
  RETURN true;
END
$$;

-- detach_job (private): removes a job that is not running from its row of queue_deliveries.
--
-- Returns:   a row with only that job, which is not stored; NULL if the job has no row or is running.
-- Tables:    queue_deliveries (written).
--
-- The other jobs remain as two rows, so that the job's own can be inserted between them. Removing an expired lease
-- makes its receipt stale.
CREATE OR REPLACE FUNCTION pgcursus_internal.detach_job(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS pgcursus_internal.queue_deliveries
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _row     queue_deliveries;
  _offsets int8multirange;
  _side    int8range;
BEGIN
  SELECT d.* INTO _row
    FROM queue_deliveries d
   WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
     AND d.first_offset = (SELECT a.first_offset FROM delivery_at(_group_id, _log_id, _partition, _offset) a)
     AND d.offsets @> _offset AND (lease_end(d) > clock_timestamp()) IS NOT TRUE
     FOR UPDATE;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  PERFORM remove_delivery(_row);
  _offsets := _row.offsets;
  FOREACH _side IN ARRAY ARRAY[int8range(NULL, _offset), int8range(_offset + 1, NULL)] LOOP
    _row.offsets := _offsets * int8multirange(_side);
    _row.first_offset := lower(_row.offsets);
    PERFORM insert_delivery(_row) WHERE NOT isempty(_row.offsets);
  END LOOP;
  _row.offsets := int8multirange(int8range(_offset, _offset + 1));
  _row.first_offset := _offset;
  RETURN _row;
END
$$;

-- cancel_queue_job: cancels a job that is not running or settled; see cancel_job().
--
-- Arguments: _group, _topic  the queue, which the caller has locked in shared mode, and one of its topics;
--            _may_write  whether the client may write to the topic, and so releases the job's idempotency key.
-- Returns:   whether the job is cancelled, now or since earlier.
-- Tables:    job_outcomes, queue_deliveries, redriven_records (written), delayed_records (locked), and as find_job() and
--            flush_outbox().
--
-- A job moves from delayed_records through the outbox and the log to queue_deliveries. Each round tries to hold it where
-- it was found, until the caller commits, and the next round follows it if it has moved on.
CREATE OR REPLACE FUNCTION pgcursus_internal.cancel_queue_job(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _id bigint, _may_write boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _job       job_state;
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
      RETURN _job.state = 'cancelled';
    ELSIF _job."offset" IS NULL AND EXISTS (SELECT FROM delayed_records d WHERE d.id = _id) THEN
      PERFORM FROM delayed_records d WHERE d.id = _id FOR SHARE;
      EXIT WHEN FOUND;
    ELSIF _job."offset" IS NULL THEN
      -- The relay cannot see this transaction's own records. Locking another row would stall it.
      EXIT WHEN EXISTS (SELECT FROM outbox_records o WHERE o.id = _id AND o.xid = pg_current_xact_id() AND age(o.xmin) <= 0);
      PERFORM lock_partition(_topic.log_id, _job.partition);
      _outbox_id := coalesce((SELECT o.id FROM outbox_records o WHERE o.delayed_id = _id),
                             (SELECT o.id FROM outbox_records o WHERE o.id = _id));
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

  IF _row.is_redriven THEN
    PERFORM forget_redriven_records(_row, _row.offsets);
  END IF;
  INSERT INTO job_outcomes AS o (log_id, job_id, group_id, partition, record_offset, outcome, attempts, error, releases_key)
  VALUES (_topic.log_id, _id, _group.group_id, _job.partition, _job."offset", 'cancelled', _job.attempts,
          CASE WHEN _job.attempts > 0 THEN _job.error END, _may_write)
      ON CONFLICT (log_id, job_id, group_id)
      DO UPDATE SET (outcome, attempts, error) = (excluded.outcome, excluded.attempts, excluded.error),
                    releases_key = _may_write OR (o.outcome = 'cancelled' AND o.releases_key);
  RETURN true;
END
$$;

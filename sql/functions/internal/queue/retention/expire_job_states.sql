-- expire_job_states: a housekeeping step that deletes the IDs and outcomes of records that no longer exist.
--
-- Returns:   done  rows removed; more  whether there may be more to remove.
-- Errors:    none.
-- Tables:    dropped_records, job_state_cleanups (written), partition_states, job_outcomes (read), and as
--            forget_job_states().
--
-- A partition in which outcomes remain, for the sake of their dead letters, is checked again every hour. Their errors may
-- quote the records.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_job_states(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _limit    CONSTANT int := 2000;
  _from     CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.dropped_sweep');
  _before   CONSTANT pg_catalog.timestamptz := now() - interval '1 day';
  _cleanup  pgcursus_internal.job_state_cleanups;
  _earliest bigint;
  _end      bigint;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  DELETE FROM dropped_records d
   WHERE d.ctid = ANY (ARRAY(SELECT o.ctid FROM dropped_records o WHERE o.dropped_at >= _from AND o.dropped_at < _before
                              ORDER BY o.dropped_at LIMIT _limit));
  GET DIAGNOSTICS done = ROW_COUNT;
  PERFORM end_sweep('pgcursus.dropped_sweep', CASE WHEN done = _limit THEN _from ELSE _before END);

  FOR _cleanup IN
    SELECT c.*
      FROM job_state_cleanups c
     WHERE (c.checked_at BETWEEN now() - interval '1 hour' AND now()) IS NOT TRUE
     LIMIT 100
       FOR UPDATE SKIP LOCKED
  LOOP
    _earliest := (SELECT p.earliest_offset FROM partition_states p
                   WHERE p.log_id = _cleanup.log_id AND p.partition = _cleanup.partition);
    _end := least(
      _earliest,
      (SELECT i.base_offset FROM record_ids i
        WHERE i.log_id = _cleanup.log_id AND i.partition = _cleanup.partition AND i.base_offset > _cleanup.next_offset
          AND i.base_offset < _earliest
        ORDER BY i.base_offset OFFSET _limit LIMIT 1),
      (SELECT o.record_offset FROM job_outcomes o
        WHERE o.log_id = _cleanup.log_id AND o.partition = _cleanup.partition AND o.record_offset > _cleanup.next_offset
          AND o.record_offset < _earliest
        ORDER BY o.record_offset OFFSET _limit LIMIT 1));
    done := done + forget_job_states(_cleanup.log_id, _cleanup.partition, _cleanup.next_offset, _end,
                                     int8multirange(int8range(_earliest, NULL)));

    IF _end < _earliest THEN
      UPDATE job_state_cleanups c SET next_offset = _end WHERE c.log_id = _cleanup.log_id AND c.partition = _cleanup.partition;
      EXIT;
    END IF;
    IF NOT EXISTS (SELECT FROM job_outcomes o
                    WHERE o.log_id = _cleanup.log_id AND o.partition = _cleanup.partition AND o.record_offset < _earliest) THEN
      DELETE FROM job_state_cleanups c WHERE c.log_id = _cleanup.log_id AND c.partition = _cleanup.partition;
    ELSE
      UPDATE job_state_cleanups c SET (next_offset, checked_at) = (0, now())
       WHERE c.log_id = _cleanup.log_id AND c.partition = _cleanup.partition;
    END IF;
    EXIT WHEN done >= _limit;
  END LOOP;
  more := FOUND OR done >= _limit;
END
$$;

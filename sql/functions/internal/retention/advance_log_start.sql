-- advance_log_start: advances a partition's log start offset.
--
-- Arguments: _cleaner  from lock_cleaner_state(), with the segments below _earliest already removed;
--            _earliest  the new log start offset, which must not be inside a row.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    partition_states, job_state_cleanups (written), record_ids, job_outcomes (read).
--
-- The rows below _earliest are no longer read and are deleted later. end_offset is raised too, so that the log end
-- offset survives their deletion.
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_log_start(_cleaner pgcursus_internal.cleaner_states, _earliest bigint)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE partition_states p
     SET earliest_offset = _earliest, end_offset = greatest(p.end_offset, _earliest)
   WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition;
  INSERT INTO job_state_cleanups
  SELECT _cleaner.log_id, _cleaner.partition
   WHERE EXISTS (SELECT FROM record_ids i
                  WHERE i.log_id = _cleaner.log_id AND i.partition = _cleaner.partition AND i.base_offset < _earliest)
      OR EXISTS (SELECT FROM job_outcomes o
                  WHERE o.log_id = _cleaner.log_id AND o.partition = _cleaner.partition AND o.record_offset < _earliest)
      ON CONFLICT DO NOTHING;
  IF _cleaner.indexed_offset < _earliest THEN
    _cleaner.indexed_offset := _earliest;
  END IF;
  _cleaner.cleaned_offset := greatest(_cleaner.cleaned_offset, _earliest);
  IF _cleaner.pass_end <= _earliest THEN
    _cleaner.pass_offset := NULL;
    _cleaner.pass_end := NULL;
  ELSIF _cleaner.pass_offset < _earliest THEN
    _cleaner.pass_offset := _earliest;
  END IF;
  PERFORM notify_trimmed(_cleaner.log_id, _cleaner.partition, _earliest);
  RETURN _cleaner;
END
$$;

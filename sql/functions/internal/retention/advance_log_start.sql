-- advance_log_start: advances a partition's local log start offset.
--
-- Arguments: _cleaner  from lock_cleaner_state(), with the segments below _earliest already removed;
--            _earliest  the new offset, which must not be inside a row;
--            _offloads  the records below it remain in remote storage. Otherwise it is the log start offset too.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    job_state_cleanups (written), record_ids, job_outcomes (read), and as set_log_start().
--
-- The rows below _earliest are no longer read and are deleted later.
CREATE OR REPLACE FUNCTION pgcursus_internal.advance_log_start(
  _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _offloads boolean DEFAULT false)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM set_log_start(_cleaner.log_id, _cleaner.partition, CASE WHEN NOT _offloads THEN _earliest END, _earliest);
  INSERT INTO job_state_cleanups AS c (log_id, partition)
  SELECT _cleaner.log_id, _cleaner.partition
   WHERE EXISTS (SELECT FROM record_ids i
                  WHERE i.log_id = _cleaner.log_id AND i.partition = _cleaner.partition AND i.base_offset < _earliest)
      OR EXISTS (SELECT FROM job_outcomes o
                  WHERE o.log_id = _cleaner.log_id AND o.partition = _cleaner.partition AND o.record_offset < _earliest)
      ON CONFLICT (log_id, partition) DO UPDATE SET checked_at = NULL WHERE c.checked_at IS NOT NULL;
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
  RETURN _cleaner;
END
$$;

-- raise_earliest: advances a partition's log start offset.
--
-- Arguments: _upkeep    the cleaner state from lock_upkeep(), with the segments below already removed;
--            _earliest  the new log start offset, which must not be inside a row.
-- Returns:   the new state, for store_upkeep().
-- Errors:    none.
-- Tables:    partition_states (written).
--
-- The rows below are no longer read and are deleted later. end_offset is raised too, so that it survives their
-- deletion.
CREATE OR REPLACE FUNCTION pgcursus.raise_earliest(_upkeep pgcursus.cleaner_states, _earliest bigint)
RETURNS pgcursus.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE partition_states p
     SET earliest_offset = _earliest, end_offset = greatest(p.end_offset, _earliest)
   WHERE p.log_id = _upkeep.log_id AND p.partition = _upkeep.partition;
  IF _upkeep.indexed_offset < _earliest THEN
    _upkeep.indexed_offset := _earliest;
  END IF;
  _upkeep.cleaned_offset := greatest(_upkeep.cleaned_offset, _earliest);
  IF _upkeep.pass_end <= _earliest THEN
    _upkeep.pass_offset := NULL;
    _upkeep.pass_end := NULL;
  ELSIF _upkeep.pass_offset < _earliest THEN
    _upkeep.pass_offset := _earliest;
  END IF;
  PERFORM announce_trimmed(_upkeep.log_id, _upkeep.partition, _earliest);
  RETURN _upkeep;
END
$$;

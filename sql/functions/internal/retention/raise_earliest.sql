-- raise_earliest: makes a partition begin at a later offset.
--
-- Arguments: _upkeep    the row of lock_upkeep(), whose segments below are gone;
--            _earliest  the first offset that is kept, where a row begins or none is.
-- Returns:   the state, changed, for store_upkeep().
-- Errors:    none.
-- Tables:    partition_states (written).
--
-- The rows are removed later: nobody reads below the earliest offset. The end goes with it into the partition's row,
-- so that it is known whatever is removed.
CREATE OR REPLACE FUNCTION pgcursus.raise_earliest(_upkeep pgcursus.log_upkeep, _earliest bigint)
RETURNS pgcursus.log_upkeep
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

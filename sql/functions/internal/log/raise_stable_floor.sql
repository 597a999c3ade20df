-- raise_stable_floor: records a partition's last stable offset as the starting point for first_unstable_offset().
--
-- Arguments: _log_id, _partition  a partition that the caller has locked, so that every transaction that has appended
--              to it is visible.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    stable_offset_floors (written), topic_definitions, transaction_partitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.raise_stable_floor(_log_id bigint, _partition int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _stable bigint := (SELECT u.first_offset FROM first_unstable_offset(_log_id, _partition) u);
  _floor  bigint := (SELECT f.stable_offset
                       FROM stable_offset_floors f
                      WHERE f.log_id = _log_id AND f.partition = _partition
                      ORDER BY f.stable_offset DESC
                      LIMIT 1);
BEGIN
  -- Housekeeping may already have deleted the rows of a removed log.
  IF _stable > coalesce(_floor, 0) AND EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id) THEN
    DELETE FROM stable_offset_floors f WHERE f.log_id = _log_id AND f.partition = _partition AND f.stable_offset = _floor;
    INSERT INTO stable_offset_floors (log_id, partition, stable_offset) VALUES (_log_id, _partition, _stable);
  END IF;
END
$$;

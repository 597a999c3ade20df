-- epoch_of_offset: the log epoch in which a record was appended.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   the epoch; the current one for an offset at or beyond the end.
-- Errors:    none.
-- Tables:    log_epoch_ends, log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.epoch_of_offset(_log_id bigint, _partition int, _offset bigint)
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN coalesce((SELECT min(e.epoch)
                     FROM pgcursus_internal.log_epoch_ends e
                    WHERE e.log_id = _log_id AND e.partition = _partition AND e.end_offset > _offset),
                  pgcursus_internal.log_epoch());
END
$$;

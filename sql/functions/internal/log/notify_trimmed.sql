-- notify_trimmed: notifies the brokers to drop a partition's cached records below an offset.
--
-- Arguments: _log_id, _partition; _offset  records below it were removed.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_trimmed(_log_id bigint, _partition int, _offset bigint)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT notify_brokers('control', format('trimmed %s %s %s', _log_id, _partition, _offset))
$$;

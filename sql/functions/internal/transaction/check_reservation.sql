-- check_reservation: whether an event may be appended to its stream in a transaction.
--
-- Arguments: _log_id, _partition, _key; _version  the version of the new event.
-- Returns:   status  appended if allowed; else stream_reserved, other_partition or version_conflict;
--            value   as current_value of append_transactional().
-- Errors:    none.
-- Tables:    stream_versions, stream_reservations (read).
--
-- The caller holds the partition lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_reservation(
  _log_id bigint, _partition int, _key bytea, _version bigint,
  OUT status pgcursus_internal.append_status, OUT value bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _last record;
BEGIN
  status := 'appended';
  SELECT v.version, v.partition INTO _last
    FROM stream_versions v
   WHERE v.log_id = _log_id AND v.stream_key = short_key(_key)
   ORDER BY v.version DESC
   LIMIT 1;
  IF _last.partition <> _partition THEN
    status := 'other_partition';
    value := _last.partition::bigint;
  ELSIF _version <> coalesce(_last.version, 0) + 1 THEN
    status := 'version_conflict';
    value := coalesce(_last.version, 0);
  ELSIF EXISTS (SELECT
                  FROM stream_reservations r
                 WHERE r.log_id = _log_id AND r.stream_key = short_key(_key) AND r.version >= _version) THEN
    status := 'stream_reserved';
  END IF;
END
$$;

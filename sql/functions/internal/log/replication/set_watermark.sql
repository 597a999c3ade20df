-- set_watermark: maintains a partition's high watermark for an append. prepare_append() calls it while
-- synchronous_standby_names is set.
--
-- Arguments: _log_id, _partition  a partition that the caller has locked; _end_offset  its end before the append.
-- Returns:   true when consumers cannot read the new records until advance_high_watermarks() has covered them.
-- Errors:    none.
-- Tables:    high_watermarks (read, written).
--
-- A transaction that does not wait for the standbys sets a limit before its records, unless there is one already. A
-- transaction that waits lifts the limit: it becomes visible only once the standbys have it, and then they also have
-- all earlier commits.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_watermark(_log_id bigint, _partition int, _end_offset bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _no_limit    CONSTANT bigint := 9223372036854775807;
  _needs_limit CONSTANT boolean := current_setting('synchronous_commit') IN ('off', 'local');
  _version     bigint;
  _has_limit   boolean;
BEGIN
  SELECT coalesce(max(w.version), 0), coalesce(max(w.high_watermark) < _no_limit, false) INTO _version, _has_limit
    FROM pgcursus_internal.latest_watermark(_log_id, _partition) w;
  IF _has_limit <> _needs_limit THEN
    -- Delete earlier versions too: advance_high_watermarks() may have added a row to an already superseded version.
    DELETE FROM pgcursus_internal.high_watermarks w
     WHERE w.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM pgcursus_internal.high_watermarks o
                                WHERE o.log_id = _log_id AND o.partition = _partition AND o.version >= _version - 2
                                  FOR UPDATE SKIP LOCKED));
    INSERT INTO pgcursus_internal.high_watermarks (log_id, partition, version, high_watermark)
    VALUES (_log_id, _partition, _version + 1, CASE WHEN _needs_limit THEN _end_offset ELSE _no_limit END)
        ON CONFLICT DO NOTHING;
  END IF;
  RETURN _needs_limit;
END
$$;

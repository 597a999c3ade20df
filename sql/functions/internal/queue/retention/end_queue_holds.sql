-- end_queue_holds: ends the holds on a partition's retention or compaction, except those of the groups in _except.
--
-- Tables:    queue_holds (written).
--
-- It skips rows that an offset reset is deleting, because housekeeping must not wait.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_queue_holds(
  _log_id bigint, _partition int, _cleanup text, _except bigint[] DEFAULT '{}')
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  DELETE FROM queue_holds h
   WHERE h.ctid = ANY (ARRAY(SELECT o.ctid
                               FROM queue_holds o
                              WHERE o.log_id = _log_id AND o.partition = _partition AND o.cleanup = _cleanup
                                AND o.group_id <> ALL (_except)
                                FOR UPDATE SKIP LOCKED));
END
$$;

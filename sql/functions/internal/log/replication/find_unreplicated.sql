-- find_unreplicated: a housekeeping step that notifies the brokers of lagging high watermarks. A broker advances those
-- of its own appends at once. This step covers the appends of SQL clients and of crashed brokers, and those made while
-- a standby was unavailable.
--
-- Arguments: _advances  no broker is live, so the step advances the high watermarks itself. Like an append of the
--              relay, that becomes visible only when the standbys have it, unless the commit's wait is cancelled.
-- Returns:   done  the partitions that were reported; more  whether there are others to check.
-- Errors:    none.
-- Tables:    high_watermarks (read; cleared while there are no synchronous standbys), and as partition_tail() and
--            advance_high_watermarks().
--
-- The session remembers the last partition that it checked, so that nothing is written.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_unreplicated(_advances boolean DEFAULT false, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _last       CONSTANT bigint[] := nullif(current_setting('pgcursus.last_watermark', true), '')::bigint[];
  _row        pgcursus_internal.high_watermarks;
  _log_ids    bigint[];
  _partitions int[];
BEGIN
  done := 0;
  more := false;
  PERFORM set_config('synchronous_commit', 'off', true);
  IF current_setting('synchronous_standby_names') = '' THEN
    DELETE FROM high_watermarks w WHERE w.ctid = ANY (ARRAY(SELECT o.ctid FROM high_watermarks o FOR UPDATE SKIP LOCKED));
    RETURN;
  END IF;
  _row.log_id := coalesce(_last[1], 9223372036854775807);
  _row.partition := coalesce(_last[2], 0)::int;
  FOR _checked IN 1 .. 500 LOOP
    SELECT w.* INTO _row
      FROM high_watermarks w
     WHERE (w.log_id, w.partition) < (_row.log_id, _row.partition)
     ORDER BY w.log_id DESC, w.partition DESC, w.version DESC, w.high_watermark DESC
     LIMIT 1;
    more := FOUND;
    EXIT WHEN NOT more;
    IF _row.high_watermark < 9223372036854775807 AND _row.high_watermark < partition_end(_row.log_id, _row.partition) THEN
      _log_ids := _log_ids || _row.log_id;
      _partitions := _partitions || _row.partition;
      done := done + 1;
    END IF;
  END LOOP;
  IF NOT _advances THEN
    PERFORM notify_brokers('control', format('unreplicated %s %s', p.log_id, p.partition))
       FROM unnest(_log_ids, _partitions) AS p (log_id, partition);
  ELSIF done > 0 THEN
    PERFORM set_config('synchronous_commit', 'on', true);
    PERFORM advance_high_watermarks(r.log_ids, r.partitions, r.versions, r.end_offsets)
       FROM await_replication(_log_ids, _partitions) r
      WHERE r.log_ids IS NOT NULL;
  END IF;
  PERFORM set_config('pgcursus.last_watermark', CASE WHEN more THEN ARRAY[_row.log_id, _row.partition]::text ELSE '' END, false);
END
$$;

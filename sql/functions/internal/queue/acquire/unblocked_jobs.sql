-- unblocked_jobs: locks and returns the first available jobs of an ordered queue that need not wait for their keys.
--
-- Arguments: _position  the queue's position; _is_prefetched  prefetched jobs from the offset _from on, or else returned ones;
--            _max_count  not counting jobs that may have to be dead-lettered.
-- Tables:    queue_deliveries (locked).
--
-- The marks only shorten the search; key_blockers() decides. The caller holds lock_queue_partition(), so no two workers
-- lease jobs of one key.
CREATE OR REPLACE FUNCTION pgcursus_internal.unblocked_jobs(
  _position pgcursus_internal.queue_positions, _is_prefetched boolean, _from bigint, _max_count bigint)
RETURNS TABLE (row_id tid, job pgcursus_internal.queue_deliveries)
LANGUAGE plpgsql VOLATILE ROWS 1
AS $$
#print_strict_params off
DECLARE
  _now  CONSTANT timestamptz := clock_timestamp();
  _jobs refcursor;  -- a FOR loop would read and lock ahead
  _next record;
BEGIN
  OPEN _jobs FOR
  SELECT d.ctid, d AS job
    FROM queue_deliveries d
   WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
     AND d.order_key IS NOT NULL AND NOT d.is_blocked AND d.leased_until IS NULL AND d.is_prefetched = _is_prefetched
     AND (d.available_at, d.first_offset) >= ('-infinity', _from) AND d.available_at <= _now
     AND NOT EXISTS (SELECT FROM key_blockers(d.order_key, d.first_offset, _position.keyed_from))
   ORDER BY d.available_at, d.first_offset
     FOR UPDATE SKIP LOCKED;
  WHILE _max_count > 0 LOOP
    FETCH _jobs INTO _next;
    EXIT WHEN NOT FOUND;
    row_id := _next.ctid;
    job := _next.job;
    RETURN NEXT;
    _max_count := _max_count - (NOT job.is_rejected AND NOT job.is_isolated)::int;
  END LOOP;
  CLOSE _jobs;
END
$$;

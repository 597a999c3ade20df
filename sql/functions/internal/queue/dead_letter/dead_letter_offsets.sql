-- dead_letter_offsets: finds a queue's newest dead letters in the log that have not been redriven or discarded.
--
-- Arguments: _log_id  that of the dead-letter topic; _before  an offset in it; NULL: its end;
--            _budget  the number of offsets to examine.
-- Returns:   offsets     of the rows that the view dead_letters has for the queue, and of forged ones;
--            stopped_at  NULL if there are no older ones; else the _before with which to continue.
-- Tables:    redrive_progress, record_batches, transaction_states (read); payloads are not read.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_offsets(
  _group text, _log_id bigint, _before bigint, _budget bigint, OUT offsets int8multirange, OUT stopped_at bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _range int8range;
  _from  bigint;
BEGIN
  offsets := '{}';
  FOR _range IN
    SELECT unnest(int8multirange(int8range(t.earliest_offset, greatest(t.earliest_offset, least(t.end_offset, _before))))
                  - coalesce(p.offsets, '{}'))
      FROM partition_tail(_log_id, 0) t
      LEFT JOIN redrive_progress p ON p.log_id = _log_id AND p.group_name = _group
     ORDER BY 1 DESC
  LOOP
    _from := greatest(lower(_range), upper(_range) - _budget);
    _budget := _budget - (upper(_range) - _from);
    offsets := offsets + (
      SELECT coalesce(range_agg(int8range(r.record_offset, r.record_offset + 1)), '{}') * int8multirange(int8range(_from, upper(_range)))
        FROM (SELECT b.base_offset + coalesce(u.delta, u.n - 1) AS record_offset, u.headers
                FROM record_batches b
                LEFT JOIN transaction_states x USING (transaction_id)
               CROSS JOIN LATERAL unnest(b.headers, b.offset_deltas) WITH ORDINALITY AS u (headers, delta, n)
               WHERE b.log_id = _log_id AND b.partition = 0 AND b.base_offset < upper(_range)
                 AND b.base_offset >= (SELECT coalesce(batch_start(_log_id, 0, _from), _from))
                 AND (b.transaction_id IS NULL OR x.state = 'committed')) r
       WHERE has_failed_in(r.headers, _group));
    IF _from > lower(_range) THEN
      stopped_at := _from;
      RETURN;
    END IF;
  END LOOP;
END
$$;

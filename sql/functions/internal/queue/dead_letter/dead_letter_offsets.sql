-- dead_letter_offsets: finds the newest dead letters of a queue that have not been redriven or discarded.
--
-- Arguments: _letters  the dead-letter topic, which need not exist; _before  an offset in it; NULL: its end.
-- Returns:   offsets     of the rows that the view dead_letters has for the queue, and of forged ones;
--            stopped_at  NULL if there are no older ones; else the _before with which to continue.
-- Tables:    topic_definitions, redrive_progress, record_batches, transaction_states (read); payloads are not read.
--
-- A call examines at most 10,000 offsets. Decoding headers is slow, so the encoded header is searched for instead,
-- unless the record has failed before and so has it twice.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_offsets(
  _group text, _letters text, _before bigint, OUT offsets int8multirange, OUT stopped_at bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _log_id CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _letters);
  _key    CONSTANT bytea := '__dlq.errors.group'::bytea;
  _header CONSTANT bytea := substr(header_block(jsonb_build_object('__dlq.errors.group', _group)), 5);
  _budget bigint := 10000::bigint;
  _range  int8range;
  _from   bigint;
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
       WHERE CASE WHEN position(_header IN r.headers) = 0 THEN false
                  WHEN position(_key IN substr(r.headers, position(_key IN r.headers) + 1)) = 0 THEN true
                  ELSE headers_of(r.headers) ->> '__dlq.errors.group' = _group END);
    IF _from > lower(_range) THEN
      stopped_at := _from;
      RETURN;
    END IF;
  END LOOP;
END
$$;

-- dead_letter_records: copies a queue's records to the topic NAME.dlq, with headers that describe their failure.
--
-- Arguments: _row  their row of queue_deliveries, which the caller updates; _offsets  some of its offsets; _error.
-- Errors:    as dead_letter_topic().
-- Tables:    group_definitions, partition_states (read), redriven_records, job_outcomes (written), and as
--            copy_dead_letters().
--
-- The six headers __dlq.errors.* have the names of KIP-1191. With the job's ID, they follow the record's own headers
-- and precede dead_letter_signature(). redrive_records() removes all eight.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_records(
  _row pgcursus_internal.queue_deliveries, _offsets int8multirange, _error text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _letter_from CONSTANT bigint := coalesce(partition_end(dead_letter_topic(_row.log_id, '.dlq'), 0), 0);
BEGIN
  INSERT INTO job_outcomes AS o
  SELECT _row.log_id, j.id, _row.group_id, _row.partition, n, 'dead', _row.delivery_count, _error, _letter_from
    FROM unnest(_offsets) AS u (r)
   CROSS JOIN generate_series(lower(u.r), upper(u.r) - 1) n
   CROSS JOIN LATERAL (
      SELECT coalesce((SELECT c.job_id
                         FROM redriven_records c
                        WHERE _row.is_redriven AND c.log_id = _row.log_id AND c.partition = _row.partition
                          AND c.group_id = _row.group_id AND c.record_offset = n), a.id) AS id
        FROM job_id_at(_row.log_id, _row.partition, n) a
      OFFSET 0) j
   WHERE j.id IS NOT NULL
     AND (_row.is_redriven  -- a deleted record gets no dead letter
          OR n >= (SELECT p.earliest_offset FROM partition_states p WHERE p.log_id = _row.log_id AND p.partition = _row.partition))
      ON CONFLICT (log_id, job_id, group_id) DO UPDATE
     SET (outcome, attempts, error) = ('dead', excluded.attempts, excluded.error),
         letter_from = CASE o.outcome WHEN 'dead' THEN least(o.letter_from, excluded.letter_from) ELSE excluded.letter_from END;
  PERFORM copy_dead_letters(
    _row.log_id, _row.partition, _offsets, '.dlq',
    header_block(jsonb_build_object(
      '__dlq.errors.topic', topic_of_log(_row.log_id),
      '__dlq.errors.partition', _row.partition,
      '__dlq.errors.group', (SELECT g.name FROM group_definitions g WHERE g.group_id = _row.group_id),
      '__dlq.errors.delivery.count', _row.delivery_count,
      '__dlq.errors.message', _error)),
    true, CASE WHEN _row.is_redriven THEN _row.group_id END);
  IF _row.is_redriven THEN
    PERFORM forget_redriven_records(_row, _offsets);
  END IF;
END
$$;

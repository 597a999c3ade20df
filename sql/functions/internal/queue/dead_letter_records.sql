-- dead_letter_records: copies a queue's records to the topic NAME.dlq, with headers that describe their failure.
--
-- Arguments: _row  their row of queue_deliveries, which the caller updates; _offsets  some of its offsets; _error.
-- Errors:    as dead_letter_topic().
-- Tables:    group_definitions (read), redriven_records (written), and as copy_dead_letters().
--
-- The six headers have the names of KIP-1191. They follow the record's own and precede dead_letter_signature().
-- redrive_records() removes all seven.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_records(
  _row pgcursus_internal.queue_deliveries, _offsets int8multirange, _error text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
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

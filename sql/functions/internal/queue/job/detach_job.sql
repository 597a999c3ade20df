-- detach_job: removes a job that is not running from its row of queue_deliveries.
--
-- Returns:   a row with only that job, which is not stored; NULL if the job has no row or is running.
-- Tables:    queue_deliveries (written).
--
-- The other jobs remain as two rows, so that the job's own can be inserted between them. Removing an expired lease
-- makes its receipt stale.
CREATE OR REPLACE FUNCTION pgcursus_internal.detach_job(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS pgcursus_internal.queue_deliveries
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _row     queue_deliveries;
  _offsets int8multirange;
  _side    int8range;
BEGIN
  SELECT d.* INTO _row
    FROM queue_deliveries d
   WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
     AND d.first_offset = (SELECT a.first_offset FROM delivery_at(_group_id, _log_id, _partition, _offset) a)
     AND d.offsets @> _offset AND (d.leased_until > clock_timestamp()) IS NOT TRUE
     FOR UPDATE;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  PERFORM remove_delivery(_row);
  _offsets := _row.offsets;
  FOREACH _side IN ARRAY ARRAY[int8range(NULL, _offset), int8range(_offset + 1, NULL)] LOOP
    _row.offsets := _offsets * int8multirange(_side);
    _row.first_offset := lower(_row.offsets);
    PERFORM insert_delivery(_row) WHERE NOT isempty(_row.offsets);
  END LOOP;
  _row.offsets := int8multirange(int8range(_offset, _offset + 1));
  _row.first_offset := _offset;
  RETURN _row;
END
$$;

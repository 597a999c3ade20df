-- forget_redriven_records: deletes the copies of redriven records that have been settled.
--
-- Arguments: _row  their row of queue_deliveries; _offsets  some of its offsets.
-- Tables:    redriven_records (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.forget_redriven_records(
  _row pgcursus_internal.queue_deliveries, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  DELETE FROM redriven_records r
   WHERE r.log_id = _row.log_id AND r.partition = _row.partition AND r.group_id = _row.group_id
     AND r.record_offset >= lower(_offsets) AND r.record_offset < upper(_offsets) AND _offsets @> r.record_offset;
END
$$;

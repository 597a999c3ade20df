-- expire_nack_retries: deletes a few expired rows of nack_retries.
--
-- Tables:    nack_retries (written), and as topic_of_log() and visible_offsets().
--
-- The row of a routed record that still exists is kept, and checked again after a day.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_nack_retries()
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
  _row nack_retries;
BEGIN
  FOR _row IN SELECT n.* FROM nack_retries n WHERE n.expires_at < _now ORDER BY n.expires_at LIMIT 100 FOR UPDATE SKIP LOCKED
  LOOP
    IF _row.is_routed AND topic_of_log(_row.log_id) IS NOT NULL
       AND NOT isempty((visible_offsets(_row.log_id, _row.partition, _row.record_offset, _row.record_offset + 1, 1, 1)).offsets) THEN
      UPDATE nack_retries n SET expires_at = _now + interval '1 day'
       WHERE n.log_id = _row.log_id AND n.partition = _row.partition AND n.record_offset = _row.record_offset;
    ELSE
      DELETE FROM nack_retries n
       WHERE n.log_id = _row.log_id AND n.partition = _row.partition AND n.record_offset = _row.record_offset;
    END IF;
  END LOOP;
END
$$;

-- store_record_ids: stores the IDs of records that have just been appended from the outbox.
--
-- Arguments: _ids  as publish() returned them, for the offsets from _base_offset on.
-- Tables:    record_ids, job_outcomes (written).
--
-- Jobs that were cancelled before they reached the log get their offsets here. cancel_queue_job() ensures that the
-- cancellation is visible by now.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_record_ids(_log_id bigint, _partition int, _base_offset bigint, _ids bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _first int := 1;
  _run   bigint[];
  _max   bigint;
BEGIN
  FOR _last IN 1 .. cardinality(_ids) LOOP
    _max := greatest(_max, _ids[_last]);
    CONTINUE WHEN _ids[_last] >> 8 = _ids[_last + 1] >> 8;
    _run := _ids[_first:_last];
    WITH stored AS (
      INSERT INTO record_ids VALUES (_log_id, _base_offset + _first - 1, _max, _partition, _run)
    )
    UPDATE job_outcomes o SET record_offset = _base_offset + _first - 2 + array_position(_run, o.job_id)
     WHERE o.log_id = _log_id AND o.job_id BETWEEN _max & ~255 AND _max AND array_position(_run, o.job_id) IS NOT NULL;
    _first := _last + 1;
    _max := NULL;
  END LOOP;
END
$$;

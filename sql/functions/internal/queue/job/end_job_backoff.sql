-- end_job_backoff: makes a job that is in a backoff or postponed available at once; see run_job_now().
--
-- Arguments: as cancel_queue_job().
-- Returns:   whether it was such a job.
-- Tables:    as find_job() and detach_job().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_job_backoff(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _job job_state;
  _row queue_deliveries;
BEGIN
  WHILE _row.first_offset IS NULL LOOP  -- a concurrent call may replace the row
    _job := find_job(_group.group_id, _topic.log_id, _id);
    IF _job.state NOT IN ('retrying', 'scheduled') OR _job.until IS NULL OR _job."offset" IS NULL THEN
      RETURN false;
    END IF;
    _row := detach_job(_group.group_id, _topic.log_id, _job.partition, _job."offset");
  END LOOP;
  _row.available_at := '-infinity';
  PERFORM insert_delivery(_row);
  PERFORM notify_brokers('control', 'group ' || _group.name);  -- wake waiting share consumers
  RETURN true;
END
$$;

-- claim_next_jobs: as next_jobs(), for a caller that moves the queue's position past them.
--
-- It stops before the block of a job whose cancellation may still commit, and never waits. Its locks make later
-- cancellations wait until the new position is visible. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_next_jobs(
  _group_id bigint, _log_id bigint, _partition int, _from bigint, _end bigint, _max_count bigint, _max_bytes bigint,
  _uncommitted boolean DEFAULT false, OUT offsets int8multirange, OUT next_offset bigint, OUT byte_count bigint)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _block bigint := _from - _from % 32;
  _seen  record;
BEGIN
  IF NOT pg_try_advisory_xact_lock(cancellation_lock_key(_group_id, _log_id, _partition)) THEN
    WHILE _block < least(_end, _from + 1024) LOOP  -- after that, every stripe is locked
      IF NOT pg_try_advisory_xact_lock(cancellation_lock_key(_group_id, _log_id, cancellation_stripe(_block))) THEN
        _end := _block;
      END IF;
      _block := _block + 32;
    END LOOP;
  END IF;
  _seen := next_jobs(_group_id, _log_id, _partition, _from, _end, _max_count, _max_bytes, _uncommitted);
  offsets := _seen.offsets;
  next_offset := _seen.next_offset;
  byte_count := _seen.byte_count;
END
$$;

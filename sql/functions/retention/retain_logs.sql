-- retain_logs: a step of delete retention in all topics.
--
-- Arguments: _hours, _bytes  how long a closed segment is kept and what a partition may have, where the
--                            topic does not say; negative bytes: any;
--            _segment_bytes, _roll_ms  when a segment closes.
-- Returns:   done  rows removed; more  whether the pass through the partitions goes on;
--            records, bytes  what was in these rows.
-- Errors:    none.
-- Tables:    upkeep_passes (written), topic_definitions (read), and as partitions_to_retain() and retain_partition().
--
-- A step ends after some milliseconds, at the latest after one chunk of one partition. It takes no lock
-- that an append, a read or a commit of offsets needs, and waits for none: a partition that somebody else
-- sees to comes again in the next pass. Its commit is not waited for: what is lost in a crash is done again.
CREATE OR REPLACE FUNCTION pgcursus.retain_logs(
  _hours bigint, _bytes bigint, _segment_bytes bigint, _roll_ms bigint,
  OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
  _deadline  timestamptz := clock_timestamp() + interval '20 ms';
  _has_begun boolean := false;  -- however late it is, a step does something
  _pass      upkeep_passes;
  _is_due    boolean;
  _topic     topic_definitions;
  _step      record;
BEGIN
  done := 0;
  records := 0;
  bytes := 0;
  more := false;
  SELECT p.* INTO _pass FROM upkeep_passes p WHERE p.task = 'retention' FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  <<partitions>>
  FOR _pass.log_id, _pass.partition, _is_due IN
    SELECT p.log_id, p.partition, p.is_due FROM partitions_to_retain(_pass.log_id, _pass.partition, _hours, _bytes, _roll_ms) p
  LOOP
    LOOP
      more := _has_begun AND clock_timestamp() > _deadline;
      EXIT partitions WHEN more;
      _has_begun := true;
      EXIT WHEN NOT _is_due;
      SELECT t.* INTO _topic FROM topic_definitions t WHERE t.log_id = _pass.log_id;
      EXIT WHEN NOT FOUND;
      _step := retain_partition(_topic, _pass.partition, _hours, _bytes, _segment_bytes, _roll_ms);
      done := done + _step.done;
      records := records + _step.records;
      bytes := bytes + _step.bytes;
      EXIT WHEN _step.is_finished;
    END LOOP;
  END LOOP;
  PERFORM store_pass(_pass, more);
END
$$;

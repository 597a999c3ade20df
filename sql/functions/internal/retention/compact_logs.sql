-- compact_logs: a housekeeping step that compacts the topics whose cleanup policy includes compact.
--
-- Arguments: _dirty_ratio  the fraction of removable bytes in a partition's closed segments that triggers a pass;
--            _segment_bytes, _roll_ms  when a segment rolls. Topic configs override all three.
-- Returns:   done  the number of rows rewritten or deleted; more  whether the pass continues;
--            records, bytes  the amounts removed.
-- Errors:    none.
-- Tables:    housekeeping_progress (written), topic_definitions (read), and as compact_partition().
--
-- It does nothing while a synchronous standby is unavailable. Time limit and locking are as in retain_logs().
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_logs(
  _dirty_ratio double precision, _segment_bytes bigint, _roll_ms bigint,
  OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _deadline pg_catalog.timestamptz := clock_timestamp() + interval '20 ms';
  _pass     pgcursus_internal.housekeeping_progress;
  _topic    pgcursus_internal.topic_definitions;
  _step     pg_catalog.record;
BEGIN
  done := 0;
  records := 0;
  bytes := 0;
  more := false;
  SELECT p.* INTO _pass FROM housekeeping_progress p WHERE p.task = 'compaction' FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM check_standbys();
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    RETURN;
  END IF;
  LOOP
    SELECT t.* INTO _topic
      FROM topic_definitions t
     WHERE (t.log_id, t.partition_count) > (_pass.log_id, _pass.partition)
       AND t.cleanup_policy LIKE '%compact'
     ORDER BY t.log_id
     LIMIT 1;
    more := FOUND;
    EXIT WHEN NOT more;
    IF _topic.log_id > _pass.log_id THEN
      _pass.log_id := _topic.log_id;
      _pass.partition := 0;
    END IF;
    _step := compact_partition(_topic, _pass.partition, _dirty_ratio, _segment_bytes, _roll_ms);
    done := done + _step.done;
    records := records + _step.records;
    bytes := bytes + _step.bytes;
    IF _step.is_finished THEN
      _pass.partition := _pass.partition + 1;
    END IF;
    EXIT WHEN clock_timestamp() > _deadline;
  END LOOP;
  PERFORM store_pass(_pass, more);
END
$$;

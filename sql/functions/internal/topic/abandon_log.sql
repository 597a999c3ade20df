-- abandon_log: queues a topic's log for removal by housekeeping.
--
-- Arguments: _topic  a locked, unused topic that is being truncated or deleted; _is_deleted  which of the two.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    removed_logs, log_removals (written), and as retire_groups().
--
-- The cost does not depend on the log's size. Producer states, event streams and pending transactional offsets are
-- keyed by log, so they become unreachable. The two notifications make brokers drop the cached definition and complete
-- delayed fetches.
CREATE OR REPLACE FUNCTION pgcursus_internal.abandon_log(_topic pgcursus_internal.topic_definitions, _is_deleted boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _total bigint;
BEGIN
  INSERT INTO removed_logs (log_id, partition_count)
  VALUES (_topic.log_id, _topic.partition_count);
  UPDATE log_removals r SET total = r.total + 1 RETURNING r.total INTO STRICT _total;
  PERFORM setval('latest_log_removal', _total);  -- for check_log_not_removed()
  PERFORM retire_groups(_topic.name, _is_deleted);
  PERFORM notify_brokers('control', 'topic ' || _topic.name);
  PERFORM notify_brokers('control', 'log ' || _topic.log_id);
END
$$;

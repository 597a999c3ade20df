-- abandon_log: leaves a topic's log to housekeeping, with all that refers to it.
--
-- Arguments: _topic  the topic, locked and unused; it is about to lose its log.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    removed_logs, log_removals (written), and as retire_groups().
--
-- Costs the same whatever the log holds. Producer states, event streams and staged offsets are kept
-- by log, so nobody finds them again. The nodes are told twice: to forget the definition, and to let
-- go whoever waits for the log to grow.
CREATE OR REPLACE FUNCTION pgcursus.abandon_log(_topic pgcursus.topic_definitions)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _total bigint;
BEGIN
  INSERT INTO removed_logs (log_id, partition_count)
  VALUES (_topic.log_id, _topic.partition_count);
  UPDATE log_removals r SET total = r.total + 1 RETURNING r.total INTO STRICT _total;
  PERFORM setval('latest_log_removal', _total);  -- for check_log_not_removed()
  PERFORM retire_groups(_topic.name);
  PERFORM announce('control', 'topic ' || _topic.name);
  PERFORM announce('control', 'log ' || _topic.log_id);
END
$$;

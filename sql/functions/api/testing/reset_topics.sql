-- reset_topics: in a test database, returns topics to the state in which they were created.
--
-- Arguments: topics  their names; without arguments, all topics to which the role may write.
-- Returns:   the number of topics that were reset, including their dead-letter topics.
-- Example:   SELECT pgcursus.reset_topics('orders', 'mails');
-- Errors:    as check_test_database(); undefined_object for an unknown topic; insufficient_privilege if the role may
--            not write to one; object_in_use if one has active consumers or an open producer transaction;
--            lock_not_available if another transaction keeps one locked for 5 seconds.
-- Tables:    outbox_records (written), and as truncate_topic() and remove_delayed_records().
--
-- It removes records, whether relayed, pending or delayed, and committed offsets, queue state, idempotency keys and
-- dead letters. Offsets restart at 0. Topic settings, ACLs, outbox() triggers and retry policies stay. A rollback undoes
-- the reset.
CREATE OR REPLACE FUNCTION pgcursus.reset_topics(VARIADIC topics text[] DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET lock_timeout = '5s'
AS $$
DECLARE
  _names   text[];
  _topic   topic_definitions;
  _count   int := 0;
  _detail  text;
BEGIN
  PERFORM check_test_database('reset_topics');
  IF topics IS NULL THEN
    _names := ARRAY(SELECT t.name FROM topic_definitions t WHERE role_may_write(t.name, t.auth_policy, t.write_acl, sql_role()));
  ELSE
    _names := ARRAY(SELECT (topic_for_role(n, NULL, sql_role())).name FROM unnest(topics) n);
  END IF;
  _names := _names || ARRAY(SELECT dead_letter_topic_name(n, s) FROM unnest(_names) n, unnest('{.dlq,.DLQ}'::text[]) s);

  -- All of this state is keyed by log, and truncation assigns a new log.
  FOR _topic IN SELECT t.* FROM topic_definitions t WHERE t.name = ANY (_names) ORDER BY t.name FOR UPDATE LOOP
    PERFORM set_config('lock_timeout', '5s', true);  -- truncate_topic() shortens it
    PERFORM lock_log(_topic.log_id, _topic.partition_count);
    PERFORM truncate_topic(_topic.name, NULL);
    -- The relay would otherwise warn that it has dropped these.
    WITH removed AS (
      DELETE FROM outbox_records o WHERE o.log_id = _topic.log_id RETURNING o.key_state_id
    )
    DELETE FROM outbox_key_states k WHERE k.id IN (SELECT r.key_state_id FROM removed r);
    LOOP
      EXIT WHEN (remove_delayed_records(_topic.log_id, 0)).removed = 0;
    END LOOP;
    _count := _count + 1;
  END LOOP;
  RETURN _count;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RAISE EXCEPTION USING ERRCODE = 'object_in_use',
    MESSAGE = format('cannot reset topic "%s": %s', _topic.name, coalesce(_detail::json ->> 'reason', SQLERRM));
END
$$;

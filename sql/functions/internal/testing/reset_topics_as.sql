-- reset_topics_as: implements reset_topics() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_topics_as(_ticket text, topics text[])
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET lock_timeout = '5s'
AS $$
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _names   pg_catalog.text[];
  _topic   pgcursus_internal.topic_definitions;
  _count   int := 0;
  _detail  pg_catalog.text;
BEGIN
  PERFORM check_test_database('reset_topics');
  IF topics IS NULL THEN
    _names := ARRAY(SELECT t.name FROM topic_definitions t WHERE find_denial(_caller, 'produce', 'topic', t.name) IS NULL);
  ELSE
    _names := ARRAY(SELECT (writable_topic(_caller, n, NULL)).name FROM unnest(topics) n);
  END IF;
  _names := _names || ARRAY(SELECT dead_letter_topic_name(n, s) FROM unnest(_names) n, unnest('{.dlq,.DLQ}'::text[]) s);

  -- All of this state is keyed by log, and truncation assigns a new log.
  FOR _topic IN SELECT t.* FROM topic_definitions t WHERE t.name = ANY (_names) ORDER BY t.name FOR UPDATE LOOP
    PERFORM set_config('lock_timeout', '5s', true);  -- truncate_topic() shortens it
    PERFORM lock_log(_topic.log_id, _topic.partition_count);
    PERFORM truncate_topic(_topic.name, NULL);
    -- The relay would otherwise warn that it has dropped these.
    WITH removed AS (
      DELETE FROM outbox_records o WHERE o.log_id = _topic.log_id AND o.partition >= 0  -- selects the index
      RETURNING o.key_state_id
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

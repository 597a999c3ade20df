-- publish_rows: the second trigger function of outbox(): publishes the changes that collect_rows() has left.
--
-- Arguments: the trigger arguments that outbox() sets.
-- Returns:   NULL.
-- Errors:    insufficient_privilege when the table's owner may not publish; object_not_in_prerequisite_state without
--            the first trigger; and as publish().
-- Tables:    as enqueue_row_change().
--
-- It publishes with the rights of the table's owner, regardless of the role that writes the rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_rows()
RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET array_nulls = on
AS $$
DECLARE
  _setting CONSTANT pg_catalog.text := format('pgcursus.rows_%s_%s', pg_trigger_depth(), md5(TG_ARGV[0]));
  _changes CONSTANT pg_catalog.text[] := nullif(current_setting(_setting, true), '')::text[];
  _events  CONSTANT pg_catalog.text[] := TG_ARGV[1]::text[];
  _topic   pgcursus_internal.topic_definitions;
  _change  pg_catalog.text[];
  _old_key pg_catalog.bytea;
  _new_key pg_catalog.bytea;
  _headers pg_catalog.bytea;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  -- Any role can write the setting, so trust it only if the first trigger has run.
  IF _changes IS NULL OR NOT EXISTS (
    SELECT
      FROM pg_trigger t
      JOIN pg_trigger o ON (o.tgrelid, o.tgtype, o.tgargs) = (TG_RELID, t.tgtype, t.tgargs) AND o.tgname < t.tgname
                       AND o.tgfoid = 'collect_rows()'::regprocedure
     WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME
       AND o.tgenabled IN ('A', CASE current_setting('session_replication_role') WHEN 'replica' THEN 'R' ELSE 'O' END::"char")) THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('an outbox trigger of table %s is missing or disabled', TG_RELID::regclass),
      HINT = 'Call pgcursus.outbox() for the table again.';
  END IF;
  PERFORM set_config(_setting, '', true);
  IF _changes = '{}' THEN
    RETURN NULL;
  END IF;
  _topic := outbox_topic(TG_RELID, TG_ARGV[0]);
  PERFORM check_log_not_removed(_topic.log_id, _topic.name);
  -- A rejection fails the application's own statement, so triggers are stopped later than other publishers.
  IF pg_sequence_last_value('storage_over_limit') > 0 THEN
    PERFORM check_storage_limit(_percent => 125);
  END IF;
  FOREACH _change SLICE 1 IN ARRAY _changes LOOP
    _old_key := column_bytes(_change[2]);
    _new_key := column_bytes(_change[4]);
    _headers := column_headers(_change[6]);
    IF _old_key IS DISTINCT FROM _new_key AND _old_key IS NOT NULL AND 'delete' = ANY (_events) THEN
      PERFORM enqueue_row_change(_topic, TG_RELID, _events, _old_key, _change[1], NULL, NULL, _headers);
    END IF;
    IF _change[3] IS NOT NULL AND (_new_key IS NULL OR _events = '{insert}') THEN
      PERFORM enqueue_trigger_record(_topic, NULL, _new_key, column_bytes(_change[5]), _headers, NULL);
    ELSIF _change[3] IS NOT NULL THEN
      PERFORM enqueue_row_change(_topic, TG_RELID, _events, _new_key, CASE WHEN _old_key = _new_key THEN _change[1] END,
                                 _change[3], column_bytes(_change[5]), _headers);
    END IF;
  END LOOP;
  IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
  RETURN NULL;
END
$$;

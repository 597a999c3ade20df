-- visible_unrelayed_letters: returns the outbox records of a dead-letter topic, if the role that _ticket proves may read it.
--
-- Returns:   the columns of the view record_rows that the view dead_letters uses.
-- Tables:    topic_definitions (read), and as unrelayed_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_unrelayed_letters(_ticket text, _letters text)
RETURNS TABLE (
  appended_at timestamptz, key bytea, payload bytea, "timestamp" timestamptz, event_type text, metadata text, headers jsonb,
  header_block bytea, stored_schema_version bigint, aggregate_version bigint, event_id text, payload_digest text)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _topic  pgcursus_internal.topic_definitions;
BEGIN
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.name = _letters AND is_dead_letter_topic(t.name);
  IF NOT FOUND OR find_denial(_caller, 'fetch', 'topic', _letters, _topic) IS NOT NULL THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT o.staged_at, o.key, o.payload, coalesce(record_timestamp(o.created_at), o.staged_at), o.event_type, o.metadata,
         other_headers(o.headers, o.event_type, o.schema_version, o.aggregate_version, o.metadata), o.headers, o.schema_version,
         o.aggregate_version, o.event_id, o.payload_digest
    FROM unrelayed_records(_topic.log_id, 0) o;
END
$$;

-- is_dead_letter: tests whether a queue has written a record of the topic _letters, as a dead letter of _topic.
--
-- Arguments: _topic  the value of the record's header __dlq.errors.topic; the others as in stored_records().
-- Tables:    as dead_letter_signature().
--
-- Any client that may write to a dead-letter topic can add the headers of a dead letter, or copy a real one from another
-- topic. The view dead_letters calls this function, so it has the rights of its owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_dead_letter(
  _letters text, _topic text, _key bytea, _payload bytea, _event_type text, _metadata text, _headers bytea,
  _schema_version bigint, _aggregate_version bigint, _event_id text, _payload_digest text)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _signed CONSTANT pg_catalog.bytea := drop_last_headers(_headers, 1);
BEGIN
  RETURN (_letters = dead_letter_topic_name(_topic, '.dlq')
          AND _headers = join_headers(_signed, dead_letter_signature(
                _key, _payload, _event_type, _metadata, _signed, _schema_version, _aggregate_version, _event_id,
                _payload_digest))) IS TRUE;
END
$$;

-- refusal_for_session: a refusal as the node that has asked understands it.
--
-- Arguments: _refusal, _fields  as refuse() has them.
-- Returns:   the same for a session with pgcursus.knows_refusals; else the error code and the fields that nodes of
--            earlier releases pass on to their clients as they are.
-- Errors:    none.
-- Tables:    none.
--
-- For rolling upgrades only. The next release drops it, and with it what only earlier nodes call: check_group_topic(),
-- refuse_wrong_topic(), stage_offsets() and sync_group() with one argument more, session_transaction() with four,
-- check_topic_unused() with three, unknown_transaction(), group_status() and utc_text().
CREATE OR REPLACE FUNCTION pgcursus.refusal_for_session(
  _refusal text, _fields jsonb, OUT refusal text, OUT fields jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _codes CONSTANT jsonb := jsonb '{
    "topic_in_use": "topic_delete_blocked", "truncate_topic topic_in_use": "topic_truncate_blocked",
    "topic_refused": "create_topic_failed", "topic_access_denied": "NOT_AUTHORIZED_FOR_TOPIC",
    "topic_needed": "missing_topic", "group_differs": "register_group_failed", "no_member_id": "join_group_failed",
    "wrong_generation": "GEN_MISMATCH", "not_owner": "NOT_OWNER", "offset_out_of_range": "OFFSET_OUT_OF_RANGE",
    "producer_not_found": "transaction_not_found", "begin_transaction producer_not_found": "transaction_begin_failed",
    "epoch_not_found": "transaction_begin_failed", "producer_refused": "init_producer_failed",
    "transaction_committing": "init_producer_failed", "commit_refused": "transaction_commit_failed",
    "offsets_refused": "transaction_offsets_failed", "snapshot_outdated": "snapshot_save_failed"}';
  _called text;
  _cause  text;
BEGIN
  refusal := _refusal;
  fields := _fields;
  IF current_setting('pgcursus.knows_refusals', true) = 'on' THEN
    RETURN;
  END IF;
  _called := substring(current_query() FROM E'pgcursus\\.(\\w+)');
  refusal := coalesce(_codes ->> (_called || ' ' || _refusal), _codes ->> _refusal, _refusal);
  IF _refusal = 'topic_needed' THEN
    fields := jsonb_build_object('command', upper(_called));
  ELSIF _refusal = 'transaction_committing' THEN
    fields := jsonb_build_object('reason', 'the last transaction is being committed; retry END_TXN');
  ELSIF _refusal = 'commit_refused' THEN
    _cause := substring(_fields ->> 'reason' FROM E'^\\w+');
    fields := _fields || jsonb_build_object('reason', coalesce(_codes ->> _cause, _cause)
                                                      || substr(_fields ->> 'reason', length(_cause) + 1));
  END IF;
END
$$;

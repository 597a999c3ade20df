-- enqueue_row_change: publishes the change of one key, so that the key's last record matches the table's row.
--
-- Arguments: _topic; _table  the table or partition; _events  the outbox's events; _key  not NULL;
--            _old  the row version with this key that was removed, or NULL;
--            _new  the row version with this key that was added, or NULL; both in the format of collect_rows();
--            _payload  the new version's payload; _headers.
-- Returns:   nothing.
-- Errors:    as enqueue_trigger_record().
-- Tables:    outbox_key_states, outbox_records (written).
--
-- Between transactions, row locks and the unique index order the changes of a key. Within a transaction, AFTER triggers
-- do not report them in order:
--   * A statement that a trigger runs is reported before the statement that fired the trigger. The removal of a version
--     can therefore arrive before its addition. The removal reserves outbox ids, so that the late addition still sorts
--     before it.
--   * When rows swap keys, a key gets its new row before it loses the old one. It gets a tombstone only if no version
--     that this transaction added is still live.
-- outbox_key_states.versions maps each live version to the id of its record, and each removed version whose addition
-- has not been seen to an array of reserved ids, highest first.
--
-- The state is read by INSERT ... ON CONFLICT and updated by ctid. Unlike an index scan these take no predicate locks,
-- which would make unrelated SERIALIZABLE transactions of the application fail.
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_row_change(
  _topic pgcursus_internal.topic_definitions, _table regclass, _events text[], _key bytea, _old text, _new text, _payload bytea,
  _headers bytea)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _state_id CONSTANT bytea := sha256(
    convert_to(format('%s %s %s %s ', pg_current_xact_id(), extract(epoch FROM now()), _topic.log_id,
                      coalesce(pg_partition_root(_table), _table)::oid), 'UTF8') || _key);
  _ctid         tid;
  _versions     jsonb;
  _last_id      bigint;
  _is_tombstone boolean;
  _repeat_id    bigint;
  _reserved     jsonb;  -- not NULL: the new version has been removed already
  _id           bigint;
BEGIN
  INSERT INTO outbox_key_states AS k (id) VALUES (_state_id)
      ON CONFLICT (id) DO UPDATE SET last_id = k.last_id WHERE pg_column_size(k.versions) < 1800
  RETURNING k.ctid, k.versions, k.last_id, k.is_tombstone, k.repeat_id
       INTO _ctid, _versions, _last_id, _is_tombstone, _repeat_id;
  IF NOT FOUND THEN
    -- Many rows share this key, so it does not identify a row. Tracking them all would take quadratic time.
    PERFORM enqueue_trigger_record(_topic, NULL, _key, _payload, _headers, _state_id);
    RETURN;
  END IF;

  IF _repeat_id IS NOT NULL THEN  -- this change supersedes the repeated record
    DELETE FROM outbox_records s WHERE s.id = _repeat_id;
    _repeat_id := NULL;
  END IF;
  IF jsonb_typeof(_versions -> _new) = 'array' THEN
    _id := (_versions -> _new ->> 0)::bigint;
    _reserved := (_versions -> _new) - 0;
    _versions := _versions - _new;
  END IF;
  IF _versions ? _old THEN
    _versions := _versions - _old;
  ELSIF _old IS NOT NULL AND age(split_part(_old, '/', 4)::xid) > 0 THEN  -- added by an earlier transaction
    _versions := _versions || jsonb_build_object(_old, '[]'::jsonb);
  ELSIF _old IS NOT NULL THEN
    -- Reserve one id per enclosing statement, plus a few for cascades and volatile functions, which pg_trigger_depth()
    -- does not count.
    _versions := _versions || jsonb_build_object(_old, coalesce(_reserved, (
      SELECT jsonb_agg(r.id ORDER BY r.id DESC)
        FROM (SELECT nextval('outbox_records_id_seq') FROM generate_series(1, pg_trigger_depth() + 3)) AS r (id))));
  END IF;
  IF _new IS NOT NULL THEN
    _id := enqueue_trigger_record(_topic, _id, _key, _payload, _headers, _state_id);
    _is_tombstone := _is_tombstone AND _id < _last_id;
    _last_id := greatest(_last_id, _id);
  END IF;

  IF _new IS NOT NULL AND _reserved IS NULL THEN
    _versions := _versions || jsonb_build_object(_new, _id);
  ELSE
    -- Without the update event, or after a rewrite of the table, a version may be gone without having been reported.
    SELECT max(v.value::bigint) INTO _id
      FROM jsonb_each(_versions) v
     WHERE jsonb_typeof(v.value) = 'number' AND 'update' = ANY (_events)
       AND pg_relation_filenode(split_part(v.key, '/', 1)::oid)::text = split_part(v.key, '/', 2);
    IF _id IS NULL AND 'delete' = ANY (_events) AND (_new IS NULL OR NOT _is_tombstone) THEN
      _last_id := enqueue_trigger_record(_topic, NULL, _key, NULL, _headers, _state_id);
      _is_tombstone := true;
    ELSIF _id < _last_id THEN  -- the last record belongs to a removed version: repeat the live one
      SELECT s.payload, s.headers INTO _payload, _headers FROM outbox_records s WHERE s.id = _id;
      IF FOUND THEN
        _repeat_id := enqueue_trigger_record(_topic, NULL, _key, _payload, _headers, _state_id);
      END IF;
    END IF;
  END IF;
  UPDATE outbox_key_states k
     SET (versions, last_id, is_tombstone, repeat_id) = (_versions, _last_id, _is_tombstone, _repeat_id)
   WHERE k.ctid = _ctid;
END
$$;

-- outbox_topic: the topic to which a table's rows are published.
--
-- Arguments: _source  the table; _topic; _is_approved  the owner is creating the outbox.
-- Returns:   the topic's definition.
-- Errors:    insufficient_privilege if the table's owner may not publish; as publishable_topic() for outbox_roles().
-- Tables:    topic_definitions (read).
--
-- A partition can have another owner than its table. The owner of the table for which outbox() was called counts.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_topic(_source regclass, _topic text, _is_approved boolean DEFAULT false)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _owner name;
BEGIN
  IF pg_partition_root(_source) <> _source THEN
    _source := coalesce((SELECT a.relid
                           FROM pg_partition_ancestors(_source) WITH ORDINALITY AS a (relid, height)
                           JOIN pg_trigger t ON t.tgrelid = a.relid AND t.tgfoid = 'pgcursus_internal.publish_rows()'::regprocedure
                          WHERE split_part(encode(t.tgargs, 'escape'), E'\\000', 1) = _topic
                          ORDER BY a.height DESC
                          LIMIT 1), _source);
  END IF;
  _owner := (SELECT r.rolname FROM pg_class c JOIN pg_roles r ON r.oid = c.relowner WHERE c.oid = _source);
  IF NOT has_function_privilege(_owner, 'pgcursus_internal.publish_rows()', 'EXECUTE') THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('role %s, which owns table %s, may not publish', _owner, _source),
      HINT = 'Grant role pgcursus_writer to the owner.';
  END IF;
  RETURN publishable_topic(caller_with_roles(CASE WHEN _is_approved THEN ARRAY[_owner] ELSE outbox_roles(_source, _topic) END),
                           _topic, NULL);
END
$$;

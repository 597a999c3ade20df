-- check_pending_access: checks that the calling role may see the records that its transaction has published to a topic.
--
-- Returns:   the topic's log ID.
-- Errors:    as topic_for_role(); insufficient_privilege if the records could reveal rows that the role may not read.
-- Tables:    topic_definitions (read).
--
-- An outbox trigger publishes with the rights of the table's owner. A role that may only update or delete a row must
-- not learn its content from the record.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_pending_access(_topic text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found  CONSTANT topic_definitions := topic_for_role(_topic, NULL, sql_role());
  _hidden regclass;
BEGIN
  IF has_table_privilege(sql_role(), 'pgcursus.records', 'SELECT')
     AND sql_may_read(_found.name, _found.auth_policy, _found.read_acl) THEN
    RETURN _found.log_id;
  END IF;
  SELECT c.oid::regclass INTO _hidden
    FROM pg_trigger g
    JOIN pg_class c ON c.oid = g.tgrelid
   WHERE g.tgfoid = 'pgcursus_internal.publish_rows()'::regprocedure AND g.tgparentid = 0
     AND split_part(encode(g.tgargs, 'escape'), E'\\000', 1) = _topic
     AND NOT pg_has_role(sql_role(), c.relowner, 'USAGE')
     AND (c.relrowsecurity OR NOT has_table_privilege(sql_role(), c.oid, 'SELECT'));
  IF FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('role "%s" may not see the pending records of topic "%s"', sql_role(), _topic),
      DETAIL = format('The topic receives the rows of table %s.', _hidden),
      HINT = 'The role must be able to read the topic, or all rows of the table.';
  END IF;
  RETURN _found.log_id;
END
$$;

-- check_pending_access: checks that a caller may see the records that the transaction has published to a topic.
-- Returns:   the topic's log ID.
-- Errors:    as writable_topic(); insufficient_privilege if the records could reveal data that a role may not read.
-- Tables:    topic_definitions (read).
-- An outbox trigger publishes with the rights of the table's owner. A role that may only update or delete a row must
-- not learn its content from the record. Nor must code in another role's session learn what that role has published.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_pending_access(_caller pgcursus_internal.sql_caller, _topic text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found  CONSTANT topic_definitions := writable_topic(_caller, _topic, NULL);
  _role   name;
  _hidden text;
BEGIN
  FOREACH _role IN ARRAY _caller.roles LOOP
    CONTINUE WHEN has_table_privilege(_role, 'pgcursus.records', 'SELECT')
              AND find_denial(caller_with_roles(ARRAY[_role]), 'fetch', 'topic', _topic) IS NULL;
    SELECT format('The topic receives the rows of table %s.', c.oid::regclass) INTO _hidden
      FROM pg_trigger g
      JOIN pg_class c ON c.oid = g.tgrelid
     WHERE g.tgfoid = 'pgcursus_internal.publish_rows()'::regprocedure AND g.tgparentid = 0
       AND split_part(encode(g.tgargs, 'escape'), E'\\000', 1) = _topic
       AND NOT pg_has_role(_role, c.relowner, 'USAGE')
       AND (c.relrowsecurity OR NOT has_table_privilege(_role, c.oid, 'SELECT'));
    IF FOUND OR _role <> sql_role() THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
        MESSAGE = format('role "%s" may not see the pending records of topic "%s"', _role, _topic),
        DETAIL = coalesce(_hidden, 'The session belongs to another role.'),
        HINT = 'The role must be able to read the topic, or all rows of the table.';
    END IF;
  END LOOP;
  RETURN _found.log_id;
END
$$;

-- working_outboxes: the outboxes that can publish: the topic exists and outbox_roles() may write to it.
--
-- Arguments: none.
-- Returns:   the oid of one trigger of each outbox, for check_outboxes_work().
-- Errors:    none.
-- Tables:    topic_definitions, acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.working_outboxes()
RETURNS oid[]
LANGUAGE sql STABLE
AS $$
  SELECT ARRAY(
    SELECT g.oid
      FROM pg_depend d
      JOIN pg_trigger g ON g.oid = d.objid AND g.tgnargs = 3 AND g.tgtype & 1 = 1 AND g.tgparentid = 0
      JOIN pg_class c ON c.oid = g.tgrelid
      JOIN pgcursus_internal.topic_definitions t ON t.name = split_part(encode(g.tgargs, 'escape'), E'\\000', 1)
     WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = 'pgcursus_internal.publish_rows()'::regprocedure
       AND d.classid = 'pg_trigger'::regclass
       AND has_function_privilege(c.relowner, 'pgcursus_internal.publish_rows()', 'EXECUTE')
       AND pgcursus_internal.find_denial(pgcursus_internal.caller_with_roles(pgcursus_internal.outbox_roles(c.oid, t.name)),
                                         'produce', 'topic', t.name, t) IS NULL)
$$;

-- Finding the tables that a topic mirrors.
--
-- Problem
--   A mirror is a table's outbox whose events include delete. Its tombstones must reach the partitions that have the values of
--   their keys, so a change to the topic has to know about it.
--
-- Design
--   The triggers are the only definition of an outbox, so mirrors_of_topic() reads their arguments.
--
-- Invariants
--   * A partitioned table is listed once, without its partitions.

-- mirrors_of_topic: returns the tables that publish their deletes to a topic.
--
-- Returns:   an empty array if there are none.
-- Tables:    pg_depend, pg_trigger (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.mirrors_of_topic(_topic text)
RETURNS regclass[]
LANGUAGE sql STABLE
AS $$
  SELECT ARRAY(
    SELECT DISTINCT g.tgrelid::regclass
      FROM pg_depend d
      JOIN pg_trigger g ON g.oid = d.objid AND g.tgnargs = 3 AND g.tgtype & 1 = 1 AND g.tgparentid = 0
     CROSS JOIN LATERAL string_to_array(encode(g.tgargs, 'escape'), E'\\000') AS a (arguments)  -- topic, events, roles
     WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = 'pgcursus_internal.publish_rows()'::regprocedure
       AND d.classid = 'pg_trigger'::regclass
       AND a.arguments[1] = _topic AND a.arguments[2] LIKE '%delete%'
     ORDER BY 1)
$$;

-- project: calls a handler function for each of the next records of a topic.
--
-- Arguments: "group", topic, max_records  as in consume();
--            handler  a function that takes a pgcursus.log_record; its result is ignored.
-- Returns:   the number of records processed.
-- Example:   SELECT pgcursus.project('billing', 'orders', 'apply_order');
-- Errors:    as consume(), and any error of the handler, which leaves the group's offset unchanged.
-- Tables:    as consume().
--
-- The handler's writes and the group's offset commit in one transaction. The handler runs with the caller's privileges.
CREATE OR REPLACE FUNCTION pgcursus.project(
  "group" text, topic text, handler regproc, max_records int DEFAULT 100)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY INVOKER
AS $$
#print_strict_params off
DECLARE
  _count bigint;
BEGIN
  EXECUTE pg_catalog.format(
      'SELECT pg_catalog.count(*) FROM (SELECT %s(r) FROM pgcursus.consume($1, $2, $3) AS r OFFSET 0) AS handled',
      project.handler)
     INTO _count
    USING project."group", project.topic, project.max_records;
  RETURN _count;
END
$$;

-- project: has a function of the caller's do something with the next records of a topic.
--
-- Arguments: "group", topic, max_records  as consume();
--            handler  the name of a function that takes a pgcursus.log_record; what it returns is ignored.
-- Returns:   how many records there were; 0: nothing to do for now.
-- Example:   SELECT pgcursus.project('billing', 'orders', 'apply_order');
-- Errors:    as consume(), and those of the handler: then the group's offset stays where it is.
-- Tables:    as consume().
--
-- The records, what the handler does with them and the group's new offset are one transaction. The handler runs as the
-- caller, so this function does too.
CREATE OR REPLACE FUNCTION pgcursus.project(
  "group" text, topic text, handler regproc, max_records int DEFAULT 100)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY INVOKER
AS $$
DECLARE
  _count bigint;
BEGIN
  EXECUTE format('SELECT count(*) FROM (SELECT %s(r) FROM pgcursus.consume($1, $2, $3) AS r OFFSET 0) AS handled',
                 project.handler)
     INTO _count
    USING project."group", project.topic, project.max_records;
  RETURN _count;
END
$$;

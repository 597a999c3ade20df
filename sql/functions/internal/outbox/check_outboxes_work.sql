-- check_outboxes_work: rejects a change to topics or ACLs after which writes to a table with an outbox would fail.
--
-- Arguments: _before  the result of working_outboxes() before the change.
-- Returns:   nothing.
-- Errors:    PC001 topic_in_use {topic, reason}. The reason names the tables.
-- Tables:    as working_outboxes().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_outboxes_work(_before oid[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _after  CONSTANT oid[] := working_outboxes();
  _broken record;
BEGIN
  SELECT split_part(encode(g.tgargs, 'escape'), E'\\000', 1) AS topic,
         string_agg(g.tgrelid::regclass::text, ', ' ORDER BY g.tgrelid) AS tables,
         string_agg(DISTINCT 'role:' || pg_get_userbyid(c.relowner), ', ') AS owners
    INTO _broken
    FROM pg_trigger g
    JOIN pg_class c ON c.oid = g.tgrelid
   WHERE g.oid = ANY (_before) AND g.oid <> ALL (_after)
   GROUP BY 1
   ORDER BY 1
   LIMIT 1;
  IF FOUND THEN
    PERFORM raise_error('topic_in_use', jsonb_build_object('topic', _broken.topic, 'reason', format(
      'writes to table %s would fail because its outbox publishes to topic %s; %scall pgcursus.drop_outbox() first',
      _broken.tables, _broken.topic,
      CASE WHEN EXISTS (SELECT FROM topic_definitions t WHERE t.name = _broken.topic)
           THEN format('allow %s to write, or ', _broken.owners) END)));
  END IF;
END
$$;

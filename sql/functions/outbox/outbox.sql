-- outbox: publishes what is written to a table from now on, whoever writes it.
--
-- Arguments: source   the table. Of a partitioned one the partitions that exist now are included, for who writes to them
--                     by name;
--            topic;
--            key      the column that is the record's key; NULL: the primary key, if that is one column, else none;
--            payload  the column that is the payload; NULL: the whole row, as a JSON object;
--            headers  a column with headers as publish() takes them; NULL: none;
--            events   some of insert, update and delete. For a deleted row the record has no payload.
-- Returns:   nothing. For the same table and topic it replaces what was said before.
-- Example:   SELECT pgcursus.outbox('shop.orders', 'orders', events => '{insert,update,delete}');
-- Errors:    insufficient_privilege when the caller may not create triggers on the table, or its owner not publish;
--            undefined_column; undefined_object for an unknown topic; invalid_parameter_value for other events.
-- Tables:    the source gets two triggers for each event, which fire in the order of their names.
--
-- It runs with the rights of the caller, as CREATE TRIGGER does.
CREATE OR REPLACE FUNCTION pgcursus.outbox(
  source regclass, topic text, key text DEFAULT NULL, payload text DEFAULT NULL, headers text DEFAULT NULL,
  events text[] DEFAULT '{insert}')
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _mark  CONSTANT text := left(md5(outbox.topic), 8);
  _key   text := outbox.key;
  _table regclass;
  _event text;
BEGIN
  IF outbox.source IS NULL OR coalesce(outbox.events, '{}') = '{}'
     OR NOT outbox.events <@ ARRAY['insert', 'update', 'delete'] THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'source must be a table, and events some of insert, update and delete';
  END IF;
  IF _key IS NULL THEN
    SELECT a.attname::text INTO _key
      FROM pg_index i
      JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[0]
     WHERE i.indrelid = outbox.source AND i.indisprimary AND i.indnkeyatts = 1;
  END IF;
  PERFORM pgcursus.check_outbox(outbox.source, outbox.topic, ARRAY[_key, outbox.payload, outbox.headers]);
  PERFORM pgcursus.remove_outbox(outbox.source, outbox.topic);
  FOR _table IN
    SELECT outbox.source
     UNION
    SELECT p.relid
      FROM pg_partition_tree(outbox.source) p
      JOIN pg_class c ON c.oid = p.relid AND c.relkind IN ('r', 'p')
  LOOP
    FOREACH _event IN ARRAY outbox.events LOOP
      EXECUTE format(
        'CREATE TRIGGER %I AFTER %s ON %s REFERENCING %s TABLE AS changed_rows FOR EACH STATEMENT'
        ' EXECUTE FUNCTION pgcursus.collect_rows(%L, %L, %L, %L)',
        format('pgcursus_collect_%s_%s', _event, _mark), _event, _table, CASE _event WHEN 'delete' THEN 'OLD' ELSE 'NEW' END,
        outbox.topic, coalesce(_key, ''), coalesce(outbox.payload, ''), coalesce(outbox.headers, ''));
      EXECUTE format(
        'CREATE TRIGGER %I AFTER %s ON %s FOR EACH STATEMENT EXECUTE FUNCTION pgcursus.publish_rows(%L, %L, %L, %L)',
        format('pgcursus_%s_%s', _event, _mark), _event, _table,
        outbox.topic, coalesce(_key, ''), coalesce(outbox.payload, ''), coalesce(outbox.headers, ''));
    END LOOP;
  END LOOP;
END
$$;

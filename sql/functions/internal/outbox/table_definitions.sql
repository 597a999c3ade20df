-- The triggers that define a table's outbox.
--
-- Problem
--   An outbox has to follow its table through RENAME, SET SCHEMA, DROP and pg_dump, and its columns through RENAME. A row in a
--   table of pgcursus would not.
--
-- Design
--   The triggers are the only definition. Their names begin with pgcursus_outbox_ and a hash of the topic, and end with:
--
--     insert, update, delete  one row trigger for each event (outbox/table_triggers.sql). PostgreSQL copies them to partitions.
--     truncate                with delete: a statement trigger on the table and on each partition that exists.
--     columns                 if columns are named: it never fires. Its UPDATE OF clause is a reference to these columns that
--                             PostgreSQL maintains, in the order of named_columns().
--
--   The row triggers of the events have the settings as their second argument; see outbox_settings(). Only a table's owner can
--   create and drop triggers, so this module returns statements, which outbox() and drop_outbox() execute as their caller.
--
-- Invariants
--   * Every trigger of an outbox executes publish_rows(), and has the topic as its first argument. Its name has no meaning.
--   * A trigger's condition names no column. PostgreSQL would otherwise refuse to widen a column of the primary key, and
--     DROP COLUMN ... CASCADE would remove the trigger that has to fail the write.
--   * The conditions are stored in applications' databases and dumps, so the functions that they call keep their arguments.

-- outbox_triggers: the triggers of outboxes on one table or partition.
--
-- Returns:   is_own    it is a row trigger that was created on this table, and not copied from a partitioned table;
--            event     insert, update, delete, truncate or columns;
--            settings  the text of outbox_settings(); NULL unless the event is one of the first three;
--            attnums   NULL unless it is columns;
--            the others as in pg_trigger.
--
-- It has no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_triggers(_table regclass)
RETURNS TABLE (trigger_id oid, name name, topic text, is_own boolean, event text, settings bytea, attnums smallint[], enabled "char",
               changed_by xid)
LANGUAGE sql STABLE ROWS 3
AS $$
  SELECT t.oid, t.tgname, split_part(encode(t.tgargs, 'escape'), E'\\000', 1), t.tgparentid = 0 AND t.tgtype & 1 = 1,
         CASE WHEN t.tgattr[0] IS NOT NULL THEN 'columns'
              ELSE CASE t.tgtype & 60 WHEN 4 THEN 'insert' WHEN 8 THEN 'delete' WHEN 16 THEN 'update' WHEN 32 THEN 'truncate' END END,
         -- Each argument ends with a zero byte.
         CASE WHEN t.tgnargs = 2 AND t.tgattr[0] IS NULL
              THEN btrim(substr(t.tgargs, position(decode('00', 'hex') IN t.tgargs)), decode('00', 'hex')) END,
         CASE WHEN t.tgattr[0] IS NOT NULL THEN (t.tgattr::smallint[])[:] END, t.tgenabled, t.xmax
    FROM pg_trigger t
   WHERE t.tgrelid = _table AND t.tgfoid = 'pgcursus_internal.publish_rows()'::regprocedure
$$;

-- table_outboxes: all outboxes of the database.
CREATE OR REPLACE FUNCTION pgcursus_internal.table_outboxes()
RETURNS TABLE (source regclass, topic text)
LANGUAGE sql STABLE
AS $$
  SELECT DISTINCT t.tgrelid::regclass, split_part(encode(t.tgargs, 'escape'), E'\\000', 1)
    FROM pg_depend d
    JOIN pg_trigger t ON t.oid = d.objid AND t.tgparentid = 0 AND t.tgtype & 1 = 1
   WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = 'pgcursus_internal.publish_rows()'::regprocedure
     AND d.classid = 'pg_trigger'::regclass
$$;

-- mirrors_of_topic: the tables that publish their deletes to a topic, and so need its keys to stay in their partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.mirrors_of_topic(_topic text)
RETURNS regclass[]
LANGUAGE sql STABLE
AS $$
  SELECT ARRAY(SELECT o.source
                 FROM table_outboxes() o, outbox_triggers(o.source) t
                WHERE o.topic = _topic AND t.topic = _topic AND t.event = 'delete'
                ORDER BY 1)
$$;

-- outbox_source: the table whose outbox publishes the rows of a table or partition to a topic.
--
-- Returns:   NULL if there is none, as for a detached partition, which keeps its trigger for TRUNCATE.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_source(_table regclass, _topic text)
RETURNS regclass
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT a.relid
            FROM (SELECT _table UNION ALL SELECT pg_partition_ancestors(_table)) AS a (relid), outbox_triggers(a.relid) t
           WHERE t.topic = _topic AND t.is_own
           LIMIT 1);
END
$$;

-- table_and_partitions: a table and its partitions at all levels. Unlike pg_partition_tree(), it locks none of them.
CREATE OR REPLACE FUNCTION pgcursus_internal.table_and_partitions(_table regclass)
RETURNS TABLE (relid regclass, relkind "char")
LANGUAGE sql STABLE
AS $$
  WITH RECURSIVE tree (relid, relkind) AS (
    SELECT c.oid::regclass, c.relkind FROM pg_class c WHERE c.oid = _table
     UNION ALL
    SELECT c.oid::regclass, c.relkind
      FROM tree t
      JOIN pg_inherits i ON i.inhparent = t.relid
      JOIN pg_class c ON c.oid = i.inhrelid AND c.relispartition
  )
  SELECT * FROM tree
$$;

-- outbox_settings: the settings that an outbox's triggers store.
--
-- Arguments: as outbox(). An empty name is no name.
-- Returns:   an object with events, and with key, payload, headers and columns if they are given. Without key, it has the
--            columns of primary_key_of() as primary_key, if the table has one.
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_settings(
  _source regclass, _key text, _payload text, _headers text, _events text[], _columns text[])
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _source IS NULL OR (cardinality(_events) > 0 AND _events <@ ARRAY['insert', 'update', 'delete']) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'source must be a table, and events must be one or more of insert, update and delete';
  ELSIF _columns = '{}' OR EXISTS (SELECT FROM unnest(_columns) c WHERE c IS NULL) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'columns must not be empty or contain NULL';
  ELSIF _columns IS NOT NULL AND _payload <> '' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'payload and columns cannot be combined',
      HINT = 'Use payload for the value of one column, or columns for a JSON object.';
  END IF;
  RETURN jsonb_strip_nulls(jsonb_build_object(
    'events', ARRAY(SELECT DISTINCT e FROM unnest(_events) e ORDER BY e),
    'key', nullif(_key, ''), 'payload', nullif(_payload, ''), 'headers', nullif(_headers, ''),
    'columns', (SELECT array_agg(DISTINCT c COLLATE "C") FROM unnest(_columns) c),
    'primary_key', CASE WHEN coalesce(_key, '') = '' THEN primary_key_of(_source) -> 'columns' END));
END
$$;

-- named_columns: the columns that the settings of an outbox name, each once, and in a fixed order.
CREATE OR REPLACE FUNCTION pgcursus_internal.named_columns(_settings jsonb)
RETURNS text[]
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  IF NOT _settings ?| ARRAY['key', 'payload', 'headers', 'columns'] THEN
    RETURN '{}'::text[];
  END IF;
  RETURN ARRAY(SELECT DISTINCT c.name COLLATE "C"
                 FROM (VALUES (_settings ->> 'key'), (_settings ->> 'payload'), (_settings ->> 'headers')
                        UNION ALL
                       SELECT jsonb_array_elements_text(_settings -> 'columns')) AS c (name)
                WHERE c.name IS NOT NULL
                ORDER BY 1);
END
$$;

-- outbox_creation: the statements that create an outbox.
--
-- Arguments: _source, _topic; _settings  from outbox_settings();
--            _is_approved  it publishes with the rights of the table's owner alone; see outbox_roles();
--            _enabled  when the triggers fire, as pg_trigger.tgenabled.
-- Errors:    undefined_column; invalid_parameter_value if the outbox would not be sound.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_creation(
  _source regclass, _topic text, _settings jsonb, _is_approved boolean, _enabled "char")
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _named CONSTANT text[] := named_columns(_settings);
  _attnums    smallint[];
  _missing    text;
  _outbox     table_outbox;
  _statements text[];
BEGIN
  SELECT array_agg(a.attnum ORDER BY n.place), min(n.name) FILTER (WHERE a.attnum IS NULL) INTO _attnums, _missing
    FROM unnest(_named) WITH ORDINALITY AS n (name, place)
    LEFT JOIN pg_attribute a ON a.attrelid = _source AND a.attname = n.name AND a.attnum > 0 AND NOT a.attisdropped;
  IF _missing IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_column', MESSAGE = format('column "%s" of table %s does not exist', _missing, _source);
  END IF;
  _outbox := inspect_outbox(_source, _settings, _attnums);
  IF _outbox.problem IS NULL THEN
    SELECT p.problem, p.remedy INTO _outbox.problem, _outbox.remedy FROM partition_problem(_source, _outbox.events) p;
  END IF;
  IF _outbox.problem IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', HINT = _outbox.remedy,
      MESSAGE = format('cannot publish table %s to topic "%s" because %s', _source, _topic, _outbox.problem);
  END IF;

  _statements := ARRAY(
    SELECT format('CREATE TRIGGER %1$I AFTER %2$s ON %3$s FOR EACH ROW'
                  ' WHEN (pgcursus_internal.stage_change(%4$L, %2$L, %5$s.tableoid, %5$s.ctid,'
                  ' pgcursus_internal.convert_row(pgcursus_internal.outbox_queries(%3$L, %4$L, %2$L), %6$s),'
                  ' pgcursus_internal.saved_lastval()))'
                  ' EXECUTE FUNCTION pgcursus_internal.publish_rows(%4$L, %7$L)',
                  outbox_trigger_name(_topic, e.event), upper(e.event COLLATE "C"), _source, _topic, e.identified_row, e.old_and_new, _settings)
      FROM (VALUES ('insert', 'NEW', 'NULL::record, NEW.*'), ('update', 'NEW', 'OLD.*, NEW.*'), ('delete', 'OLD', 'OLD.*, NULL::record'))
           AS e (event, identified_row, old_and_new)
     WHERE e.event = ANY (_outbox.events));
  _statements := _statements || ARRAY(
    SELECT format('CREATE TRIGGER %1$I BEFORE TRUNCATE ON %2$s WHEN (pgcursus_internal.stage_truncation(%2$L, %3$L))'
                  ' EXECUTE FUNCTION pgcursus_internal.publish_rows(%3$L)', outbox_trigger_name(_topic, 'truncate'), p.relid, _topic)
      FROM table_and_partitions(_source) p
     WHERE 'delete' = ANY (_outbox.events));
  _statements := _statements || ARRAY(  -- PostgreSQL applies it to the partitions' copies of a row trigger
    SELECT format('ALTER TABLE %s %s TRIGGER %I', p.relid,
                  CASE _enabled WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE REPLICA' END,
                  outbox_trigger_name(_topic, e.event))
      FROM table_and_partitions(_source) p, unnest(_outbox.events || 'truncate'::text) AS e (event)
     WHERE _enabled <> 'O' AND CASE e.event WHEN 'truncate' THEN 'delete' = ANY (_outbox.events) ELSE p.relid = _source END);
  IF _named <> '{}' THEN
    _statements := _statements || format(
      'CREATE TRIGGER %I AFTER UPDATE OF %s ON %s FOR EACH ROW WHEN (false) EXECUTE FUNCTION pgcursus_internal.publish_rows(%L)',
      outbox_trigger_name(_topic, 'columns'), (SELECT string_agg(quote_ident(n), ', ') FROM unnest(_named) n), _source, _topic);
  END IF;
  IF _is_approved THEN
    _statements := _statements || format('COMMENT ON TRIGGER %I ON %s IS %L', outbox_trigger_name(_topic, _outbox.events[1]), _source,
                                         outbox_approval(_topic));
  END IF;
  RETURN _statements;
END
$$;

-- outbox_removal: the statements that drop the triggers of a table's outboxes.
--
-- Arguments: _source; _topic  NULL: all topics.
-- Errors:    invalid_parameter_value for a partition that has the outbox of its table.
--
-- A partition keeps an outbox of its own.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_removal(_source regclass, _topic text)
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _table CONSTANT regclass := (SELECT outbox_source(_source, t.topic)
                                 FROM outbox_triggers(_source) t
                                WHERE t.topic = coalesce(_topic, t.topic) AND outbox_source(_source, t.topic) <> _source
                                LIMIT 1);
BEGIN
  IF _table IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', HINT = 'Change the outbox of that table, or name another topic.',
      MESSAGE = format('partition %s is published by the outbox of table %s', _source, _table);
  END IF;
  RETURN ARRAY(
    SELECT format('DROP TRIGGER %I ON %s', t.name, p.relid)
      FROM table_and_partitions(_source) p, outbox_triggers(p.relid) t
     WHERE t.topic = coalesce(_topic, t.topic)
       AND (p.relid = _source OR t.event = 'truncate' AND coalesce(outbox_source(p.relid, t.topic), _source) = _source));
END
$$;

-- outbox_trigger_name (private): the name of an outbox's trigger for an event of outbox_triggers().
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_trigger_name(_topic text, _event text)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT format('pgcursus_outbox_%s_%s', left(md5(_topic), 8), _event)
$$;

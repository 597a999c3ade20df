-- Deciding whether an outbox publishes exactly the changes of its table.
--
-- Problem
--   The triggers rely on properties of the table: that its rows are its own, that a key identifies a row, and that a column
--   still has the meaning that it had. Any migration can end one of them. The topic would then differ from the table, and no
--   consumer could tell.
--
-- Design
--   inspect_outbox() has the list of what is supported. outbox() refuses anything else, and each statement that writes to the
--   table asks again, through current_outbox(), and fails.
--
--   A trigger cannot fail a change that does not fire it, and a write must not read the catalog for every partition.
--   outbox_states() also reports these gaps, for the view outboxes and for `pgcursus doctor`.
--
-- Invariants
--   * The functions read only the catalog, and lock no table of the application.
--   * A problem is a clause that can follow "because", and a remedy is a sentence.

-- inspect_outbox: decides whether an outbox is sound, and finds its columns.
--
-- Arguments: _source; _settings  from outbox_settings(), as they were when the outbox was created;
--            _attnums  the columns that named_columns() has named then; NULL if one has been dropped.
CREATE OR REPLACE FUNCTION pgcursus_internal.inspect_outbox(_source regclass, _settings jsonb, _attnums smallint[])
RETURNS pgcursus_internal.table_outbox
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _again CONSTANT text := 'Call pgcursus.outbox() for the table again, or pgcursus.drop_outbox().';
  _named CONSTANT text[] := named_columns(_settings);
  _outbox  table_outbox;
  _problem text[];
  _current text[];  -- for each of _named, the column's name today
  _swapped text;
  _primary_key  jsonb;
  _is_immediate boolean := false;
BEGIN
  _outbox.events := translate(_settings ->> 'events', '[]', '{}')::text[];
  _problem := table_problem(_source, _outbox.events);
  IF _problem IS NOT NULL THEN
    _outbox.problem := 'it ' || _problem[1];
    _outbox.remedy := _problem[2];
    RETURN _outbox;
  END IF;

  -- A named column may be renamed. If another column then takes its name, the application probably writes to that one.
  IF _named <> '{}' THEN
    SELECT array_agg(a.attname::text ORDER BY n.place), min(n.name) FILTER (WHERE other.attnum <> a.attnum) INTO _current, _swapped
      FROM unnest(_named, _attnums) WITH ORDINALITY AS n (name, attnum, place)
      JOIN pg_attribute a ON a.attrelid = _source AND a.attnum = n.attnum
      LEFT JOIN pg_attribute other ON other.attrelid = _source AND other.attname = n.name::name;
    _outbox.problem := CASE WHEN cardinality(_current) IS DISTINCT FROM cardinality(_named)
                            THEN format('one of the columns that it names (%s) was dropped', array_to_string(_named, ', '))
                            WHEN _swapped IS NOT NULL THEN format('column "%s" was replaced by another column of that name', _swapped) END;
    IF _outbox.problem IS NOT NULL THEN
      _outbox.remedy := _again;
      RETURN _outbox;
    END IF;
    _outbox.payload := _current[array_position(_named, _settings ->> 'payload')];
    _outbox.headers := _current[array_position(_named, _settings ->> 'headers')];
    _outbox.columns := (SELECT array_agg(_current[array_position(_named, c)]) FROM jsonb_array_elements_text(_settings -> 'columns') c);
  END IF;

  IF _settings ? 'key' THEN
    _outbox.key_columns := ARRAY[_current[array_position(_named, _settings ->> 'key')]];
  ELSE
    _primary_key := primary_key_of(_source);
    _is_immediate := (_primary_key -> 'is_immediate')::boolean;
    FOR _n IN 0 .. coalesce(jsonb_array_length(_primary_key -> 'columns'), 0) - 1 LOOP
      _outbox.key_columns := _outbox.key_columns || (_primary_key -> 'columns' -> _n ->> 0);
    END LOOP;
    IF _settings ? 'primary_key' AND NOT is_same_primary_key(_source, _settings -> 'primary_key', _primary_key -> 'columns') THEN
      _outbox.problem := format('its primary key was %s', CASE WHEN _outbox.key_columns IS NULL THEN 'dropped' ELSE 'changed' END);
      _outbox.remedy := _again || ' The records that are in the topic keep their old keys.';
      RETURN _outbox;
    END IF;
  END IF;

  -- A tombstone deletes all rows of its key. An index that is checked at once also makes the transactions that change a key
  -- wait for each other, which puts their records in order.
  IF 'delete' = ANY (_outbox.events) AND _is_immediate IS NOT TRUE AND NOT has_immediate_unique_index(_source, _outbox.key_columns) THEN
    _outbox.problem := CASE WHEN _outbox.key_columns IS NULL THEN 'deletes need a key, and it has no primary key'
                            ELSE format('deletes need a unique key, and no valid, immediate unique index covers exactly (%s) for all rows',
                                        array_to_string(_outbox.key_columns, ', ')) END;
    _outbox.remedy := 'Use a primary key or a unique column that is not DEFERRABLE as the key, or omit delete from the events.';
  END IF;
  RETURN _outbox;
END
$$;

-- current_outbox: the outbox of a table for a topic, as inspect_outbox() finds it today.
--
-- It is VOLATILE, to see the DDL for whose lock the application's statement has waited.
CREATE OR REPLACE FUNCTION pgcursus_internal.current_outbox(_source regclass, _topic text)
RETURNS pgcursus_internal.table_outbox
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _trigger  record;
  _settings jsonb;
  _attnums  smallint[];
  _outbox   table_outbox;
BEGIN
  FOR _trigger IN SELECT t.settings, t.attnums FROM outbox_triggers(_source) t WHERE t.topic = _topic LOOP
    _settings := coalesce(_settings, json_of(_trigger.settings));
    _attnums := coalesce(_attnums, _trigger.attnums);
  END LOOP;
  IF _settings ? 'events' THEN
    RETURN inspect_outbox(_source, _settings, _attnums);
  END IF;
  _outbox.problem := 'its triggers are incomplete';
  _outbox.remedy := 'Call pgcursus.outbox() for the table again, or pgcursus.drop_outbox().';
  RETURN _outbox;
END
$$;

-- is_outbox_outdated: tells whether the transaction's snapshot shows an earlier definition of an outbox than PostgreSQL uses.
--
-- PostgreSQL fires the current triggers on the current columns. Above READ COMMITTED, a query of the catalog may show older
-- ones. Such a row has the ID of a committed transaction as its xmax.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_outbox_outdated(_source regclass, _topic text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (
    WITH own_triggers AS (
      SELECT t.changed_by, t.attnums FROM outbox_triggers(_source) t WHERE t.topic = _topic
    ), unique_indexes AS (
      SELECT i.xmax, i.indkey::smallint[] FROM pg_index i WHERE i.indrelid = _source AND i.indisunique
    ), objects (changed_by, attnums) AS (
      TABLE own_triggers UNION ALL TABLE unique_indexes
    )
    SELECT NOT EXISTS (TABLE own_triggers) OR EXISTS (
      SELECT
        FROM (SELECT o.changed_by FROM objects o
               UNION ALL
              SELECT a.xmax FROM objects o JOIN pg_attribute a ON a.attrelid = _source AND a.attnum = ANY (o.attnums)) r
       WHERE CASE WHEN r.changed_by <> 0 THEN pg_xact_status(  -- it takes the xid8
               (pg_current_xact_id()::text::bigint + age(pg_current_xact_id()::xid) - age(r.changed_by))::text::xid8) END = 'committed'));
END
$$;

-- outbox_states: all outboxes, for the view outboxes.
--
-- Returns:   as that view, and fails_writes, which is false for a problem that no trigger can catch.
-- Tables:    as working_outboxes().
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_states()
RETURNS TABLE (source regclass, topic text, events text[], key text[], payload text, headers text, columns text[], problem text,
               remedy text, fails_writes boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _outbox pgcursus_internal.table_outbox;
BEGIN
  FOR source, topic IN SELECT o.source, o.topic FROM table_outboxes() o LOOP
    _outbox := current_outbox(source, topic);
    SELECT _outbox.events, _outbox.key_columns, _outbox.payload, _outbox.headers, _outbox.columns, _outbox.problem, _outbox.remedy
      INTO events, key, payload, headers, columns, problem, remedy;
    IF problem IS NULL AND NOT outbox_may_publish(source, topic) THEN
      problem := 'its topic does not exist, or its owner may not publish to it';
      remedy := 'Create the topic and allow the owner to write to it, or call pgcursus.drop_outbox().';
    END IF;
    fails_writes := problem IS NOT NULL;
    IF problem IS NULL THEN
      SELECT g.problem, g.remedy INTO problem, remedy FROM outbox_gaps(source, topic, events) g LIMIT 1;
    END IF;
    RETURN NEXT;
  END LOOP;
END
$$;

-- partition_problem: returns a row if a partition is not a table that an outbox supports.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_problem(_source regclass, _events text[])
RETURNS TABLE (problem text, remedy text)
LANGUAGE sql STABLE
AS $$
  SELECT format('its partition %s %s', t.relid, p.texts[1]), p.texts[2]
    FROM table_and_partitions(_source) t, table_problem(t.relid, _events) AS p (texts)
   WHERE t.relid <> _source AND p.texts IS NOT NULL
   LIMIT 1
$$;

-- primary_key_of: describes the primary key of a table.
--
-- Returns:   NULL without one. Otherwise an object with is_immediate, and with columns, which has for each an array of its name,
--            its attnum and its format. Two types share a format only if a value of both gives the same key.
--
-- A domain has the output function of its base type. A numeric has as many decimals as its scale, and a character has padding
-- within a composite key.
CREATE OR REPLACE FUNCTION pgcursus_internal.primary_key_of(_table regclass)
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _index   record;
  _column  record;
  _columns jsonb[];
BEGIN
  SELECT i.indkey, i.indnkeyatts, i.indimmediate INTO _index FROM pg_index i WHERE i.indrelid = _table AND i.indisprimary;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  FOR _n IN 0 .. _index.indnkeyatts - 1 LOOP
    SELECT a.attname, a.attnum, nullif(a.atttypmod, -1) - 4 AS modifier, y.typoutput AS output INTO _column
      FROM pg_attribute a
      JOIN pg_type y ON y.oid = a.atttypid
     WHERE a.attrelid = _table AND a.attnum = _index.indkey[_n];
    _columns := _columns || jsonb_build_array(_column.attname, _column.attnum, CASE
      WHEN _column.output IN ('int2out'::regproc, 'int4out'::regproc, 'int8out'::regproc) THEN 'integer'
      WHEN _column.output IN ('textout'::regproc, 'varcharout'::regproc) THEN 'text'
      WHEN _column.output = 'numeric_out'::regproc THEN concat('numeric', _column.modifier & 2047)
      WHEN _column.output = 'bpcharout'::regproc THEN concat('character', CASE WHEN _index.indnkeyatts > 1 THEN _column.modifier END)
      ELSE split_part(_column.output::text, '.', -1) END);
  END LOOP;
  RETURN jsonb_build_object('is_immediate', _index.indimmediate, 'columns', _columns);
END
$$;

-- table_problem (private): decides whether all changes of a table's rows fire its row triggers as the events require.
--
-- Returns:   NULL if they do. Otherwise the problem, without its subject, and the remedy.
CREATE OR REPLACE FUNCTION pgcursus_internal.table_problem(_table regclass, _events text[])
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _heap  CONSTANT oid := 2::oid;  -- HEAP_TABLE_AM_OID
  _class record;
BEGIN
  SELECT c.relkind, c.relam, c.relhassubclass, c.relpersistence INTO _class FROM pg_class c WHERE c.oid = _table;
  IF _class.relkind = 'p' THEN
    RETURN CASE WHEN 'update' = ANY (_events) AND 'insert' <> ALL (_events) THEN ARRAY[
      'is partitioned, and an update that moves a row fires only the triggers for delete and insert', 'Add insert to the events.'] END;
  ELSIF (_class.relkind = 'r' AND _class.relam = _heap) IS NOT TRUE THEN
    RETURN ARRAY['is not an ordinary or a partitioned table', 'Publish the tables that store its rows, or call pgcursus.publish().'];
  ELSIF _class.relpersistence = 'u' AND 'delete' = ANY (_events) THEN
    RETURN ARRAY['is unlogged, and a crash would delete its rows without tombstones',
                 'Run ALTER TABLE ... SET LOGGED, or omit delete from the events.'];
  ELSIF NOT _class.relhassubclass THEN  -- PostgreSQL clears this flag late
    RETURN NULL;
  END IF;
  RETURN CASE WHEN EXISTS (SELECT FROM pg_inherits i WHERE i.inhparent = _table) THEN ARRAY[
    'has inheritance children, whose rows fire none of its triggers',
    'Use declarative partitioning, or publish from a trigger of your own on each table.'] END;
END
$$;

-- is_same_primary_key (private): tells whether a table's primary key is the one that an outbox has stored.
--
-- Arguments: _table; _stored, _current  the columns of primary_key_of(), then and today.
--
-- PostgreSQL has no reference to a column that also allows a change of its type. A renamed column keeps its number. A restored
-- one keeps its name, and gets a lower number if columns before it had been dropped. A replacement has a higher number.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_same_primary_key(_table regclass, _stored jsonb, _current jsonb)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _stored = _current THEN
    RETURN true;
  END IF;
  RETURN (SELECT bool_and((c.old ->> 2 = c.new ->> 2 AND CASE
                   WHEN c.old -> 0 = c.new -> 0 THEN c.new -> 1 <= c.old -> 1
                   ELSE c.new -> 1 = c.old -> 1
                        AND NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = _table AND a.attname = (c.old ->> 0)::name) END) IS TRUE)
            FROM ROWS FROM (jsonb_array_elements(_stored), jsonb_array_elements(_current)) AS c (old, new));
END
$$;

-- has_immediate_unique_index (private): tells whether PostgreSQL refuses a duplicate of exactly these columns at once.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_immediate_unique_index(_table regclass, _columns text[])
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (
    SELECT
      FROM pg_index i
     WHERE i.indrelid = _table AND i.indisunique AND i.indimmediate AND i.indisvalid AND i.indpred IS NULL
       AND i.indnkeyatts = cardinality(_columns)
       AND i.indnkeyatts = (SELECT count(*)
                              FROM pg_attribute a
                             WHERE a.attrelid = _table AND a.attnum = ANY ((i.indkey::smallint[])[:i.indnkeyatts - 1])
                               AND a.attname = ANY (_columns)));
END
$$;

-- outbox_gaps (private): the reasons why changes of a table with a sound definition may fire none of its triggers.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_gaps(_source regclass, _topic text, _events text[])
RETURNS TABLE (problem text, remedy text)
LANGUAGE sql STABLE
AS $$
  WITH needed AS (
    SELECT p.relid, e.event, t.trigger_id, t.name, t.enabled
      FROM table_and_partitions(_source) p
     CROSS JOIN unnest(CASE WHEN 'delete' = ANY (_events) THEN _events || 'truncate'::text ELSE _events END) AS e (event)
      LEFT JOIN LATERAL outbox_triggers(p.relid) t ON t.topic = _topic AND t.event = e.event
  )
  SELECT p.problem, p.remedy FROM partition_problem(_source, _events) p
   UNION ALL
  SELECT format('%s has no trigger for %s', n.relid, upper(n.event COLLATE "C")), 'Call pgcursus.outbox() for the table again.'
    FROM needed n
   WHERE n.trigger_id IS NULL
   UNION ALL
  SELECT format('trigger %I on %s is disabled', n.name, n.relid), 'Enable its triggers, and publish the rows that were changed meanwhile.'
    FROM needed n
   WHERE n.enabled NOT IN ('O', 'A')
   UNION ALL
  SELECT format('the changes that a subscription applies to %s do not fire its triggers', n.relid),
         'Call pgcursus.outbox() for the table again, and publish the rows that were changed meanwhile.'
    FROM needed n
   WHERE n.enabled = 'O' AND n.relid IN (SELECT r.srrelid FROM pg_subscription_rel r)
   UNION ALL
  -- Its condition names the table, so a copy of its definition checks the original, and is dropped with it.
  SELECT format('trigger %I on %s was copied from %s', n.name, n.relid, d.refobjid::regclass), 'Call pgcursus.outbox() for the table again.'
    FROM needed n
    JOIN pg_depend d ON d.classid = 'pg_trigger'::regclass AND d.objid = n.trigger_id AND d.refclassid = 'pg_class'::regclass
   WHERE n.relid = _source AND d.refobjid <> _source
$$;

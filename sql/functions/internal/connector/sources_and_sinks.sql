-- Connectors: finding the next batch of a table source or a function sink.
--
-- Problem
--   A source moves the rows of a table to a topic, and a sink passes the records of topics to a function. Each row or
--   record must be moved exactly once. A source that remembered the last key it had read would miss a row whose
--   transaction commits late. An idle connector should also write nothing when it polls.
--
-- Design
--   A source keeps no position. take_table_rows() deletes the first rows of the table, and publish_table_rows() puts
--   them into the outbox. source_has_work() avoids most steps on an idle table by watching the table's cumulative
--   statistics.
--
--   A sink is the consumer group connect-NAME. next_sink_records() reads one partition with consume(), which also
--   commits the offset. sink_batch() first moves the group past the offsets that retention has removed, and counts
--   them. sink_has_work() compares the group's positions with the ends of the partitions.
--
-- Invariants
--   * A source deletes and publishes its rows in the transaction of the step. A sink commits its offset in the
--     transaction in which its function runs.
--   * take_table_rows() runs as the table's owner, with that role's search_path. It calls check_connector_step() first,
--     and table_rows_statement() qualifies every function and operator.
--   * source_change_count() is only a hint. source_has_work() has the table read at least every five minutes, unless
--     the poll interval is longer.

-- take_table_rows: deletes the first rows of a source connector's table, by order.column and primary key, and converts them.
--
-- Arguments: _table; _key, _payload  column names; NULL: no key, and the whole row as JSON;
--            _max_rows  if negative, nothing is deleted, and the result is that of table_inspection_statement().
-- Returns:   the keys, followed by the payloads; NULL without rows. The row that reaches source_batch_bytes() is the last.
-- Errors:    as check_connector_step(), and any error of the table's triggers.
-- Tables:    _table (written).
--
-- The gateway calls it as the table's owner. It keeps no position, so a row whose transaction commits late is still found.
-- It has no search_path of its own, so that the table's triggers get the owner's.
CREATE OR REPLACE FUNCTION pgcursus_internal.take_table_rows(_table regclass, _key text, _payload text, _max_rows int)
RETURNS bytea[]
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  _rows pg_catalog.bytea[];
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  PERFORM pgcursus_internal.check_connector_step(_table::pg_catalog.oid);
  IF _max_rows OPERATOR(pg_catalog.<) 0 THEN  -- a gateway belongs to its owner, so an upgrade cannot give it another parameter
    EXECUTE pgcursus_internal.table_inspection_statement(_table) INTO _rows USING pg_catalog.abs(_max_rows);
  ELSE
    EXECUTE pgcursus_internal.table_rows_statement(_table, _key, _payload) INTO _rows USING _max_rows;
  END IF;
  RETURN _rows;
END
$$;

-- table_rows_statement: the statement that take_table_rows() executes. Its parameter is the maximum number of rows.
--
-- Arguments: as take_table_rows().
-- Tables:    pg_attribute (read), and as source_order().
--
-- The statement runs with the search_path of the table's owner, where another role may have created overloads. Every
-- function and operator in it is therefore qualified.
--
-- PostgreSQL evaluates pgcursus_read only as far as it is read, so rows beyond the byte limit are not converted. OFFSET 0
-- keeps the conversion after the sort, and the rows in order.
CREATE OR REPLACE FUNCTION pgcursus_internal.table_rows_statement(_table regclass, _key text, _payload text)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
  WITH columns AS (  -- bytes_of() would reject a text that looks like escaped bytes
    SELECT n.name, format(CASE y.typcategory WHEN 'S' THEN 'pg_catalog.convert_to(t.%I::pg_catalog.text, ''UTF8'')'
                                             ELSE 'pgcursus_internal.bytes_of(t.%I)' END, n.name) AS bytes
      FROM (SELECT _key UNION SELECT _payload) AS n (name)
      LEFT JOIN pg_attribute a ON a.attrelid = _table AND a.attname = n.name
      LEFT JOIN pg_type y ON y.oid = a.atttypid
     WHERE n.name IS NOT NULL
  )
  SELECT format(
    'WITH pgcursus_read AS MATERIALIZED (
       SELECT l.table_id, l.row_id, r.key, r.payload
         FROM (SELECT t.tableoid AS table_id, t.ctid AS row_id FROM %1$s t %2$s LIMIT $1 FOR UPDATE SKIP LOCKED) l,
              LATERAL (SELECT %3$s AS key, %4$s AS payload FROM %1$s t
                        WHERE t.tableoid OPERATOR(pg_catalog.=) l.table_id AND t.ctid OPERATOR(pg_catalog.=) l.row_id OFFSET 0) r
     ), pgcursus_sizes AS (
       SELECT pg_catalog.row_number() OVER w AS position,
              pg_catalog.sum(coalesce(pg_catalog.octet_length(key), 0) OPERATOR(pg_catalog.+)
                             coalesce(pg_catalog.octet_length(payload), 0)) OVER w AS total
         FROM pgcursus_read WINDOW w AS (ROWS UNBOUNDED PRECEDING)
     ), pgcursus_chosen AS MATERIALIZED (
       SELECT r.*, pg_catalog.row_number() OVER (ROWS UNBOUNDED PRECEDING) AS position FROM pgcursus_read r
        LIMIT (SELECT s.position FROM pgcursus_sizes s
                WHERE s.total OPERATOR(pg_catalog.>=) pgcursus_internal.source_batch_bytes() LIMIT 1)
     ), pgcursus_taken AS (
       DELETE FROM %1$s t USING pgcursus_chosen c
        WHERE t.ctid OPERATOR(pg_catalog.=) ANY (ARRAY(SELECT row_id FROM pgcursus_chosen))
          AND t.tableoid OPERATOR(pg_catalog.=) c.table_id AND t.ctid OPERATOR(pg_catalog.=) c.row_id
       RETURNING c.position, c.key, c.payload
     )
     SELECT pg_catalog.array_cat(pg_catalog.array_agg(key ORDER BY position), pg_catalog.array_agg(payload ORDER BY position))
       FROM pgcursus_taken',
    _table,
    (SELECT 'ORDER BY ' || o.columns FROM pgcursus_internal.source_order(_table) o),
    coalesce((SELECT c.bytes FROM columns c WHERE c.name = _key), 'NULL::pg_catalog.bytea'),
    coalesce((SELECT c.bytes FROM columns c WHERE c.name = _payload), 'pgcursus_internal.bytes_of(t.*)'))
$$;

-- table_inspection_statement: a statement that reads the rows which take_table_rows() would delete. Its parameter bounds the count.
--
-- Returns:   a statement whose result is two texts in UTF-8: the number of rows, and the first one, as in (id)=(17).
-- Tables:    as source_order().
--
-- Every function is qualified, as in table_rows_statement(). Without an index on order.column, finding the first row reads the whole table,
-- as each step does.
CREATE OR REPLACE FUNCTION pgcursus_internal.table_inspection_statement(_table regclass)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT format(
    'SELECT ARRAY[
       (SELECT pg_catalog.convert_to(pg_catalog.concat(pg_catalog.count(*)), ''UTF8'') FROM (SELECT FROM %1$s LIMIT $1) t),
       (SELECT pg_catalog.convert_to(pg_catalog.concat(%2$L::pg_catalog.text, ROW(%3$s)), ''UTF8'') FROM %1$s t ORDER BY %3$s LIMIT 1)]',
    _table, '(' || o.names || ')=', o.columns)
    FROM pgcursus_internal.source_order(_table) o
$$;

-- source_order: the columns by which the current step orders its table: order.column, and then the primary key.
--
-- Returns:   columns  as a list for the alias t; names  as a list for a message. NULL if there are none.
-- Tables:    pg_index, pg_attribute (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.source_order(_table regclass, OUT columns text, OUT names text)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT string_agg(format('t.%I', c.name), ', ' ORDER BY c.position), string_agg(c.name, ', ' ORDER BY c.position)
    FROM (SELECT u.name, min(u.position) AS position
            FROM (SELECT nullif(current_setting('pgcursus.order_column', true), '') AS name, -1 AS position
                   UNION ALL
                  SELECT a.attname::text, n
                    FROM pg_index i
                   CROSS JOIN generate_series(0, i.indnkeyatts - 1) n
                    JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[n]
                   WHERE i.indrelid = _table AND i.indisprimary) u
           WHERE u.name IS NOT NULL
           GROUP BY u.name) c
$$;

-- publish_table_rows: publishes the result of take_table_rows().
--
-- Returns:   the number of records, and the size of their keys and payloads.
-- Errors:    as enqueue_record_batch().
-- Tables:    as enqueue_record_batch().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_table_rows(_topic text, _rows bytea[], OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _count CONSTANT int := cardinality(_rows) / 2;
BEGIN
  bytes := (SELECT sum(octet_length(r)) FROM unnest(_rows) r);
  records := enqueue_record_batch(caller_ticket(), _topic, _rows[:_count], _rows[_count + 1:]);
END
$$;

-- source_batch_bytes: the size of keys and payloads at which a source connector's batch ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.source_batch_bytes()
RETURNS int
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT 16 * 1024 * 1024
$$;

-- source_has_work: tests whether a source connector should read its table. Unlike a step, it writes nothing.
--
-- Tables:    as source_change_count().
--
-- The statistics do not show every row: one may have been locked, for example. So the table is also read after a quarter
-- of the time for which it has been idle, and at least every five minutes.
CREATE OR REPLACE FUNCTION pgcursus_internal.source_has_work(
  _connector pgcursus_internal.connector_definitions, _settings pgcursus_internal.connector_settings)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _pause CONSTANT interval := least((_connector.last_step_at - _connector.idle_since) / 4, interval '5 minutes');
BEGIN
  IF _connector.idle_since IS NULL OR clock_timestamp() NOT BETWEEN _connector.last_step_at AND _connector.last_step_at + _pause THEN
    RETURN true;
  END IF;
  RETURN source_change_count(_settings) IS DISTINCT FROM _connector.change_count;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  RETURN true;  -- the step reports the error
END
$$;

-- source_change_count: the rows ever inserted into or updated in a source connector's table and its descendants.
--
-- Errors:    as find_connector_object().
-- Tables:    system catalogs and cumulative statistics (read).
--
-- It needs no privilege on the table, runs none of its code and takes no lock on it, unlike pg_relation_size(). The
-- result is only a hint: statistics lag behind commits, and can be reset or disabled.
CREATE OR REPLACE FUNCTION pgcursus_internal.source_change_count(_settings pgcursus_internal.connector_settings)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _table CONSTANT oid := (find_connector_object(_settings)).object;
BEGIN
  RETURN (
    WITH RECURSIVE tables (oid) AS (
      SELECT _table UNION SELECT i.inhrelid FROM tables t JOIN pg_inherits i ON i.inhparent = t.oid
    )
    SELECT sum(pg_stat_get_tuples_inserted(t.oid) + pg_stat_get_tuples_updated(t.oid))::bigint FROM tables t);
END
$$;

-- sink_batch: next_sink_records(), and the accounting for offsets that were removed before the sink received them.
--
-- Returns:   records; skipped  the number of those offsets, which the group's position now passes. There are no records then.
-- Tables:    offset_commits (written), and as next_sink_records().
--
-- Without this, consume() would fail at such a gap. It still does if records are removed in between, and the step is
-- then retried.
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_batch(
  _group text, _topics text[], _max_records int, OUT records pgcursus.log_record[], OUT skipped bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _gaps record;
BEGIN
  SELECT coalesce(sum(p.earliest - p.committed), 0)::bigint AS count, min(p.group_id) AS group_id,
         array_agg(p.log_id) AS log_ids, array_agg(p.partition) AS partitions, array_agg(p.earliest) AS offsets
    INTO _gaps
    FROM sink_positions(_group, _topics) p
   WHERE p.committed < p.earliest;
  PERFORM store_offsets(_gaps.group_id, _gaps.log_ids, _gaps.partitions, _gaps.offsets);
  skipped := _gaps.count;
  IF skipped = 0 THEN
    records := next_sink_records(_group, _topics, _max_records);
  END IF;
END
$$;

-- sink_has_work: tests whether a sink connector has records to deliver, or positions to commit. It writes nothing.
--
-- Tables:    as sink_positions(), partition_tails() and claim_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_has_work(_group text, _topics text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN EXISTS (
    WITH positions AS MATERIALIZED (
      SELECT p.* FROM sink_positions(_group, _topics) p
    ), tails AS MATERIALIZED (
      SELECT t.log_id, t.partition, t.high_watermark, t.end_offset
        FROM (SELECT array_agg(p.log_id) AS log_ids, array_agg(p.partition) AS partitions FROM positions p) a,
             partition_tails(a.log_ids, a.partitions) t)
    SELECT FROM positions p LEFT JOIN tails t USING (log_id, partition)
     WHERE CASE WHEN p.committed IS NULL OR p.committed < p.earliest THEN true
                WHEN p.committed >= t.high_watermark THEN p.committed > t.end_offset
                ELSE (claim_partition(p.group_id, p.log_id, p.partition)).from_offset IS NOT NULL END);
END
$$;

-- sink_positions (private): the position of a sink connector's group in each partition of its topics.
--
-- Returns:   committed  NULL before the first commit; earliest  the log start offset. A missing topic has one row whose
--            log_id is NULL.
-- Tables:    group_definitions, topic_definitions, partition_states, offset_commits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_positions(_group text, _topics text[])
RETURNS TABLE (topic text, group_id bigint, log_id bigint, partition int, committed bigint, committed_at timestamptz,
               earliest bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT n.name, g.group_id, p.log_id, p.partition, done.next_offset, done.committed_at, p.log_start_offset
    FROM unnest(_topics) n (name)
    LEFT JOIN topic_definitions t ON t.name = n.name
    LEFT JOIN partition_states p ON p.log_id = t.log_id
    LEFT JOIN group_definitions g ON g.name = _group AND g.registered AND n.name = ANY (g.topics)
    LEFT JOIN LATERAL (
          SELECT o.next_offset, o.committed_at
            FROM offset_commits o
           WHERE o.group_id = g.group_id AND o.log_id = p.log_id AND o.partition = p.partition
           ORDER BY o.next_offset DESC
           LIMIT 1) done ON true;
END
$$;

-- next_sink_records (private): consumes the next batch of a sink connector, from the topic that has waited longest.
--
-- Returns:   committed records of one partition, in offset order; NULL if there are none.
-- Errors:    as consume().
-- Tables:    as add_group_topics() and consume().
--
-- The group is a classic one, which keeps the offsets of its other topics when one is deleted.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_sink_records(_group text, _topics text[], _max_records int)
RETURNS pgcursus.log_record[]
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _topic   text;
  _records log_record[];
BEGIN
  PERFORM worker_topic(caller_with_roles(ARRAY[sql_role()]), _group, t) FROM unnest(_topics) t;
  IF NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered AND g.topics @> _topics) THEN
    PERFORM fail_commit(_group, f) FROM check_standalone_commit(_group, _topics[1]) f WHERE f.code IN ('group_in_use', 'group_differs');
    PERFORM add_group_topics(_group, _topics);
    RETURN NULL;
  END IF;
  FOR _topic IN SELECT DISTINCT p.topic FROM sink_positions(_group, _topics) p WHERE p.committed IS NULL LOOP
    PERFORM FROM consume(_group, _topic, 0);  -- commits the first offsets, or reports that they were lost
  END LOOP;
  FOR _topic IN SELECT p.topic FROM sink_positions(_group, _topics) p GROUP BY p.topic ORDER BY max(p.committed_at) LOOP
    SELECT array_agg(r ORDER BY r."offset") INTO _records FROM consume(_group, _topic, _max_records) r;
    EXIT WHEN _records IS NOT NULL;
  END LOOP;
  RETURN _records;
END
$$;

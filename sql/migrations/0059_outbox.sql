-- Staged records are delivered after any restore, and the drain reports the records that it drops.

-- The snapshot in staging_progress is valid only on the running server that took it.
ALTER TABLE pgcursus.staging_progress ADD server_started_at timestamptz NOT NULL DEFAULT '-infinity';

ALTER TABLE pgcursus.staged_records
  ADD staged_at timestamptz NOT NULL DEFAULT statement_timestamp(),
  ADD topic     text COLLATE "C";  -- for messages: the log may no longer belong to a topic
UPDATE pgcursus.staged_records s SET topic = t.name FROM pgcursus.topic_definitions t WHERE t.log_id = s.log_id;

-- The number of topic deletions and truncations, stored twice. A transaction sees the table as of its snapshot and the
-- sequence as it is now, so a difference means that its snapshot may show a log that has been removed.
CREATE TABLE pgcursus.log_removals (
  id    boolean PRIMARY KEY DEFAULT true CHECK (id),
  total bigint  NOT NULL DEFAULT 0
);
INSERT INTO pgcursus.log_removals DEFAULT VALUES;
CREATE SEQUENCE pgcursus.latest_log_removal;

-- The outcome of moving staged records of one partition into the log.
CREATE TYPE pgcursus.drain_result AS (
  log_id          bigint,
  partition       int,
  end_offset      bigint,   -- the partition's new end offset; NULL if nothing was appended
  record_count    int,      -- records appended
  is_held         boolean,  -- records stay staged until drain_held_records() moves them
  more            boolean,  -- more records can be moved at once
  topic           text,
  dropped_count   int,      -- records dropped because the topic was truncated or deleted after they were published
  duplicate_count int,      -- records dropped because of their idempotency key, in a row without a partition
  append_status   int       -- the status with which append() rejected records that are now held; otherwise NULL
);
DROP FUNCTION IF EXISTS pgcursus.drain_staged_records(), pgcursus.drain_held_records(bigint, int),
  pgcursus.move_staged_records(bigint[], boolean);

-- outbox() now uses row-level triggers. stage_row_change() needs to know what the current transaction has already
-- published for a key. A row here is used by one transaction only, and the drain deletes it with the key's records.
CREATE UNLOGGED TABLE pgcursus.outbox_key_states (
  id           bytea   PRIMARY KEY,             -- hash of the transaction, the table, the log and the key
  versions     jsonb   NOT NULL DEFAULT '{}',   -- see stage_row_change()
  last_id      bigint  NOT NULL DEFAULT 0,      -- the key's last record in staged_records
  is_tombstone boolean NOT NULL DEFAULT false,  -- whether that record is a tombstone
  repeat_id    bigint                           -- a copy of the live row's record that follows it, if one was needed
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000,
        autovacuum_vacuum_cost_delay = 0, autovacuum_vacuum_insert_threshold = -1, fillfactor = 80);
ALTER TABLE pgcursus.staged_records ADD key_state_id bytea;

DROP FUNCTION IF EXISTS pgcursus.column_bytes(json, text, text), pgcursus.outbox_column_kind(regclass, text);

-- Existing outboxes get the triggers that outbox() creates now. The tables belong to the application, so this runs as
-- the user who migrates.
DO $$
DECLARE
  _owner   CONSTANT text := current_setting('role');
  _outbox  record;
  _trigger record;
  _name    text;
  _roles   text[];
BEGIN
  SET LOCAL ROLE NONE;
  FOR _outbox IN
    WITH old AS (
      SELECT t.tgrelid, t.tgname, t.tgfoid, t.tgtype, t.tgenabled,
             ARRAY(SELECT convert_from(decode(a.hex[1], 'hex'), getdatabaseencoding())
                     FROM regexp_matches(encode(t.tgargs, 'hex'), '((?:..)*?)00', 'g') WITH ORDINALITY AS a (hex, place)
                    ORDER BY a.place) AS arguments  -- topic, key, payload, headers
        FROM pg_trigger t
        JOIN pg_class c ON c.oid = t.tgrelid AND c.relpersistence <> 't' AND c.relkind IN ('r', 'p')
       WHERE t.tgfoid IN (to_regprocedure('pgcursus.collect_rows()'), to_regprocedure('pgcursus.publish_rows()'))
         AND t.tgtype IN (4, 8, 16) AND t.tgnargs = 4
    )
    SELECT o.tgrelid::regclass AS source, o.arguments[1] AS topic, o.arguments[2:4] AS columns,
           array_agg(o.tgname) AS triggers, min(o.tgenabled::text) AS enabled,
           array_agg(DISTINCT CASE o.tgtype WHEN 4 THEN 'insert' WHEN 8 THEN 'delete' ELSE 'update' END) AS events,
           EXISTS (SELECT FROM pg_partition_ancestors(o.tgrelid) a JOIN old p ON p.tgrelid = a.relid
                    WHERE a.relid <> o.tgrelid AND p.arguments[1] = o.arguments[1]) AS is_inherited
      FROM old o
     GROUP BY o.tgrelid, o.arguments
  LOOP
    IF NOT (SELECT pg_has_role(c.relowner, 'USAGE') FROM pg_class c WHERE c.oid = _outbox.source) THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
        MESSAGE = format('permission denied to replace the outbox triggers of table %s', _outbox.source),
        HINT = 'Migrate as a member of the role that owns the table.';
    END IF;
    FOREACH _name IN ARRAY _outbox.triggers LOOP
      EXECUTE format('DROP TRIGGER %I ON %s', _name, _outbox.source);
    END LOOP;
    CONTINUE WHEN _outbox.is_inherited;
    IF EXISTS (SELECT FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[0]
                WHERE i.indrelid = _outbox.source AND i.indisprimary AND i.indnkeyatts = 1
                  AND a.attname = _outbox.columns[1]) THEN
      _outbox.columns[1] := '';
    END IF;
    _roles := ARRAY(SELECT c.role FROM unnest('{key,payload,headers}'::text[], _outbox.columns) c (role, name) WHERE c.name <> '');
    FOR _trigger IN
      SELECT _outbox.source AS source, s.step AS name, 'AFTER ' || array_to_string(_outbox.events, ' OR ') AS event,
             'FOR EACH ROW' AS level, s.step AS function, NULL AS role
        FROM unnest('{collect,publish}'::text[]) s (step)
       UNION ALL
      SELECT p.relid, 'truncate_' || s.step, 'BEFORE TRUNCATE', '', s.step, NULL
        FROM unnest('{collect,publish}'::text[]) s (step),
             (SELECT _outbox.source UNION SELECT t.relid FROM pg_partition_tree(_outbox.source) t) p (relid)
        JOIN pg_class c ON c.oid = p.relid AND c.relkind IN ('r', 'p')
       WHERE 'delete' = ANY (_outbox.events)
       UNION ALL
      SELECT _outbox.source, c.role, format('AFTER UPDATE OF %I', c.name), 'FOR EACH ROW WHEN (false)', 'publish', c.role
        FROM unnest('{key,payload,headers}'::text[], _outbox.columns) c (role, name)
        -- An outbox whose column was renamed has been failing. From now on it raises a warning instead.
        JOIN pg_attribute a ON a.attrelid = _outbox.source AND a.attname = c.name
    LOOP
      _name := format('pgcursus_outbox_%s_%s', left(md5(_outbox.topic), 8), _trigger.name);
      EXECUTE format('CREATE TRIGGER %I %s ON %s %s EXECUTE FUNCTION pgcursus.%s_rows(%L, %s)', _name, _trigger.event,
                     _trigger.source, _trigger.level, _trigger.function, _outbox.topic,
                     coalesce(quote_literal(_trigger.role), format('%L, %L', _outbox.events, _roles)));
      IF _outbox.enabled <> 'O' THEN
        EXECUTE format('ALTER TABLE %s %s TRIGGER %I', _trigger.source,
                       CASE _outbox.enabled WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'DISABLE' END, _name);
      END IF;
    END LOOP;
  END LOOP;
  PERFORM set_config('role', _owner, true);
END
$$;

-- Replaces the outbox triggers of releases up to 0.6.0, on the tables that find_old_outboxes.sql has listed.
--
-- The row trigger of publish_rows() had three arguments: the topic, the events, and which of key, payload and headers are named
-- columns. For each of those, another trigger had the column in its UPDATE OF clause. If an outbox is not sound, the upgrade
-- stops, because all writes to its table would fail.
DO $$
DECLARE
  _owner      CONSTANT text := current_user;
  _path       CONSTANT text := current_setting('search_path');
  _old        record;
  _settings   jsonb;
  _problems   text[];
  _hint       text;
  _statements text[];
  _statement  text;
BEGIN
  IF to_regprocedure('pgcursus_internal.collect_rows()') IS NULL THEN
    RETURN;
  END IF;
  PERFORM set_config('search_path', 'pgcursus_internal, pgcursus, pg_catalog, pg_temp', true);
  FOR _old IN
    SELECT t.tgrelid::regclass AS source, a.texts[1] AS topic, a.texts[2]::text[] AS events, t.tgenabled AS enabled, n.names,
           n.names ?& a.texts[3]::text[] AS has_all_columns,
           obj_description(t.oid, 'pg_trigger') IS NOT DISTINCT FROM outbox_approval(a.texts[1]) AS is_approved
      FROM pg_trigger t, string_to_array(encode(t.tgargs, 'escape'), E'\\000') AS a (texts),
           LATERAL (SELECT coalesce(jsonb_object_agg(r.role, c.attname), '{}') AS names
                      FROM unnest(a.texts[3]::text[]) AS r (role)
                      JOIN pg_trigger m ON m.tgrelid = t.tgrelid AND encode(m.tgargs, 'escape') = concat(a.texts[1], E'\\000', r.role, E'\\000')
                      JOIN pg_attribute c ON c.attrelid = m.tgrelid AND c.attnum = m.tgattr[0]) n
     WHERE t.tgrelid = ANY (current_setting('pgcursus.old_outbox_tables')::oid[]) AND t.tgfoid = 'publish_rows()'::regprocedure
       AND t.tgnargs = 3 AND t.tgtype & 1 = 1 AND t.tgparentid = 0
     ORDER BY t.tgrelid, a.texts[1]
  LOOP
    BEGIN
      IF NOT _old.has_all_columns THEN
        RAISE EXCEPTION 'cannot publish table % to topic "%" because a column that it names was dropped', _old.source, _old.topic
          USING ERRCODE = 'invalid_parameter_value', HINT = 'Call pgcursus.outbox() for the table again.';
      END IF;
      _settings := outbox_settings(_old.source, _old.names ->> 'key', _old.names ->> 'payload', _old.names ->> 'headers', _old.events, NULL);
      _statements := _statements || outbox_removal(_old.source, _old.topic)
                     || outbox_creation(_old.source, _old.topic, _settings, _old.is_approved, _old.enabled);
    EXCEPTION WHEN invalid_parameter_value THEN
      GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
      _problems := _problems || format('%s. %s', SQLERRM, _hint);
    END;
    PERFORM FROM pg_attribute a JOIN pg_type y ON y.oid = a.atttypid
      WHERE a.attrelid = _old.source AND (a.attname = _old.names ->> 'key' OR _settings -> 'primary_key' @> jsonb_build_array(jsonb_build_array(a.attname)))
        AND (y.typoutput IN ('float4out'::regproc, 'float8out'::regproc)
             OR CASE WHEN jsonb_array_length(_settings -> 'primary_key') > 1 THEN y.typcategory IN ('A', 'C')
                     ELSE y.typoutput IN ('bpcharout'::regproc, 'jsonb_out'::regproc) END);
    IF FOUND THEN
      RAISE WARNING 'rows of table % may now get other keys in topic "%"', _old.source, _old.topic
        USING HINT = 'See "Before you upgrade" in the changelog.';
    END IF;
  END LOOP;
  IF _problems IS NOT NULL THEN
    RAISE EXCEPTION 'cannot upgrade the schema, because writes to tables with an outbox would fail: %', array_to_string(_problems, ' Also: ')
      USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Nothing was changed. Correct each table, or call pgcursus.outbox() or pgcursus.drop_outbox() for it, and upgrade again.';
  END IF;

  PERFORM set_config('search_path', _path, true);
  DROP FUNCTION pgcursus_internal.collect_rows() CASCADE;
  PERFORM set_config('role', current_setting('pgcursus.migrating_role'), true);
  FOREACH _statement IN ARRAY coalesce(_statements, '{}') LOOP
    EXECUTE _statement;
  END LOOP;
  FOR _statement IN  -- a detached partition has kept its triggers for TRUNCATE
    SELECT format('DROP TRIGGER %I ON %s', t.tgname, t.tgrelid::regclass)
      FROM pg_trigger t
     WHERE t.tgrelid = ANY (current_setting('pgcursus.old_outbox_tables')::oid[]) AND t.tgnargs = 3 AND t.tgtype & 1 = 0
       AND t.tgfoid = 'pgcursus_internal.publish_rows()'::regprocedure
  LOOP
    EXECUTE _statement;
  END LOOP;
  PERFORM set_config('role', _owner, true);
END
$$;

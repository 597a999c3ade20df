-- Values of a caller's own types become bytes with the caller's rights.
--
-- Up to here the owner's functions did it, and so called whatever casts a writer had given a type: any writer could act
-- as the owner. Now publish() and its like convert first, and then call a function that takes bytes. An outbox has two
-- triggers for the same reason.

-- Whoever may call the one gets the others. Those that are new get their bodies later in this transaction.
DO $$
DECLARE
  _converting CONSTANT text := 'publish|publish_now|publish_batch|publish_batch_now|append_stream|kv_put';
  _helper     record;
  _grant      record;
BEGIN
  FOR _helper IN
    SELECT h.callers, 'pgcursus.' || h.signature AS signature, h.result
      FROM (VALUES
        (_converting, 'bytes_of(anyelement)', 'bytea'),
        (_converting, 'bytes_of(bytea)', 'bytea'),
        (_converting, 'bytes_of(json)', 'bytea'),
        (_converting, 'bytes_of(text)', 'bytea'),
        (_converting, 'bytes_of_each(anyarray)', 'bytea[]'),
        ('publish', 'stage_record(text, bytea, bytea, int, text, text, timestamptz, jsonb, text)', 'bigint'),
        ('publish_now', 'append_now(text, bytea, bytea, int, text, text, timestamptz, jsonb)', 'bigint'),
        ('publish_batch', 'stage_batch(text, bytea[], bytea[], int, text[], text[], timestamptz[], jsonb[], text[])', 'bigint'),
        ('publish_batch_now', 'append_batch_now(text, bytea[], bytea[], int, text[], text[], timestamptz[], jsonb[])',
         'TABLE (record_partition int, record_offset bigint)'),
        ('append_stream', 'append_to_stream(text, bytea, bigint, text, bytea, text, bigint, text, text, bigint, bigint)', 'bigint'),
        ('kv_put', 'put_value(text, text, bytea, bigint)', 'bigint'),
        ('publish_rows', 'collect_rows()', 'trigger')) AS h (callers, signature, result)
  LOOP
    IF to_regprocedure(_helper.signature) IS NULL THEN
      EXECUTE format('CREATE FUNCTION %s RETURNS %s LANGUAGE plpgsql AS ''BEGIN END''', _helper.signature, _helper.result);
    END IF;
    FOR _grant IN
      SELECT DISTINCT a.grantee::regrole, CASE WHEN a.is_grantable THEN 'WITH GRANT OPTION' END AS option
        FROM pg_proc p, aclexplode(p.proacl) a
       WHERE p.pronamespace = 'pgcursus'::regnamespace AND p.proname SIMILAR TO _helper.callers
         AND a.grantee NOT IN (0, p.proowner)
    LOOP
      EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s', _helper.signature, _grant.grantee, _grant.option);
    END LOOP;
  END LOOP;
END
$$;

-- The tables are the applications', so it takes the rights of the user who migrates.
DO $$
DECLARE
  _owner   CONSTANT text := current_setting('role');
  _trigger record;
BEGIN
  SET LOCAL ROLE NONE;
  FOR _trigger IN
    SELECT t.tgrelid::regclass AS source, c.relnamespace::regnamespace, c.relowner, t.tgenabled IN ('A', 'R') AS is_for_replicas,
           -- Triggers fire in the order of their names.
           CASE WHEN t.tgname < 'pgcursus_d' THEN '0_' ELSE '' END || 'pgcursus_collect_' || t.oid AS name,
           CASE t.tgtype WHEN 4 THEN 'insert' WHEN 8 THEN 'delete' ELSE 'update' END AS event,
           (SELECT string_agg(quote_literal(convert_from(decode(a.hex[1], 'hex'), getdatabaseencoding())), ', ' ORDER BY a.place)
              FROM regexp_matches(encode(t.tgargs, 'hex'), '((?:..)*?)00', 'g') WITH ORDINALITY AS a (hex, place)) AS arguments
      FROM pg_trigger t
      JOIN pg_class c ON c.oid = t.tgrelid AND c.relpersistence <> 't'
     WHERE t.tgfoid = to_regprocedure('pgcursus.publish_rows()') AND t.tgtype IN (4, 8, 16)
       AND 'changed_rows' IN (t.tgoldtable, t.tgnewtable)
  LOOP
    IF _trigger.is_for_replicas AND NOT pg_has_role(_trigger.relowner, 'USAGE') THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
        MESSAGE = format('the outbox of %s needs another trigger that fires on replicas: migrate as a member of %s',
                         _trigger.source, _trigger.relowner::regrole);
    ELSIF NOT (has_table_privilege(_trigger.source, 'TRIGGER') AND has_schema_privilege(_trigger.relnamespace, 'USAGE')) THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
        MESSAGE = format('the outbox of %1$s needs another trigger: GRANT TRIGGER ON %1$s TO %2$I;'
                         ' GRANT USAGE ON SCHEMA %3$s TO %2$I', _trigger.source, session_user, _trigger.relnamespace);
    END IF;
    EXECUTE format('CREATE TRIGGER %I AFTER %s ON %s REFERENCING %s TABLE AS changed_rows'
                   ' FOR EACH STATEMENT EXECUTE FUNCTION pgcursus.collect_rows(%s)', _trigger.name, _trigger.event,
                   _trigger.source, CASE _trigger.event WHEN 'delete' THEN 'OLD' ELSE 'NEW' END, _trigger.arguments);
    IF _trigger.is_for_replicas THEN
      EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', _trigger.source, _trigger.name);
    END IF;
  END LOOP;
  PERFORM set_config('role', _owner, true);
END
$$;

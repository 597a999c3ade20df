-- Lists the tables whose outbox triggers convert_outboxes.sql has to replace, so that lock.sql locks them too.
--
-- The triggers of releases up to 0.6.0 execute collect_rows(). Only a table's owner can replace them, so both files use the
-- role that has started the upgrade.
DO $$
DECLARE
  _role   CONSTANT name := current_setting('pgcursus.migrating_role');
  _tables oid[];
  _denied text;
BEGIN
  SELECT coalesce(array_agg(c.oid ORDER BY c.relispartition, c.oid), '{}'),
         string_agg(format('%s (owner %s)', c.oid::regclass, c.relowner::regrole), ', ' ORDER BY c.oid)
           FILTER (WHERE NOT pg_has_role(_role, c.relowner, 'USAGE'))
    INTO _tables, _denied
    FROM pg_class c
   WHERE c.relpersistence <> 't'  -- no other session can change it
     AND c.oid IN (SELECT t.tgrelid FROM pg_trigger t WHERE t.tgfoid = to_regprocedure('pgcursus_internal.collect_rows()'));
  IF _denied IS NOT NULL THEN
    RAISE EXCEPTION 'cannot upgrade the schema, because role "%" may not replace the outbox triggers of these tables: %', _role, _denied
      USING ERRCODE = 'insufficient_privilege',
            HINT = 'Nothing was changed. Run "pgcursusd migrate" as a superuser, or grant the owners to that role for the upgrade.';
  END IF;
  PERFORM set_config('pgcursus.old_outbox_tables', _tables::text, true);
END
$$;

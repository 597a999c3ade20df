-- remove_outbox: ends what outbox() has begun.
--
-- Arguments: source  the table;
--            topic   NULL: whatever topics it is published to.
-- Returns:   nothing, also when there was none.
-- Example:   SELECT pgcursus.remove_outbox('shop.orders');
-- Errors:    insufficient_privilege when the table is not the caller's.
-- Tables:    the source and its partitions lose their triggers.
--
-- It runs with the rights of the caller, as DROP TRIGGER does.
CREATE OR REPLACE FUNCTION pgcursus.remove_outbox(source regclass, topic text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _trigger record;
BEGIN
  FOR _trigger IN
    SELECT t.tgname, t.tgrelid::regclass AS source
      FROM pg_trigger t
     WHERE t.tgfoid IN ('pgcursus.collect_rows()'::regprocedure, 'pgcursus.publish_rows()'::regprocedure)
       AND (t.tgrelid = remove_outbox.source
            OR (t.tgparentid = 0 AND t.tgrelid IN (SELECT p.relid FROM pg_partition_tree(remove_outbox.source) p)
                -- A partition's own outbox to another topic stays.
                AND (remove_outbox.topic IS NOT NULL
                     OR EXISTS (SELECT FROM pg_trigger s WHERE s.tgrelid = remove_outbox.source AND s.tgargs = t.tgargs))))
       AND (remove_outbox.topic IS NULL OR position(convert_to(remove_outbox.topic, 'UTF8') || decode('00', 'hex') IN t.tgargs) = 1)
  LOOP
    EXECUTE format('DROP TRIGGER %I ON %s', _trigger.tgname, _trigger.source);
  END LOOP;
END
$$;

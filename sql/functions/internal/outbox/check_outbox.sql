-- check_outbox: validates the arguments of outbox().
--
-- Arguments: _ticket; _source, _topic  the table and the topic to which it is published;
--            _columns  the names of the columns that must exist; NULL and '' are ignored.
-- Returns:   nothing. The topic cannot be deleted until the transaction ends; from then on delete_topic() sees the
--            outbox.
-- Errors:    insufficient_privilege unless the caller owns the table; as outbox_topic(); undefined_column.
-- Tables:    topic_definitions (locked).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_outbox(_ticket text, _source regclass, _topic text, _columns text[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _missing pg_catalog.text;
BEGIN
  IF NOT owns_table(_ticket, _source) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = format('must be owner of table %s', _source);
  END IF;
  PERFORM FROM topic_definitions t WHERE t.name = _topic FOR KEY SHARE;
  PERFORM outbox_topic(_source, _topic, _is_approved => true);
  SELECT c INTO _missing
    FROM unnest(_columns) c
   WHERE c <> '' AND NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = _source AND a.attname = c AND a.attnum > 0);
  IF FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_column',
      MESSAGE = format('column "%s" of table %s does not exist', _missing, _source);
  END IF;
END
$$;

-- reserve_schema_id: ensures that new schemas get IDs above one that is about to be imported. It is idempotent.
--
-- Errors:    PC001 mode_forbids {subject, mode} unless the mode is IMPORT.
-- Tables:    subject_settings (written).
--
-- It commits before import_schema(). Records carry the ID even if the import then fails, and must never be decoded
-- with an unrelated schema.
CREATE OR REPLACE FUNCTION pgcursus_internal.reserve_schema_id(_subject text, _schema_id int)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _mode CONSTANT pg_catalog.text := (SELECT r.mode FROM subject_rules(_subject) r);
BEGIN
  IF _mode <> 'IMPORT' THEN
    PERFORM raise_error('mode_forbids', jsonb_build_object('subject', _subject, 'mode', _mode));
  END IF;
  UPDATE subject_settings s SET last_number = _schema_id WHERE s.subject = '' AND s.last_number < _schema_id;
  IF FOUND THEN
    PERFORM audit('reserve_schema_id', 'subject', _subject, jsonb_build_object('schema_id', _schema_id));
  END IF;
END
$$;

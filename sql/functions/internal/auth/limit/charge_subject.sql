-- charge_subject: charges the client for a subject that has just come into use, or releases one that no longer is.
--
-- Errors:    as charge_principal().
-- Tables:    subject_settings (written), subject_versions (read), and as charge_principal().
--
-- A subject is in use while it has settings or versions, including soft-deleted ones. The caller holds the registry's
-- lock and has made its change. The rows of the 10,000 subjects that were released last stay, so that their revisions keep
-- increasing.
CREATE OR REPLACE FUNCTION pgcursus_internal.charge_subject(_subject text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _is_used    boolean;
  _created_by text;
BEGIN
  SELECT s.compatibility IS NOT NULL OR s.mode IS NOT NULL OR s.normalizes IS NOT NULL OR s.validates IS NOT NULL
         OR EXISTS (SELECT FROM subject_versions v WHERE v.subject = _subject), s.created_by
    INTO _is_used, _created_by
    FROM subject_settings s
   WHERE s.subject = _subject AND s.subject <> '';
  IF NOT _is_used THEN
    UPDATE subject_settings s SET created_by = NULL, released_at = clock_timestamp() WHERE s.subject = _subject;
    DELETE FROM subject_settings s
     WHERE s.subject = ANY (ARRAY(SELECT o.subject FROM subject_settings o WHERE o.released_at IS NOT NULL
                                   ORDER BY o.released_at DESC OFFSET 10000));
  ELSIF _is_used AND _created_by IS NULL THEN
    _created_by := coalesce(charge_principal('max_subjects', format('subject "%s"', _subject)), '');
    UPDATE subject_settings s SET created_by = _created_by, released_at = NULL WHERE s.subject = _subject;
  END IF;
END
$$;

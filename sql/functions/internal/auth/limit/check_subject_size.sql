-- check_subject_size: checks that a subject, to which a version has just been added, is within max_subject_versions.
--
-- Errors:    PC001 limit_exceeded {limit, maximum, reason}.
-- Tables:    broker_limits, subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_subject_size(_subject text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _maximum CONSTANT bigint := (SELECT nullif(l.max_subject_versions, 0) FROM broker_limits l);
BEGIN
  IF (SELECT count(*) FROM subject_versions v WHERE v.subject = _subject) > _maximum THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object(
      'limit', 'max_subject_versions', 'maximum', _maximum,
      'reason', format('cannot add a version to subject "%s": it has reached max_subject_versions (%s)', _subject, _maximum)));
  END IF;
END
$$;

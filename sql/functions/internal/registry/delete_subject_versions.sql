-- delete_subject_versions: soft-deletes or permanently deletes versions of a subject, and returns their numbers.
--
-- Arguments: _version       -1: the latest live one, or else the latest; NULL: all;
--            _is_permanent  also delete schemas that no subject uses any more, which makes their records undecodable;
--            _at_once       allow a permanent delete without a preceding soft delete.
-- Errors:    PC001 subject_not_found, version_not_found, deleted_already, not_deleted_yet and schema_in_use, each
--            {subject, version} (version unless NULL); mode_forbids {subject, mode}.
-- Tables:    subject_settings, subject_versions, schema_texts, schema_references (written).
--
-- A subject without live versions loses its settings.
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_subject_versions(
  _subject text, _version int, _is_permanent boolean, _at_once boolean)
RETURNS SETOF int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _fields   pg_catalog.jsonb;
  _chosen   int[];  -- the matching versions
  _live     int[];  -- those that are not soft-deleted
  _schemas  int[];
BEGIN
  PERFORM lock_subject(_subject, '{READWRITE,IMPORT}');
  IF _version = -1 THEN
    SELECT v.version INTO _version FROM subject_versions v WHERE v.subject = _subject ORDER BY v.is_deleted, v.version DESC LIMIT 1;
  END IF;
  _fields := jsonb_strip_nulls(jsonb_build_object('subject', _subject, 'version', _version));
  SELECT array_agg(v.version ORDER BY v.version), array_agg(v.version ORDER BY v.version) FILTER (WHERE NOT v.is_deleted),
         array_agg(v.schema_id)
    INTO _chosen, _live, _schemas
    FROM subject_versions v
   WHERE v.subject = _subject AND v.version = coalesce(_version, v.version);
  IF _chosen IS NULL AND EXISTS (SELECT FROM subject_versions v WHERE v.subject = _subject) THEN
    PERFORM raise_error('version_not_found', _fields);
  ELSIF _chosen IS NULL THEN
    PERFORM raise_error('subject_not_found', _fields);
  ELSIF _live IS NULL AND NOT _is_permanent THEN
    PERFORM raise_error('deleted_already', _fields);
  ELSIF _live IS NOT NULL AND _is_permanent AND NOT _at_once THEN
    PERFORM raise_error('not_deleted_yet', _fields);
  ELSIF EXISTS (SELECT
                  FROM schema_references r
                  JOIN subject_versions v USING (schema_id)
                 WHERE r.subject = _subject AND r.version = ANY (_chosen) AND (_is_permanent OR NOT v.is_deleted)
                   AND NOT (v.subject = _subject AND v.version = ANY (_chosen))) THEN
    PERFORM raise_error('schema_in_use', _fields);
  END IF;

  IF _is_permanent THEN
    DELETE FROM subject_versions v WHERE v.subject = _subject AND v.version = ANY (_chosen);
    DELETE FROM schema_texts t
     WHERE t.schema_id = ANY (_schemas) AND NOT EXISTS (SELECT FROM subject_versions v WHERE v.schema_id = t.schema_id);
  ELSE
    UPDATE subject_versions v SET is_deleted = true WHERE v.subject = _subject AND v.version = ANY (_live);
  END IF;
  UPDATE subject_settings s
     SET revision = s.revision + 1,
         compatibility = CASE WHEN u.is_used THEN s.compatibility END,
         mode = CASE WHEN u.is_used THEN s.mode END,
         normalizes = CASE WHEN u.is_used THEN s.normalizes END,
         validates = CASE WHEN u.is_used THEN s.validates END
    FROM (SELECT EXISTS (SELECT FROM subject_versions v WHERE v.subject = _subject AND NOT v.is_deleted) AS is_used) u
   WHERE s.subject = _subject;
  PERFORM charge_subject(_subject);
  PERFORM audit('delete_schema', 'subject', _subject, jsonb_build_object(
    'versions', CASE WHEN _is_permanent THEN _chosen ELSE _live END, 'permanent', _is_permanent));
  RETURN QUERY SELECT unnest(CASE WHEN _is_permanent THEN _chosen ELSE _live END);
END
$$;

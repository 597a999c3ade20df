-- schemas_to_compare: returns the versions against which a new schema's compatibility must be checked.
--
-- Arguments: _version  NULL: as the subject's compatibility level requires; otherwise only this one (-1: the latest);
--            _below    only versions below this one, for paging; NULL: from the latest.
-- Returns:   newest first, about 1 MiB per call; one row without a version if none remains. import_names and
--            import_texts are the result of referenced_schemas(). normalizes and validates are the subject's settings.
-- Errors:    PC001 version_not_found {subject, version}.
-- Tables:    subject_settings, subject_versions, schema_texts, schema_references (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schemas_to_compare(_subject text, _version int, _below int)
RETURNS TABLE (
  compatibility text, revision bigint, version int, schema_type text, schema_text text, import_names text[],
  import_texts text[], normalizes boolean, validates boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _rules pg_catalog.record;
BEGIN
  SELECT r.* INTO _rules FROM subject_rules(_subject) r;
  IF _version <> -1 AND NOT EXISTS (SELECT FROM subject_versions v
                                     WHERE v.subject = _subject AND v.version = _version AND NOT v.is_deleted) THEN
    PERFORM raise_error('version_not_found', jsonb_build_object('subject', _subject, 'version', _version));
  END IF;
  RETURN QUERY
    SELECT _rules.compatibility, _rules.revision, c.version, c.schema_type, c.schema_text, i.names, i.texts,
           coalesce(_rules.normalizes, false), coalesce(_rules.validates, true)
      FROM (VALUES (1)) AS always
      LEFT JOIN (
        SELECT v.version, v.schema_id, t.schema_type, t.schema_text,
               sum(octet_length(t.schema_text)) OVER (ORDER BY v.version DESC) - octet_length(t.schema_text) AS bytes_before
          FROM subject_versions v
          JOIN schema_texts t USING (schema_id)
         WHERE v.subject = _subject AND NOT v.is_deleted AND _rules.compatibility <> 'NONE'
           AND (_version = -1 OR v.version = coalesce(_version, v.version))
           AND (_below IS NULL OR v.version < _below)
         ORDER BY v.version DESC
         LIMIT CASE WHEN _version IS NULL AND _rules.compatibility LIKE '%TRANSITIVE' THEN 1000
                    WHEN _below IS NULL THEN 1 ELSE 0 END
      ) c ON c.bytes_before < 1 << 20
      LEFT JOIN LATERAL (
        SELECT array_agg(s.name) AS names, array_agg(s.schema_text) AS texts
          FROM (SELECT array_agg(r.name) AS names, array_agg(r.subject) AS subjects, array_agg(r.version) AS versions
                  FROM schema_references r
                 WHERE r.schema_id = c.schema_id) r
         CROSS JOIN referenced_schemas(r.names, r.subjects, r.versions) s
      ) i ON true
     ORDER BY c.version DESC;
END
$$;

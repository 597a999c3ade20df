-- schema_of_id: returns a schema by ID, with the subject versions that use it.
--
-- Arguments: _with_deleted  also list soft-deleted versions; the text is returned in either case.
-- Returns:   last_schema_id is the highest ID ever assigned. The first live_count versions are not soft-deleted.
--            registered_ms is the time of the first registration, in milliseconds since 1970.
-- Errors:    PC001 schema_not_found {schema_id}.
-- Tables:    schema_texts, schema_references, subject_versions, subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schema_of_id(_schema_id int, _with_deleted boolean)
RETURNS TABLE (
  schema_type text, schema_text text, refers_to text, subjects text[], versions int[], last_schema_id int, schema_id int,
  guid text, contract text, live_count int, registered_ms bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
    SELECT t.schema_type, t.schema_text, references_of(t.schema_id)::text, v.subjects, v.versions, s.last_number,
           t.schema_id, t.guid, t.contract::text, v.live_count, (extract(epoch FROM t.registered_at) * 1000)::bigint
      FROM schema_texts t
     CROSS JOIN subject_settings s
     CROSS JOIN LATERAL (
       SELECT coalesce(array_agg(u.subject::text ORDER BY u.is_deleted, u.subject, u.version), '{}') AS subjects,
              coalesce(array_agg(u.version ORDER BY u.is_deleted, u.subject, u.version), '{}') AS versions,
              count(*) FILTER (WHERE NOT u.is_deleted)::int AS live_count
         FROM subject_versions u
        WHERE u.schema_id = t.schema_id AND (_with_deleted OR NOT u.is_deleted)) v
     WHERE t.schema_id = _schema_id AND s.subject = '';
  IF NOT FOUND THEN
    PERFORM raise_error('schema_not_found', jsonb_build_object('schema_id', _schema_id));
  END IF;
END
$$;

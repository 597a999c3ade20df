-- referenced_schemas: resolves schema references transitively and returns the texts, dependencies first.
--
-- Errors:    PC001 reference_not_found {name, subject, version}.
-- Tables:    schema_texts, schema_references, subject_versions (read).
--
-- Soft-deleted versions are included, because records may have been written with them.
CREATE OR REPLACE FUNCTION pgcursus_internal.referenced_schemas(_names text[], _subjects text[], _versions int[])
RETURNS TABLE (name text, schema_text text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _missing pg_catalog.jsonb;
BEGIN
  SELECT to_jsonb(r) INTO _missing
    FROM unnest(_names, _subjects, _versions) AS r (name, subject, version)
   WHERE NOT EXISTS (SELECT FROM subject_versions v WHERE v.subject = r.subject AND v.version = r.version)
   LIMIT 1;
  IF _missing IS NOT NULL THEN
    PERFORM raise_error('reference_not_found', _missing);
  END IF;
  RETURN QUERY
    WITH RECURSIVE needed AS (
      SELECT r.name, v.schema_id
        FROM unnest(_names, _subjects, _versions) AS r (name, subject, version)
        JOIN subject_versions v ON v.subject = r.subject AND v.version = r.version
      UNION
      SELECT r.name, v.schema_id
        FROM needed n
        JOIN schema_references r ON r.schema_id = n.schema_id
        JOIN subject_versions v ON v.subject = r.subject AND v.version = r.version
    ), chosen AS (  -- if several schemas share a name, the newest is used
      SELECT n.name, max(n.schema_id) AS schema_id FROM needed n GROUP BY n.name
    )
    SELECT c.name, t.schema_text
      FROM chosen c
      JOIN schema_texts t USING (schema_id)
     ORDER BY t.schema_id;  -- a schema references only older ones
END
$$;

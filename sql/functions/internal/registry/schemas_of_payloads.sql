-- schemas_of_payloads: returns the schemas that records name, with everything that is needed to parse them.
--
-- Arguments: _ids, _guids  parallel arrays; an ID of 0 selects the GUID.
-- Returns:   a row per element, in order, until about 8 MiB of text are reached. Its columns are NULL if there is no
--            such schema. subjects and versions are as in schema_of_id(), import_names and import_texts as in
--            referenced_schemas(), and import_subjects has the subjects of all direct and indirect references.
-- Tables:    schema_texts, schema_references, subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schemas_of_payloads(_ids int[], _guids text[])
RETURNS TABLE (
  schema_id int, schema_type text, schema_text text, subjects text[], versions int[], import_names text[],
  import_texts text[], import_subjects text[])
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _bytes        bigint := 0::bigint;
  _import_bytes bigint;
BEGIN
  FOR _i IN 1..cardinality(_ids) LOOP
    SELECT s.schema_id, s.schema_type, s.schema_text, s.subjects, s.versions
      INTO schema_id, schema_type, schema_text, subjects, versions
      FROM schema_texts t
     CROSS JOIN schema_of_id(t.schema_id, true) s
     WHERE t.schema_id = (SELECT CASE _ids[_i] WHEN 0 THEN schema_id_of_guid(_guids[_i]) ELSE _ids[_i] END);

    SELECT array_agg(s.name), array_agg(s.schema_text), sum(octet_length(s.schema_text))
      INTO import_names, import_texts, _import_bytes
      FROM (SELECT array_agg(r.name) AS names, array_agg(r.subject) AS subjects, array_agg(r.version) AS versions
              FROM schema_references r
             WHERE r.schema_id = schemas_of_payloads.schema_id) r
     CROSS JOIN referenced_schemas(r.names, r.subjects, r.versions) s;

    WITH RECURSIVE needed AS (
      SELECT r.subject, r.version FROM schema_references r WHERE r.schema_id = schemas_of_payloads.schema_id
      UNION
      SELECT r.subject, r.version
        FROM needed n
        JOIN subject_versions v ON v.subject = n.subject AND v.version = n.version
        JOIN schema_references r ON r.schema_id = v.schema_id
    )
    SELECT array_agg(DISTINCT n.subject::text) INTO import_subjects FROM needed n;

    RETURN NEXT;
    _bytes := _bytes + coalesce(octet_length(schema_text), 0) + coalesce(_import_bytes, 0);
    EXIT WHEN _i >= 2 AND _bytes >= 8 << 20;
  END LOOP;
END
$$;

-- list_schemas: lists a page of the versions of several subjects, with their schemas.
--
-- Arguments: _limit  negative: no limit.
-- Returns:   rows as in find_schema(), by subject and version; at most 1,000 rows and about 8 MiB of schema text.
-- Tables:    subject_versions, schema_texts, schema_references (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_schemas(
  _subjects text[], _with_deleted boolean, _only_latest boolean, _offset int, _limit int)
RETURNS TABLE (
  schema_id int, version int, schema_type text, schema_text text, refers_to text, guid text, contract text, subject text,
  is_deleted boolean, registered_ms bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.schema_id, c.version, t.schema_type, t.schema_text, references_of(c.schema_id)::text, t.guid, t.contract::text,
         c.subject, c.is_deleted, (extract(epoch FROM c.registered_at) * 1000)::bigint
    FROM (
      SELECT p.*, sum(octet_length(t.schema_text)) OVER (ORDER BY p.subject, p.version) - octet_length(t.schema_text) AS bytes_before
        FROM (
          SELECT v.subject, v.version, v.schema_id, v.is_deleted, v.registered_at
            FROM subject_versions v
           WHERE v.subject = ANY (_subjects) AND (_with_deleted OR NOT v.is_deleted)
             AND NOT (_only_latest AND EXISTS (SELECT
                                                 FROM subject_versions n
                                                WHERE n.subject = v.subject AND n.version > v.version
                                                  AND (_with_deleted OR NOT n.is_deleted)))
           ORDER BY v.subject, v.version
          OFFSET _offset
           LIMIT CASE WHEN _limit BETWEEN 0 AND 1000 THEN _limit ELSE 1000 END) p
        JOIN schema_texts t USING (schema_id)) c
    JOIN schema_texts t USING (schema_id)
   WHERE c.bytes_before < 8 << 20
   ORDER BY c.subject, c.version
$$;

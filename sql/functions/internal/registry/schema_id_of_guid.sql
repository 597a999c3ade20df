-- schema_id_of_guid: the id of a schema that a record names by its guid.
--
-- Arguments: _guid.
-- Returns:   the id, or the smallest where imported schemas share a guid; NULL when there is none.
-- Errors:    none.
-- Tables:    schema_texts (read).
CREATE OR REPLACE FUNCTION pgcursus.schema_id_of_guid(_guid text)
RETURNS int
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT min(t.schema_id) FROM schema_texts t WHERE t.guid = _guid
$$;

-- references_of: returns a schema's references as a JSON array of {name, subject, version}; NULL if it has none.
--
-- Tables:    schema_references (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.references_of(_schema_id int)
RETURNS json
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT json_agg(json_build_object('name', r.name, 'subject', r.subject, 'version', r.version) ORDER BY r.ordinal)
    FROM schema_references r
   WHERE r.schema_id = _schema_id
$$;

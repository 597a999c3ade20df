-- bare_metadata: returns a schema's metadata as lookups compare it: without empty members and the property
-- confluent:version. NULL yields an empty object.
--
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.bare_metadata(_metadata jsonb)
RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(jsonb_object_agg(m.key, m.value), '{}')
    FROM jsonb_each(CASE WHEN jsonb_typeof(_metadata -> 'properties') = 'object'
                         THEN _metadata #- '{properties,confluent:version}' ELSE _metadata END) m
   WHERE m.value NOT IN ('{}', '[]', 'null')
$$;

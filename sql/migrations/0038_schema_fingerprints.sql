-- A schema is also found by the fingerprints that earlier releases stored, so these functions take an array of them.
DROP FUNCTION IF EXISTS pgcursus_internal.find_schema, pgcursus_internal.import_schema, pgcursus_internal.matching_version,
  pgcursus_internal.register_schema;

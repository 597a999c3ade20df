-- The schema registry's settings normalize and validateNewSchemas, the mode READONLY_OVERRIDE, and lookups of Avro
-- schemas that contain their referenced types.

LOCK TABLE pgcursus_internal.subject_settings, pgcursus_internal.subject_versions, pgcursus_internal.schema_texts;

ALTER TABLE pgcursus_internal.subject_settings
  ADD COLUMN normalizes boolean,
  ADD COLUMN validates boolean,
  DROP CONSTRAINT subject_settings_mode_check,
  ADD CONSTRAINT subject_settings_mode_check CHECK (mode IN ('READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'));
COMMENT ON COLUMN pgcursus_internal.subject_settings.normalizes IS
  'New schemas are stored in normalized form. NULL: the global setting, or else false.';
COMMENT ON COLUMN pgcursus_internal.subject_settings.validates IS
  'New Avro schemas need valid defaults and namespaces. NULL: the global setting, or else true.';
COMMENT ON COLUMN pgcursus_internal.subject_settings.last_number IS 'The last schema ID, in the row ''''. Unused in other rows.';
COMMENT ON COLUMN pgcursus_internal.subject_versions.version IS
  'Version number. A new version follows the highest one that is live or soft-deleted.';

ALTER TABLE pgcursus_internal.schema_texts ADD COLUMN resolved_fingerprint bytea;
COMMENT ON COLUMN pgcursus_internal.schema_texts.resolved_fingerprint IS
  'For an Avro schema with references, the fingerprint of the schema that defines the referenced types itself. '
  'Otherwise NULL, and for schemas from version 0.1.0.';

-- They gain arguments or result columns.
DROP FUNCTION IF EXISTS pgcursus_internal.find_schema, pgcursus_internal.import_schema, pgcursus_internal.list_schemas,
  pgcursus_internal.read_subject_settings, pgcursus_internal.register_schema, pgcursus_internal.schema_of_id,
  pgcursus_internal.schemas_to_compare, pgcursus_internal.set_subject_settings, pgcursus_internal.store_schema_text,
  pgcursus_internal.subject_rules;

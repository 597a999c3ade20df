-- store_schema_text: stores a schema and its references under an ID, unless it exists.
--
-- Tables:    schema_texts, schema_references (written).
--
-- The caller holds lock_subject(). Unless given, the GUID is an MD5 hash of the text, references and contract.
-- Without a contract, it equals that of other registries.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_schema_text(
  _schema_id int, _schema_type text, _schema_text text, _fingerprint bytea, _names text[], _subjects text[], _versions int[],
  _description jsonb, _contract jsonb, _guid text, _resolved_fingerprint bytea)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  INSERT INTO schema_texts (schema_id, schema_type, fingerprint, schema_text, description, contract, resolved_fingerprint, guid)
  SELECT _schema_id, _schema_type, _fingerprint, _schema_text, _description, _contract, _resolved_fingerprint,
         coalesce(_guid, md5(
           convert_to(_schema_text, 'UTF8')
           || coalesce(string_agg(convert_to(r.name || r.subject, 'UTF8') || int4send(r.version), '' ORDER BY r.ordinal), '')
           || convert_to(coalesce(nullif(_contract, '{}')::text, ''), 'UTF8'))::uuid::text)
    FROM unnest(_names, _subjects, _versions) WITH ORDINALITY AS r (name, subject, version, ordinal)
      ON CONFLICT (schema_id) DO NOTHING;
  INSERT INTO schema_references (schema_id, ordinal, name, subject, version)
  SELECT _schema_id, r.ordinal, r.name, r.subject, r.version
    FROM unnest(_names, _subjects, _versions) WITH ORDINALITY AS r (name, subject, version, ordinal)
      ON CONFLICT (schema_id, ordinal) DO NOTHING
$$;

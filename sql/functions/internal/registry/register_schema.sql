-- register_schema: registers a schema as the next version of a subject, unless the subject already has it.
--
-- Arguments: _revision     the revision returned by schemas_to_compare() for the compatibility check;
--            _fingerprint  a hash of the normalized schema and its references;
--            _names, _subjects, _versions  the references, as parallel arrays;
--            _description  the type description for decode_payload(); NULL for a JSON Schema;
--            _contract     as in schema_texts. Absent members match any version, and are inherited from the latest.
-- Errors:    PC001 subject_changed {subject}: repeat the compatibility check; mode_forbids {subject, mode};
--            reference_not_found {name, subject, version}; as check_subject_size() and charge_subject().
-- Tables:    subject_settings, schema_texts, schema_references, subject_versions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.register_schema(
  _subject text, _revision bigint, _schema_type text, _schema_text text, _fingerprint bytea,
  _names text[], _subjects text[], _versions int[], _description jsonb DEFAULT NULL, _contract jsonb DEFAULT '{}',
  OUT schema_id int, OUT version int, OUT guid text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _current bigint;
  _missing jsonb;
BEGIN
  SELECT l.revision INTO _current FROM lock_subject(_subject, '{READWRITE}') l;
  SELECT v.schema_id, v.version, t.guid INTO schema_id, version, guid
    FROM subject_versions v
    JOIN schema_texts t USING (schema_id)
   WHERE v.subject = _subject AND NOT v.is_deleted AND t.fingerprint = _fingerprint AND t.contract || _contract = t.contract
   ORDER BY v.version DESC
   LIMIT 1;
  IF FOUND THEN
    RETURN;
  END IF;
  SELECT to_jsonb(r) INTO _missing
    FROM unnest(_names, _subjects, _versions) AS r (name, subject, version)
   WHERE NOT EXISTS (SELECT FROM subject_versions v
                      WHERE v.subject = r.subject AND v.version = r.version AND NOT v.is_deleted)
   LIMIT 1;
  IF _missing IS NOT NULL THEN
    PERFORM raise_error('reference_not_found', _missing);
  ELSIF _current <> _revision THEN
    PERFORM raise_error('subject_changed', jsonb_build_object('subject', _subject));
  END IF;

  _contract := coalesce((SELECT t.contract
                           FROM subject_versions v
                           JOIN schema_texts t USING (schema_id)
                          WHERE v.subject = _subject AND NOT v.is_deleted
                          ORDER BY v.version DESC
                          LIMIT 1), '{}') || _contract;
  SELECT min(t.schema_id) INTO schema_id FROM schema_texts t WHERE t.fingerprint = _fingerprint AND t.contract = _contract;
  IF schema_id IS NULL THEN
    UPDATE subject_settings s SET last_number = s.last_number + 1 WHERE s.subject = ''
    RETURNING s.last_number INTO schema_id;
    PERFORM store_schema_text(schema_id, _schema_type, _schema_text, _fingerprint, _names, _subjects, _versions, _description,
                              _contract, NULL);
  END IF;
  UPDATE subject_settings s SET last_number = s.last_number + 1, revision = s.revision + 1 WHERE s.subject = _subject
  RETURNING s.last_number INTO version;
  INSERT INTO subject_versions (subject, version, schema_id)
  VALUES (_subject, register_schema.version, register_schema.schema_id);
  PERFORM check_subject_size(_subject);
  PERFORM charge_subject(_subject);
  SELECT t.guid INTO guid FROM schema_texts t WHERE t.schema_id = register_schema.schema_id;
  PERFORM audit('register_schema', 'subject', _subject, jsonb_build_object('schema_id', schema_id, 'version', version));
END
$$;

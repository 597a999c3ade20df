-- import_schema: imports a subject version from another registry, keeping its schema ID. It is idempotent.
--
-- Arguments: _version  NULL: the next; _guid  NULL: computed; _is_deleted  import it as soft-deleted;
--            the others are as in register_schema().
-- Errors:    PC001 mode_forbids {subject, mode} unless the mode is IMPORT; number_taken {subject, schema_id, version}
--            if the ID, GUID or version belongs to another schema; as check_subject_size() and charge_subject().
-- Tables:    subject_settings, schema_texts, schema_references, subject_versions (written).
--
-- Compatibility is not checked, because existing records must remain readable.
CREATE OR REPLACE FUNCTION pgcursus_internal.import_schema(
  _subject text, _schema_id int, _version int, _schema_type text, _schema_text text, _fingerprint bytea,
  _names text[], _subjects text[], _versions int[], _description jsonb DEFAULT NULL, _contract jsonb DEFAULT '{}',
  _guid text DEFAULT NULL, _is_deleted boolean DEFAULT false,
  OUT schema_id int, OUT version int, OUT guid text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM lock_subject(_subject, '{IMPORT}');
  SELECT coalesce(_version, max(v.version), s.last_number + 1) INTO version
    FROM subject_settings s
    LEFT JOIN subject_versions v ON v.subject = s.subject AND v.schema_id = _schema_id
   WHERE s.subject = _subject
   GROUP BY s.subject;
  IF EXISTS (SELECT FROM schema_texts t
              WHERE t.schema_id = _schema_id
                AND (t.fingerprint <> _fingerprint OR t.contract || _contract <> t.contract OR t.guid <> _guid))
     OR EXISTS (SELECT FROM schema_texts t WHERE t.guid = _guid AND t.fingerprint <> _fingerprint)
     OR EXISTS (SELECT FROM subject_versions v
                 WHERE v.subject = _subject AND v.version = import_schema.version AND v.schema_id <> _schema_id) THEN
    PERFORM raise_error('number_taken', jsonb_build_object('subject', _subject, 'schema_id', _schema_id, 'version', version));
  END IF;
  schema_id := _schema_id;
  PERFORM store_schema_text(_schema_id, _schema_type, _schema_text, _fingerprint, _names, _subjects, _versions, _description,
                            _contract, _guid);
  INSERT INTO subject_versions (subject, version, schema_id, is_deleted)
  VALUES (_subject, import_schema.version, _schema_id, _is_deleted)
      ON CONFLICT ON CONSTRAINT subject_versions_pkey DO NOTHING;
  IF FOUND THEN
    PERFORM check_subject_size(_subject);
  ELSIF _is_deleted THEN
    UPDATE subject_versions v SET is_deleted = true WHERE v.subject = _subject AND v.version = import_schema.version;
  END IF;
  UPDATE subject_settings s
     SET last_number = greatest(s.last_number, CASE s.subject WHEN '' THEN _schema_id ELSE import_schema.version END),
         revision = s.revision + 1
   WHERE s.subject IN ('', _subject);
  PERFORM charge_subject(_subject);
  SELECT t.guid INTO guid FROM schema_texts t WHERE t.schema_id = _schema_id;
  PERFORM audit('import_schema', 'subject', _subject, jsonb_build_object('schema_id', schema_id, 'version', version));
END
$$;

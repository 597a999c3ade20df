-- Schema registry: registering, importing and deleting schemas, and the settings of subjects.
--
-- Problem
--   A new version of a subject must be compatible with the earlier ones. Only a broker can parse and compare schemas,
--   and another broker may register a version during that check. Records carry only a schema's ID, so an ID must keep
--   its meaning.
--
-- Design
--   The broker reads the earlier versions and the subject's revision with schemas_to_compare(), checks them without a
--   lock, and passes the revision to register_schema(). If the revision has changed, the broker repeats the check. A
--   schema is stored in schema_texts, and subject_versions gives it a version in each subject that uses it.
--
--   import_schema() keeps the ID and version of another registry, and skips the compatibility check.
--   delete_subject_versions() deletes softly or permanently. The row of subject_settings whose subject is '' has the
--   global settings and the last schema ID, and subject_rules() merges it with the row of a subject.
--
-- Invariants
--   * Every change first locks the global row of subject_settings, through lock_subject() or, in reserve_schema_id(),
--     by updating it.
--   * Every change to a subject's versions or settings increments its revision. subject_rules() adds the global
--     revision, so a change of the global settings also invalidates a check in progress.
--   * register_schema() never assigns an ID twice, because last_number never decreases. reserve_schema_id() and
--     import_schema() raise it to an imported ID.
--   * A version that a schema refers to exists (schema_references_subject_version_fkey). delete_subject_versions()
--     rejects even its soft deletion while a live version refers to it.

-- register_schema: registers a schema as the next version of a subject, unless the subject already has it.
--
-- Arguments: _revision     the revision returned by schemas_to_compare() for the compatibility check;
--            _fingerprint  a hash of the normalized schema and its sorted references;
--            _names, _subjects, _versions  the references, as parallel arrays;
--            _description  the type description for decode_payload(); NULL for a JSON Schema;
--            _contract     as in schema_texts. Absent members match any version, and are inherited from the latest;
--            _version      NULL: the next, unless any version has the schema; -1: unless the latest has it; otherwise
--                          the next must be this one. If given, it is recorded in the metadata as confluent:version;
--            _resolved_fingerprint  as in schema_texts.
-- Errors:    PC001 subject_changed {subject}: repeat the compatibility check; mode_forbids {subject, mode};
--            reference_not_found {name, subject, version}; version_not_next {subject, version, next_version};
--            as check_subject_size() and charge_subject().
-- Tables:    subject_settings, schema_texts, schema_references, subject_versions (written).
--
-- The new version replaces the subject's soft-deleted versions with the same schema ID, unless they are referenced.
CREATE OR REPLACE FUNCTION pgcursus_internal.register_schema(
  _subject text, _revision bigint, _schema_type text, _schema_text text, _fingerprint bytea,
  _names text[], _subjects text[], _versions int[], _description jsonb DEFAULT NULL, _contract jsonb DEFAULT '{}',
  _version int DEFAULT NULL, _resolved_fingerprint bytea DEFAULT NULL,
  OUT schema_id int, OUT version int, OUT guid text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current  bigint;
  _missing  pg_catalog.jsonb;
  _metadata pg_catalog.jsonb;
BEGIN
  SELECT l.revision INTO _current FROM lock_subject(_subject, '{READWRITE}') l;
  IF _version IS NULL OR _version = -1 THEN
    version := matching_version(_subject, _version, _fingerprint, _contract, false);
  END IF;
  IF version IS NOT NULL THEN
    SELECT f.schema_id, f.guid INTO schema_id, guid FROM find_schema(_subject, version, NULL, false) f;
    RETURN;
  END IF;
  SELECT coalesce(max(v.version), 0) + 1 INTO version FROM subject_versions v WHERE v.subject = _subject;
  SELECT to_jsonb(r) INTO _missing
    FROM unnest(_names, _subjects, _versions) AS r (name, subject, version)
   WHERE NOT EXISTS (SELECT FROM subject_versions v
                      WHERE v.subject = r.subject AND v.version = r.version AND NOT v.is_deleted)
   LIMIT 1;
  IF _missing IS NOT NULL THEN
    PERFORM raise_error('reference_not_found', _missing);
  ELSIF _current <> _revision THEN
    PERFORM raise_error('subject_changed', jsonb_build_object('subject', _subject));
  ELSIF _version NOT IN (-1, version) THEN
    PERFORM raise_error('version_not_next', jsonb_build_object('subject', _subject, 'version', _version, 'next_version', version));
  END IF;

  _contract := coalesce((SELECT t.contract
                           FROM subject_versions v
                           JOIN schema_texts t USING (schema_id)
                          WHERE v.subject = _subject AND NOT v.is_deleted
                          ORDER BY v.version DESC
                          LIMIT 1), '{}') || _contract;
  IF _version IS NOT NULL OR _contract #> '{metadata,properties,confluent:version}' IS NOT NULL THEN
    _metadata := bare_metadata(_contract -> 'metadata');
    _contract := _contract || jsonb_build_object('metadata', _metadata || jsonb_build_object(
      'properties', coalesce(_metadata -> 'properties', '{}') || jsonb_build_object('confluent:version', version::text)));
  END IF;
  SELECT min(t.schema_id) INTO schema_id
    FROM schema_texts t
   WHERE t.fingerprint = _fingerprint AND t.contract = _contract;
  IF schema_id IS NULL THEN
    UPDATE subject_settings s SET last_number = s.last_number + 1 WHERE s.subject = ''
    RETURNING s.last_number INTO schema_id;
    PERFORM store_schema_text(schema_id, _schema_type, _schema_text, _fingerprint, _names, _subjects, _versions, _description,
                              _contract, NULL, _resolved_fingerprint);
  END IF;
  UPDATE subject_settings s SET revision = s.revision + 1 WHERE s.subject = _subject;
  DELETE FROM subject_versions v
   WHERE v.subject = _subject AND v.schema_id = register_schema.schema_id AND v.is_deleted
     AND NOT EXISTS (SELECT FROM schema_references r WHERE r.subject = v.subject AND r.version = v.version);
  INSERT INTO subject_versions (subject, version, schema_id)
  VALUES (_subject, register_schema.version, register_schema.schema_id);
  PERFORM check_subject_size(_subject);
  PERFORM charge_subject(_subject);
  SELECT t.guid INTO guid FROM schema_texts t WHERE t.schema_id = register_schema.schema_id;
  PERFORM audit('register_schema', 'subject', _subject, jsonb_build_object('schema_id', schema_id, 'version', version));
END
$$;

-- schemas_to_compare: returns the versions against which a new schema's compatibility must be checked.
--
-- Arguments: _version  NULL: as the subject's compatibility level requires; otherwise only this one (-1: the latest);
--            _below    only versions below this one, for paging; NULL: from the latest.
-- Returns:   newest first, about 1 MiB per call; one row without a version if none remains. import_names and
--            import_texts are the result of referenced_schemas(). normalizes and validates are the subject's settings.
-- Errors:    PC001 version_not_found {subject, version}.
-- Tables:    subject_settings, subject_versions, schema_texts, schema_references (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schemas_to_compare(_subject text, _version int, _below int)
RETURNS TABLE (
  compatibility text, revision bigint, version int, schema_type text, schema_text text, import_names text[],
  import_texts text[], normalizes boolean, validates boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _rules pg_catalog.record;
BEGIN
  SELECT r.* INTO _rules FROM subject_rules(_subject) r;
  IF _version <> -1 AND NOT EXISTS (SELECT FROM subject_versions v
                                     WHERE v.subject = _subject AND v.version = _version AND NOT v.is_deleted) THEN
    PERFORM raise_error('version_not_found', jsonb_build_object('subject', _subject, 'version', _version));
  END IF;
  RETURN QUERY
    SELECT _rules.compatibility, _rules.revision, c.version, c.schema_type, c.schema_text, i.names, i.texts,
           coalesce(_rules.normalizes, false), coalesce(_rules.validates, true)
      FROM (VALUES (1)) AS always
      LEFT JOIN (
        SELECT v.version, v.schema_id, t.schema_type, t.schema_text,
               sum(octet_length(t.schema_text)) OVER (ORDER BY v.version DESC) - octet_length(t.schema_text) AS bytes_before
          FROM subject_versions v
          JOIN schema_texts t USING (schema_id)
         WHERE v.subject = _subject AND NOT v.is_deleted AND _rules.compatibility <> 'NONE'
           AND (_version = -1 OR v.version = coalesce(_version, v.version))
           AND (_below IS NULL OR v.version < _below)
         ORDER BY v.version DESC
         LIMIT CASE WHEN _version IS NULL AND _rules.compatibility LIKE '%TRANSITIVE' THEN 1000
                    WHEN _below IS NULL THEN 1 ELSE 0 END
      ) c ON c.bytes_before < 1 << 20
      LEFT JOIN LATERAL (
        SELECT array_agg(s.name) AS names, array_agg(s.schema_text) AS texts
          FROM (SELECT array_agg(r.name) AS names, array_agg(r.subject) AS subjects, array_agg(r.version) AS versions
                  FROM schema_references r
                 WHERE r.schema_id = c.schema_id) r
         CROSS JOIN referenced_schemas(r.names, r.subjects, r.versions) s
      ) i ON true
     ORDER BY c.version DESC;
END
$$;

-- import_schema: imports a subject version from another registry, keeping its schema ID. It is idempotent.
--
-- Arguments: _version  NULL: the next; _guid  NULL: computed; _is_deleted  import it as soft-deleted;
--            the others are as in register_schema().
-- Errors:    PC001 mode_forbids {subject, mode} unless the mode is IMPORT; number_taken {subject, schema_id, version}
--            if the ID, GUID or version belongs to another schema; schema_in_use {subject, version};
--            as check_subject_size() and charge_subject().
-- Tables:    subject_settings, schema_texts, schema_references, subject_versions (written).
--
-- Compatibility is not checked, because existing records must remain readable. A soft-deleted version of that number
-- is replaced, as if it had been deleted permanently, but its ID cannot be given to a different schema.
CREATE OR REPLACE FUNCTION pgcursus_internal.import_schema(
  _subject text, _schema_id int, _version int, _schema_type text, _schema_text text, _fingerprint bytea,
  _names text[], _subjects text[], _versions int[], _description jsonb DEFAULT NULL, _contract jsonb DEFAULT '{}',
  _guid text DEFAULT NULL, _is_deleted boolean DEFAULT false, _resolved_fingerprint bytea DEFAULT NULL,
  OUT schema_id int, OUT version int, OUT guid text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _replaced_id int;
BEGIN
  PERFORM lock_subject(_subject, '{IMPORT}');
  SELECT coalesce(_version, max(v.version) FILTER (WHERE v.schema_id = _schema_id), max(v.version) + 1, 1) INTO version
    FROM subject_versions v
   WHERE v.subject = _subject;

  DELETE FROM subject_versions v WHERE v.subject = _subject AND v.version = import_schema.version AND v.is_deleted
  RETURNING v.schema_id INTO _replaced_id;
  IF EXISTS (SELECT FROM schema_texts t, schema_references r
              WHERE t.schema_id = _replaced_id AND t.fingerprint <> _fingerprint
                AND r.subject = _subject AND r.version = import_schema.version) THEN
    PERFORM raise_error('schema_in_use', jsonb_build_object('subject', _subject, 'version', version));
  END IF;
  DELETE FROM schema_texts t
   WHERE t.schema_id = _replaced_id AND NOT EXISTS (SELECT FROM subject_versions v WHERE v.schema_id = t.schema_id)
     AND (t.schema_id <> _schema_id
          OR t.fingerprint = _fingerprint AND (t.contract || _contract <> t.contract OR t.guid <> _guid));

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
                            _contract, _guid, _resolved_fingerprint);
  INSERT INTO subject_versions (subject, version, schema_id, is_deleted)
  VALUES (_subject, import_schema.version, _schema_id, _is_deleted)
      ON CONFLICT ON CONSTRAINT subject_versions_pkey DO NOTHING;
  IF FOUND THEN
    PERFORM check_subject_size(_subject);
  ELSIF _is_deleted THEN
    UPDATE subject_versions v SET is_deleted = true WHERE v.subject = _subject AND v.version = import_schema.version;
  END IF;
  UPDATE subject_settings s
     SET last_number = CASE s.subject WHEN '' THEN greatest(s.last_number, _schema_id) ELSE s.last_number END,
         revision = s.revision + 1
   WHERE s.subject IN ('', _subject);
  PERFORM charge_subject(_subject);
  SELECT t.guid INTO guid FROM schema_texts t WHERE t.schema_id = _schema_id;
  PERFORM audit('import_schema', 'subject', _subject, jsonb_strip_nulls(jsonb_build_object(
    'schema_id', schema_id, 'version', version, 'replaced_schema_id', _replaced_id)));
END
$$;

-- reserve_schema_id: ensures that new schemas get IDs above one that is about to be imported. It is idempotent.
--
-- Errors:    PC001 mode_forbids {subject, mode} unless the mode is IMPORT.
-- Tables:    subject_settings (written).
--
-- It commits before import_schema(). Records carry the ID even if the import then fails, and must never be decoded
-- with an unrelated schema.
CREATE OR REPLACE FUNCTION pgcursus_internal.reserve_schema_id(_subject text, _schema_id int)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _mode CONSTANT pg_catalog.text := (SELECT r.mode FROM subject_rules(_subject) r);
BEGIN
  IF _mode <> 'IMPORT' THEN
    PERFORM raise_error('mode_forbids', jsonb_build_object('subject', _subject, 'mode', _mode));
  END IF;
  UPDATE subject_settings s SET last_number = _schema_id WHERE s.subject = '' AND s.last_number < _schema_id;
  IF FOUND THEN
    PERFORM audit('reserve_schema_id', 'subject', _subject, jsonb_build_object('schema_id', _schema_id));
  END IF;
END
$$;

-- delete_subject_versions: soft-deletes or permanently deletes versions of a subject, and returns their numbers.
--
-- Arguments: _version       -1: the latest live one, or else the latest; NULL: all;
--            _is_permanent  also delete schemas that no subject uses any more, which makes their records undecodable;
--            _at_once       allow a permanent delete without a preceding soft delete.
-- Errors:    PC001 subject_not_found, version_not_found, deleted_already, not_deleted_yet and schema_in_use, each
--            {subject, version} (version unless NULL); mode_forbids {subject, mode}.
-- Tables:    subject_settings, subject_versions, schema_texts, schema_references (written).
--
-- A subject without live versions loses its settings.
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_subject_versions(
  _subject text, _version int, _is_permanent boolean, _at_once boolean)
RETURNS SETOF int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _fields   pg_catalog.jsonb;
  _chosen   int[];  -- the matching versions
  _live     int[];  -- those that are not soft-deleted
  _schemas  int[];
BEGIN
  PERFORM lock_subject(_subject, '{READWRITE,IMPORT}');
  IF _version = -1 THEN
    SELECT v.version INTO _version FROM subject_versions v WHERE v.subject = _subject ORDER BY v.is_deleted, v.version DESC LIMIT 1;
  END IF;
  _fields := jsonb_strip_nulls(jsonb_build_object('subject', _subject, 'version', _version));
  SELECT array_agg(v.version ORDER BY v.version), array_agg(v.version ORDER BY v.version) FILTER (WHERE NOT v.is_deleted),
         array_agg(v.schema_id)
    INTO _chosen, _live, _schemas
    FROM subject_versions v
   WHERE v.subject = _subject AND v.version = coalesce(_version, v.version);
  IF _chosen IS NULL AND EXISTS (SELECT FROM subject_versions v WHERE v.subject = _subject) THEN
    PERFORM raise_error('version_not_found', _fields);
  ELSIF _chosen IS NULL THEN
    PERFORM raise_error('subject_not_found', _fields);
  ELSIF _live IS NULL AND NOT _is_permanent THEN
    PERFORM raise_error('deleted_already', _fields);
  ELSIF _live IS NOT NULL AND _is_permanent AND NOT _at_once THEN
    PERFORM raise_error('not_deleted_yet', _fields);
  ELSIF EXISTS (SELECT
                  FROM schema_references r
                  JOIN subject_versions v USING (schema_id)
                 WHERE r.subject = _subject AND r.version = ANY (_chosen) AND (_is_permanent OR NOT v.is_deleted)
                   AND NOT (v.subject = _subject AND v.version = ANY (_chosen))) THEN
    PERFORM raise_error('schema_in_use', _fields);
  END IF;

  IF _is_permanent THEN
    DELETE FROM subject_versions v WHERE v.subject = _subject AND v.version = ANY (_chosen);
    DELETE FROM schema_texts t
     WHERE t.schema_id = ANY (_schemas) AND NOT EXISTS (SELECT FROM subject_versions v WHERE v.schema_id = t.schema_id);
  ELSE
    UPDATE subject_versions v SET is_deleted = true WHERE v.subject = _subject AND v.version = ANY (_live);
  END IF;
  UPDATE subject_settings s
     SET revision = s.revision + 1,
         compatibility = CASE WHEN u.is_used THEN s.compatibility END,
         mode = CASE WHEN u.is_used THEN s.mode END,
         normalizes = CASE WHEN u.is_used THEN s.normalizes END,
         validates = CASE WHEN u.is_used THEN s.validates END
    FROM (SELECT EXISTS (SELECT FROM subject_versions v WHERE v.subject = _subject AND NOT v.is_deleted) AS is_used) u
   WHERE s.subject = _subject;
  PERFORM charge_subject(_subject);
  PERFORM audit('delete_schema', 'subject', _subject, jsonb_build_object(
    'versions', CASE WHEN _is_permanent THEN _chosen ELSE _live END, 'permanent', _is_permanent));
  RETURN QUERY SELECT unnest(CASE WHEN _is_permanent THEN _chosen ELSE _live END);
END
$$;

-- set_subject_settings: changes the settings of a subject; '' means the global settings.
--
-- Arguments: _settings      an object with the columns of subject_settings to change; null removes an override, or
--                           restores the global default;
--            _is_forced     enter IMPORT mode even if there are live versions;
--            _is_recursive  also remove the modes of all subjects.
-- Returns:   the subject's previous overrides; previous is as `own` in read_subject_settings().
-- Errors:    PC001 mode_forbids {subject, mode}: a read-only mode permits only a change of the mode;
--            import_needs_force {subject}; check_violation for an invalid value; as charge_subject().
-- Tables:    subject_settings (written), subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.set_subject_settings(
  _subject text, _settings jsonb, _is_forced boolean DEFAULT false, _is_recursive boolean DEFAULT false,
  OUT compatibility text, OUT mode text, OUT previous text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _changed pgcursus_internal.subject_settings;
  _mode    pg_catalog.text;
  _other   pg_catalog.text;
BEGIN
  SELECT l.mode INTO _mode FROM lock_subject(_subject, CASE WHEN _settings - 'mode' <> '{}' THEN '{READWRITE,IMPORT}'::text[] END) l;
  IF _settings ->> 'mode' = 'IMPORT' AND _mode <> 'IMPORT' AND NOT _is_forced THEN
    SELECT v.subject INTO _other FROM subject_versions v WHERE _subject IN ('', v.subject) AND NOT v.is_deleted LIMIT 1;
    IF FOUND THEN
      PERFORM raise_error('import_needs_force', jsonb_build_object('subject', _other));
    END IF;
  END IF;
  SELECT r.own_compatibility, r.own_mode, r.own INTO compatibility, mode, previous FROM read_subject_settings(_subject) r;
  SELECT s.* INTO _changed FROM subject_settings s WHERE s.subject = _subject;
  _changed := jsonb_populate_record(_changed, _settings);
  UPDATE subject_settings s
     SET compatibility = CASE WHEN _subject = '' THEN coalesce(_changed.compatibility, 'BACKWARD') ELSE _changed.compatibility END,
         mode = CASE WHEN _subject = '' THEN coalesce(_changed.mode, 'READWRITE') ELSE _changed.mode END,
         normalizes = _changed.normalizes,
         validates = _changed.validates,
         revision = s.revision + 1
   WHERE s.subject = _subject;
  PERFORM charge_subject(_subject);
  PERFORM audit('alter_subject_settings', 'subject', nullif(_subject, ''), _settings);
  IF _is_recursive THEN
    PERFORM set_subject_settings(o.subject, '{"mode": null}')
       FROM unnest(ARRAY(SELECT s.subject FROM subject_settings s WHERE s.subject <> '' AND s.mode IS NOT NULL)) AS o (subject);
  END IF;
END
$$;

-- read_subject_settings: returns a subject's effective settings and its own overrides; '' means the global settings.
--
-- Returns:   effective and own are JSON objects with all settings, named as the columns of subject_settings.
-- Tables:    subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.read_subject_settings(
  _subject text, OUT compatibility text, OUT mode text, OUT own_compatibility text, OUT own_mode text,
  OUT effective text, OUT own text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT r.compatibility, r.mode, s.compatibility, s.mode, to_json(r)::text,
         json_build_object('compatibility', s.compatibility, 'mode', s.mode, 'normalizes', s.normalizes,
                           'validates', s.validates)::text
    FROM subject_rules(_subject) r
    LEFT JOIN subject_settings s ON s.subject = _subject
$$;

-- subject_rules: returns a subject's effective settings; '' means the global settings.
--
-- Returns:   the columns of subject_settings. A compatibility check remains valid while the revision is unchanged.
--            The global mode READONLY_OVERRIDE takes precedence over a subject's mode.
-- Tables:    subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.subject_rules(
  _subject text, OUT compatibility text, OUT mode text, OUT revision bigint, OUT normalizes boolean, OUT validates boolean)
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(s.compatibility, a.compatibility),
         CASE a.mode WHEN 'READONLY_OVERRIDE' THEN a.mode ELSE coalesce(s.mode, a.mode) END,
         a.revision + coalesce(s.revision, 0), coalesce(s.normalizes, a.normalizes), coalesce(s.validates, a.validates)
    FROM subject_settings a
    LEFT JOIN subject_settings s ON s.subject = _subject
   WHERE a.subject = ''
$$;

-- lock_subject (private): locks the registry for changes and checks that the subject's mode is one of _modes (NULL: any).
--
-- Returns:   as in subject_rules().
-- Errors:    PC001 mode_forbids {subject, mode}.
-- Tables:    subject_settings (locked, written).
--
-- All subjects share one lock, because changes are rare and schemas may reference other subjects.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_subject(
  _subject text, _modes text[], OUT compatibility text, OUT mode text, OUT revision bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  PERFORM FROM subject_settings s WHERE s.subject = '' FOR UPDATE;
  INSERT INTO subject_settings (subject) VALUES (_subject) ON CONFLICT DO NOTHING;
  SELECT r.compatibility, r.mode, r.revision INTO compatibility, mode, revision FROM subject_rules(_subject) r;
  IF mode <> ALL (_modes) THEN
    PERFORM raise_error('mode_forbids', jsonb_build_object('subject', _subject, 'mode', mode));
  END IF;
END
$$;

-- store_schema_text (private): stores a schema and its references under an ID, unless it exists.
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

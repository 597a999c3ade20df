-- Schema registry: finding and listing schemas, subjects and references.
--
-- Problem
--   Clients find a schema by its ID, its GUID, a subject version or its text. Equivalent texts can differ in spelling,
--   and a schema can be parsed only together with the schemas that it refers to. Records may still use a schema whose
--   versions were soft-deleted.
--
-- Design
--   A lookup by text uses the fingerprint, which the broker computes from the normalized schema. find_schema() passes
--   it to matching_version(), which also compares the metadata and the rule set. schema_of_id() and schema_id_of_guid()
--   serve deserializers. referenced_schemas() follows references transitively, and schemas_of_payloads() returns
--   everything that a broker needs to decode a page of records. Brokers authorize their own clients, and
--   sql_may_read_schema() authorizes a caller of decode_payload(), unless the schema is open to all.
--
-- Invariants
--   * A soft deletion never makes a record undecodable: schema_of_id(), referenced_schemas() and sql_may_read_schema()
--     include soft-deleted versions.
--   * find_schema() and register_schema() both decide with matching_version() whether a subject has a schema.
--   * sql_may_read_schema() requires a readable subject for the schema and for every schema that it refers to, directly
--     or indirectly.

-- find_schema: looks up a version of a subject by number or by fingerprint.
--
-- Arguments: _version  NULL or -1: the latest; _fingerprint  NULL: any, otherwise all are as in matching_version().
-- Returns:   one row; refers_to is as in references_of(), and registered_ms is in milliseconds since 1970.
-- Errors:    PC001 subject_not_found {subject}, version_not_found {subject, version}, schema_not_found {subject}.
-- Tables:    subject_versions, schema_texts, schema_references (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_schema(
  _subject text, _version int, _fingerprint bytea, _with_deleted boolean, _contract jsonb DEFAULT '{}')
RETURNS TABLE (
  schema_id int, version int, schema_type text, schema_text text, refers_to text, guid text, contract text, subject text,
  is_deleted boolean, registered_ms bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF _fingerprint IS NOT NULL THEN
    _version := coalesce(matching_version(_subject, _version, _fingerprint, _contract, _with_deleted), 0);
  END IF;
  RETURN QUERY
    SELECT v.schema_id, v.version, t.schema_type, t.schema_text, references_of(v.schema_id)::text, t.guid, t.contract::text,
           _subject, v.is_deleted, (extract(epoch FROM v.registered_at) * 1000)::bigint
      FROM subject_versions v
      JOIN schema_texts t USING (schema_id)
     WHERE v.subject = _subject AND v.version = coalesce(nullif(_version, -1), v.version)
       AND (_with_deleted OR NOT v.is_deleted)
     ORDER BY v.version DESC
     LIMIT 1;
  IF FOUND THEN
    RETURN;
  END IF;
  PERFORM FROM subject_versions v WHERE v.subject = _subject AND (_with_deleted OR NOT v.is_deleted);
  IF NOT FOUND THEN
    PERFORM raise_error('subject_not_found', jsonb_build_object('subject', _subject));
  ELSIF _fingerprint IS NULL THEN
    PERFORM raise_error('version_not_found', jsonb_build_object('subject', _subject, 'version', _version));
  END IF;
  PERFORM raise_error('schema_not_found', jsonb_build_object('subject', _subject));
END
$$;

-- schema_of_id: returns a schema by ID, with the subject versions that use it.
--
-- Arguments: _with_deleted  also list soft-deleted versions; the text is returned in either case.
-- Returns:   last_schema_id is the highest ID ever assigned. The first live_count versions are not soft-deleted.
--            registered_ms is the time of the first registration, in milliseconds since 1970.
-- Errors:    PC001 schema_not_found {schema_id}.
-- Tables:    schema_texts, schema_references, subject_versions, subject_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schema_of_id(_schema_id int, _with_deleted boolean)
RETURNS TABLE (
  schema_type text, schema_text text, refers_to text, subjects text[], versions int[], last_schema_id int, schema_id int,
  guid text, contract text, live_count int, registered_ms bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
    SELECT t.schema_type, t.schema_text, references_of(t.schema_id)::text, v.subjects, v.versions, s.last_number,
           t.schema_id, t.guid, t.contract::text, v.live_count, (extract(epoch FROM t.registered_at) * 1000)::bigint
      FROM schema_texts t
     CROSS JOIN subject_settings s
     CROSS JOIN LATERAL (
       SELECT coalesce(array_agg(u.subject::text ORDER BY u.is_deleted, u.subject, u.version), '{}') AS subjects,
              coalesce(array_agg(u.version ORDER BY u.is_deleted, u.subject, u.version), '{}') AS versions,
              count(*) FILTER (WHERE NOT u.is_deleted)::int AS live_count
         FROM subject_versions u
        WHERE u.schema_id = t.schema_id AND (_with_deleted OR NOT u.is_deleted)) v
     WHERE t.schema_id = _schema_id AND s.subject = '';
  IF NOT FOUND THEN
    PERFORM raise_error('schema_not_found', jsonb_build_object('schema_id', _schema_id));
  END IF;
END
$$;

-- schema_id_of_guid: returns the schema ID for a GUID, the lowest if imported schemas share it, or NULL.
--
-- Tables:    schema_texts (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schema_id_of_guid(_guid text)
RETURNS int
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT min(t.schema_id) FROM schema_texts t WHERE t.guid = _guid
$$;

-- schemas_of_payloads: returns the schemas that records name, with everything that is needed to parse them.
--
-- Arguments: _ids, _guids  parallel arrays; an ID of 0 selects the GUID.
-- Returns:   a row per element, in order, until about 8 MiB of text are reached. Its columns are NULL if there is no
--            such schema. subjects and versions are as in schema_of_id(), import_names and import_texts as in
--            referenced_schemas(), and import_subjects has the subjects of all direct and indirect references.
-- Tables:    schema_texts, schema_references, subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schemas_of_payloads(_ids int[], _guids text[])
RETURNS TABLE (
  schema_id int, schema_type text, schema_text text, subjects text[], versions int[], import_names text[],
  import_texts text[], import_subjects text[])
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _bytes        bigint := 0::bigint;
  _import_bytes bigint;
BEGIN
  FOR _i IN 1..cardinality(_ids) LOOP
    SELECT s.schema_id, s.schema_type, s.schema_text, s.subjects, s.versions
      INTO schema_id, schema_type, schema_text, subjects, versions
      FROM schema_texts t
     CROSS JOIN schema_of_id(t.schema_id, true) s
     WHERE t.schema_id = (SELECT CASE _ids[_i] WHEN 0 THEN schema_id_of_guid(_guids[_i]) ELSE _ids[_i] END);

    SELECT array_agg(s.name), array_agg(s.schema_text), sum(octet_length(s.schema_text))
      INTO import_names, import_texts, _import_bytes
      FROM (SELECT array_agg(r.name) AS names, array_agg(r.subject) AS subjects, array_agg(r.version) AS versions
              FROM schema_references r
             WHERE r.schema_id = schemas_of_payloads.schema_id) r
     CROSS JOIN referenced_schemas(r.names, r.subjects, r.versions) s;

    WITH RECURSIVE needed AS (
      SELECT r.subject, r.version FROM schema_references r WHERE r.schema_id = schemas_of_payloads.schema_id
      UNION
      SELECT r.subject, r.version
        FROM needed n
        JOIN subject_versions v ON v.subject = n.subject AND v.version = n.version
        JOIN schema_references r ON r.schema_id = v.schema_id
    )
    SELECT array_agg(DISTINCT n.subject::text) INTO import_subjects FROM needed n;

    RETURN NEXT;
    _bytes := _bytes + coalesce(octet_length(schema_text), 0) + coalesce(_import_bytes, 0);
    EXIT WHEN _i >= 2 AND _bytes >= 8 << 20;
  END LOOP;
END
$$;

-- referenced_schemas: resolves schema references transitively and returns the texts, dependencies first.
--
-- Errors:    PC001 reference_not_found {name, subject, version}.
-- Tables:    schema_texts, schema_references, subject_versions (read).
--
-- Soft-deleted versions are included, because records may have been written with them.
CREATE OR REPLACE FUNCTION pgcursus_internal.referenced_schemas(_names text[], _subjects text[], _versions int[])
RETURNS TABLE (name text, schema_text text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _missing pg_catalog.jsonb;
BEGIN
  SELECT to_jsonb(r) INTO _missing
    FROM unnest(_names, _subjects, _versions) AS r (name, subject, version)
   WHERE NOT EXISTS (SELECT FROM subject_versions v WHERE v.subject = r.subject AND v.version = r.version)
   LIMIT 1;
  IF _missing IS NOT NULL THEN
    PERFORM raise_error('reference_not_found', _missing);
  END IF;
  RETURN QUERY
    WITH RECURSIVE needed AS (
      SELECT r.name, v.schema_id
        FROM unnest(_names, _subjects, _versions) AS r (name, subject, version)
        JOIN subject_versions v ON v.subject = r.subject AND v.version = r.version
      UNION
      SELECT r.name, v.schema_id
        FROM needed n
        JOIN schema_references r ON r.schema_id = n.schema_id
        JOIN subject_versions v ON v.subject = r.subject AND v.version = r.version
    ), chosen AS (  -- if several schemas share a name, the newest is used
      SELECT n.name, max(n.schema_id) AS schema_id FROM needed n GROUP BY n.name
    )
    SELECT c.name, t.schema_text
      FROM chosen c
      JOIN schema_texts t USING (schema_id)
     ORDER BY t.schema_id;  -- a schema references only older ones
END
$$;

-- list_subjects: lists the subjects with a prefix, in bytewise order. A subject is deleted if all its versions are.
--
-- Tables:    subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_subjects(_prefix text, _with_deleted boolean, _only_deleted boolean)
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT v.subject
    FROM subject_versions v
   WHERE starts_with(v.subject, _prefix)
   GROUP BY v.subject
  HAVING CASE WHEN _only_deleted THEN bool_and(v.is_deleted) ELSE _with_deleted OR NOT bool_and(v.is_deleted) END
   ORDER BY v.subject
$$;

-- list_subject_versions: lists the version numbers of a subject in ascending order.
--
-- Errors:    PC001 subject_not_found {subject} if none matches.
-- Tables:    subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_subject_versions(_subject text, _with_deleted boolean, _only_deleted boolean)
RETURNS SETOF int
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
    SELECT v.version
      FROM subject_versions v
     WHERE v.subject = _subject AND CASE WHEN _only_deleted THEN v.is_deleted ELSE _with_deleted OR NOT v.is_deleted END
     ORDER BY v.version;
  IF NOT FOUND THEN
    PERFORM raise_error('subject_not_found', jsonb_build_object('subject', _subject));
  END IF;
END
$$;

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

-- list_schema_referrers: lists the IDs of the schemas that reference a subject version (-1: the latest).
--
-- Errors:    as find_schema().
-- Tables:    schema_references, subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_schema_referrers(_subject text, _version int, _with_deleted boolean)
RETURNS SETOF int
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT r.schema_id
    FROM find_schema(_subject, _version, NULL, _with_deleted) f
    JOIN schema_references r ON r.subject = _subject AND r.version = f.version
    JOIN subject_versions v ON v.schema_id = r.schema_id AND (_with_deleted OR NOT v.is_deleted)
   GROUP BY r.schema_id
   ORDER BY r.schema_id
$$;

-- sql_may_read_schema: tests whether a schema exists and a caller may read it and all that it references.
--
-- Tables:    subject_versions, schema_references (read), and as find_denial().
--
-- A schema is readable through any subject that has it. Soft-deleted versions count, because records still use them.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_may_read_schema(_caller pgcursus_internal.sql_caller, _schema_id int)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _has_references boolean;
BEGIN
  SELECT EXISTS (SELECT FROM schema_references r WHERE r.schema_id = _schema_id) INTO _has_references
    FROM subject_versions v
   WHERE v.schema_id = _schema_id AND find_denial(_caller, 'describe_subject', 'subject', v.subject) IS NULL
   LIMIT 1;
  IF _has_references IS NOT TRUE THEN
    RETURN FOUND;
  END IF;
  RETURN NOT EXISTS (
    WITH RECURSIVE used (schema_id) AS (
      SELECT _schema_id
       UNION
      SELECT v.schema_id FROM used u JOIN schema_references r USING (schema_id) JOIN subject_versions v USING (subject, version))
    SELECT FROM used u
     WHERE u.schema_id <> _schema_id
       AND (SELECT true FROM subject_versions v
             WHERE v.schema_id = u.schema_id AND find_denial(_caller, 'describe_subject', 'subject', v.subject) IS NULL
             LIMIT 1) IS NULL);
END
$$;

-- matching_version: returns the version of a subject that has a schema, or NULL.
--
-- Arguments: _version  NULL: any; -1: only the latest, and absent metadata match only empty metadata;
--            the others are as in register_schema().
-- Tables:    subject_versions, schema_texts (read).
--
-- Live versions are preferred, then those with exactly this contract, then the newest. The metadata property
-- confluent:version matches the version's number or the same property.
CREATE OR REPLACE FUNCTION pgcursus_internal.matching_version(
  _subject text, _version int, _fingerprint bytea, _contract jsonb, _with_deleted boolean)
RETURNS int
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT v.version
    FROM subject_versions v
    JOIN schema_texts t USING (schema_id)
   WHERE v.subject = _subject AND (_with_deleted OR NOT v.is_deleted)
     AND (_version IS NULL OR v.version = _version
          OR _version = -1 AND v.version = (SELECT max(l.version) FROM subject_versions l
                                             WHERE l.subject = _subject AND NOT l.is_deleted))
     AND (t.fingerprint = _fingerprint OR t.resolved_fingerprint = _fingerprint)
     AND t.contract || (_contract - 'metadata') = t.contract
     AND (_contract -> 'metadata' IS NULL AND _version IS DISTINCT FROM -1
          OR bare_metadata(_contract -> 'metadata') = bare_metadata(t.contract -> 'metadata'))
     AND coalesce(_contract #>> '{metadata,properties,confluent:version}', v.version::text)
         IN (v.version::text, t.contract #>> '{metadata,properties,confluent:version}')
   ORDER BY v.is_deleted, t.contract = _contract DESC, v.version DESC
   LIMIT 1
$$;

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

-- references_of (private): returns a schema's references as a JSON array of {name, subject, version}; NULL if it has none.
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

-- Finding all encodings of a key that has a schema.
--
-- Problem
--   A key in the schema registry's wire format begins with the ID of its schema. Each version of the schema therefore gives a
--   customer another key, although users see the same decoded value. An erasure of one of them would leave the others.
--
-- Design
--   encodings_of_key() decodes the distinct keys of the topic that have a schema of the same subject, wherever a record or a copy
--   can be. It returns those with the same value. A key that is given as text or JSON is compared with the keys of the subject
--   TOPIC-key.
--
-- Invariants
--   * Two keys are the same only if one version has added to the other what is null, empty or a default; see is_same_key().
--   * Without such a subject, no record is read.

-- encodings_of_key: returns a key, and the other keys of a topic that have the same decoded value.
--
-- Arguments: _topic; _key  NULL gives an array with one NULL.
-- Tables:    subject_versions, schema_texts (read), and as stored_keys().
CREATE OR REPLACE FUNCTION pgcursus_internal.encodings_of_key(_topic pgcursus_internal.topic_definitions, _key bytea)
RETURNS bytea[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _own_subjects CONSTANT text[] := ARRAY(SELECT v.subject FROM subject_versions v WHERE v.schema_id = schema_id_of(_key));
  _schema_ids   CONSTANT int[] := ARRAY(SELECT DISTINCT v.schema_id FROM subject_versions v
                                         WHERE v.subject = ANY (_own_subjects || (_topic.name || '-key')) AND _key IS NOT NULL);
  _prefixes     CONSTANT bytea[] := ARRAY(SELECT decode('00', 'hex') || int4send(i) FROM unnest(_schema_ids) i);
  _values       jsonb[];
  _defaults     jsonb[];
BEGIN
  IF _prefixes = '{}' THEN
    RETURN ARRAY[_key];
  END IF;
  _defaults := ARRAY(SELECT jsonb_build_object(f ->> 'name', f -> 'default')
                       FROM schema_texts t, jsonb_path_query(json_of(convert_to(t.schema_text, 'UTF8')), '$.fields[*] ? (exists(@.name))') f
                      WHERE t.schema_id = ANY (_schema_ids) AND t.schema_type = 'AVRO');
  _values := CASE WHEN _own_subjects <> '{}' THEN ARRAY[decoded_key(_key)] ELSE ARRAY[json_of(_key), to_jsonb(text_of(_key))] END;
  RETURN _key || ARRAY(
    SELECT k.key
      FROM (SELECT DISTINCT s.key
              FROM (SELECT _topic.log_id UNION ALL SELECT l.log_id FROM dead_letter_topics_of(_topic.name) l) AS t (log_id),
                   stored_keys(t.log_id) s
             WHERE substr(s.key, 1, 5) = ANY (_prefixes) AND s.key <> _key
            OFFSET 0) k
     CROSS JOIN LATERAL (SELECT decoded_key(k.key) AS value OFFSET 0) d
     WHERE EXISTS (SELECT FROM unnest(_values) AS v (value) WHERE is_same_key(v.value, d.value, _defaults)));
END
$$;

-- stored_keys (private): the keys of a log's records and of their copies, with duplicates.
--
-- Tables:    record_batches, outbox_records, delayed_records, job_copies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stored_keys(_log_id bigint)
RETURNS TABLE (key bytea)
LANGUAGE sql STABLE
AS $$
  SELECT unnest(b.keys) FROM record_batches b WHERE b.log_id = _log_id AND b.packed IS NULL
   UNION ALL
  SELECT r.key
    FROM (SELECT b.partition, b.base_offset FROM record_batches b WHERE b.log_id = _log_id AND b.packed IS NOT NULL OFFSET 0) p
    JOIN record_rows r ON (r.log_id, r.partition, r.base_offset) = (_log_id, p.partition, p.base_offset)
   UNION ALL
  SELECT o.key FROM outbox_records o WHERE o.log_id = _log_id
   UNION ALL
  SELECT d.key FROM delayed_records d WHERE d.log_id = _log_id AND d.partition >= 0
   UNION ALL
  SELECT c.key FROM job_copies c WHERE c.log_id = _log_id
$$;

-- decoded_key (private): the value of a key in the wire format; NULL if it cannot be decoded.
--
-- Tables:    schema_texts (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.decoded_key(_key bytea)
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT decode_data(t.schema_id, t.schema_type, t.description, substr(_key, 6), _raises_errors => false)
            FROM schema_texts t
           WHERE t.schema_id = schema_id_of(_key) AND (t.description IS NOT NULL OR t.schema_type = 'JSON'));
END
$$;

-- is_same_key (private): tests whether two decoded keys have the same value.
--
-- Arguments: _defaults  an object with one member for each default of Avro. Protobuf's defaults are the empty values.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_same_key(_one jsonb, _other jsonb, _defaults jsonb[])
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _name text;
BEGIN
  IF (jsonb_typeof(_one) = 'object' AND jsonb_typeof(_other) = 'object') IS NOT TRUE THEN
    RETURN _one = _other;
  END IF;
  FOR _name IN SELECT jsonb_object_keys(_one || _other) LOOP
    CONTINUE WHEN _one -> _name = _other -> _name;
    IF _one ? _name AND _other ? _name THEN
      RETURN false;
    END IF;
    CONTINUE WHEN coalesce(_one -> _name, _other -> _name) IN ('null', '""', '0', 'false', '[]', '{}');
    IF jsonb_build_object(_name, coalesce(_one -> _name, _other -> _name)) <> ALL (_defaults) THEN
      RETURN false;
    END IF;
  END LOOP;
  RETURN true;
END
$$;

-- schemas: the schema registry's subject versions and their schemas.
--
-- Deleted versions and subjects that the role may not read are omitted.
--
-- Columns:
--   subject        subject name, usually TOPIC-key or TOPIC-value
--   version        version within the subject
--   is_latest      whether it is the subject's latest version
--   schema_id      the ID in a record's wire-format prefix; see schema_id_of()
--   schema_type    AVRO, JSON or PROTOBUF
--   schema_text    the schema as it was registered
--   refers_to      schema references, an array of {name, subject, version}; NULL if there are none
--   registered_at  time of registration
--   guid           the schema's GUID, used by records that identify their schema in a header
CREATE OR REPLACE VIEW pgcursus.schemas WITH (security_barrier) AS
SELECT v.subject::text AS subject,
       v.version,
       NOT EXISTS (SELECT
                     FROM pgcursus_internal.subject_versions n
                    WHERE n.subject = v.subject AND n.version > v.version AND NOT n.is_deleted) AS is_latest,
       v.schema_id,
       t.schema_type,
       CASE WHEN v.schema_id = t.schema_id THEN t.schema_text END AS schema_text,  -- prevents a leak; see records.sql
       r.refers_to,
       v.registered_at,
       t.guid
  FROM pgcursus_internal.subject_versions v
  JOIN pgcursus_internal.schema_texts t USING (schema_id)
 CROSS JOIN LATERAL (
   SELECT json_agg(json_build_object('name', r.name, 'subject', r.subject, 'version', r.version) ORDER BY r.ordinal) AS refers_to
     FROM pgcursus_internal.schema_references r
    WHERE r.schema_id = v.schema_id) r
 WHERE NOT v.is_deleted
   AND pgcursus_internal.is_authorized(current_user, 'describe_subject', 'subject', v.subject);

-- schemas: every version of every subject that is not deleted, with its schema.
--
-- Subjects that entries keep from the role are not there.
--
-- Columns:
--   subject        under which schemas succeed each other; mostly a topic's name with -key or -value behind it
--   version        its number there
--   is_latest      whether there is no newer one
--   schema_id      what records have at their beginning, see schema_id_of()
--   schema_type    AVRO, JSON or PROTOBUF
--   schema_text    as it was registered
--   refers_to      an array of {name, subject, version}; NULL: to nothing
--   registered_at  when
--   guid           what records have in a header that name their schema there
CREATE OR REPLACE VIEW pgcursus.schemas WITH (security_barrier) AS
SELECT v.subject::text AS subject,
       v.version,
       NOT EXISTS (SELECT
                     FROM pgcursus.subject_versions n
                    WHERE n.subject = v.subject AND n.version > v.version AND NOT n.is_deleted) AS is_latest,
       v.schema_id,
       t.schema_type,
       CASE WHEN v.schema_id = t.schema_id THEN t.schema_text END AS schema_text,  -- records.sql says why
       r.refers_to,
       v.registered_at,
       t.guid
  FROM pgcursus.subject_versions v
  JOIN pgcursus.schema_texts t USING (schema_id)
 CROSS JOIN LATERAL (
   SELECT json_agg(json_build_object('name', r.name, 'subject', r.subject, 'version', r.version) ORDER BY r.place) AS refers_to
     FROM pgcursus.schema_references r
    WHERE r.schema_id = v.schema_id) r
 WHERE NOT v.is_deleted
   AND pgcursus.sql_may_read('_schema_' || v.subject, 'open', '{}');

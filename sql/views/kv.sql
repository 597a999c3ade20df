-- kv: what the keys of key-value buckets have now.
--
-- For looking at whole buckets; kv_get() finds one key by the index. Buckets that the role may not read are not there; being a
-- security barrier, the view calls no function of a condition on their entries.
--
-- Columns:
--   bucket      its name
--   key         the key
--   value       what it has, as bytes
--   revision    of the change that gave it that
--   created_at  when that was
--   value_text  the value as text; NULL: it is none, or not UTF-8
--   value_json  the value as JSON; NULL: it is none
CREATE OR REPLACE VIEW pgcursus.kv WITH (security_barrier) AS
SELECT b.name AS bucket,
       convert_from(c.key, 'UTF8') AS key,
       c.value,
       e.revision,
       e.created_at,
       pgcursus.text_of(c.value) AS value_text,
       pgcursus.json_of(c.value) AS value_json
  FROM pgcursus.kv_buckets b
  JOIN pgcursus.kv_entries e USING (bucket_id)
 CROSS JOIN LATERAL (  -- records.sql says why
   SELECT CASE WHEN b.bucket_id = e.bucket_id THEN coalesce(e.whole_key, e.key) END AS key,
          CASE WHEN b.bucket_id = e.bucket_id THEN e.value END AS value) c
 WHERE pgcursus.sql_may_read('_kv_' || b.name, 'open', NULL)
   AND e.operation = 0
   AND (b.ttl IS NULL OR e.created_at > statement_timestamp() - b.ttl)
   AND NOT EXISTS (SELECT
                     FROM pgcursus.kv_entries n
                    WHERE n.bucket_id = e.bucket_id AND n.key = e.key AND n.revision > e.revision);

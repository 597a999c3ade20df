-- kv: the current value of every key in the key-value buckets.
--
-- Use it to scan buckets; kv_get() looks up one key by index. Buckets that the role may not read are omitted, and the
-- view is a security barrier.
--
-- Columns:
--   bucket      bucket name
--   key         the key
--   value       the value, as bytes
--   revision    revision of the last put
--   created_at  time of the last put
--   value_text  the value as text; NULL if it is not UTF-8 text
--   value_json  the value as jsonb; NULL if it is not valid JSON
CREATE OR REPLACE VIEW pgcursus.kv WITH (security_barrier) AS
SELECT b.name AS bucket,
       convert_from(c.key, 'UTF8') AS key,
       c.value,
       e.revision,
       e.created_at,
       pgcursus.text_of(c.value) AS value_text,
       pgcursus.json_of(c.value) AS value_json
  FROM pgcursus_internal.kv_buckets b
  -- Unlike an equality, a range selects the index, even if the statistics are dominated by one large bucket.
  JOIN pgcursus_internal.kv_entries e ON e.bucket_id BETWEEN b.bucket_id AND b.bucket_id
 CROSS JOIN LATERAL (  -- prevents a leak; see records.sql
   SELECT CASE WHEN b.bucket_id = e.bucket_id THEN coalesce(e.whole_key, e.key) END AS key,
          CASE WHEN b.bucket_id = e.bucket_id THEN e.value END AS value) c
 WHERE pgcursus_internal.is_authorized(current_user, 'read_bucket', 'bucket', b.name)
   AND e.operation = 0  -- kv_operation('put'), which every query would have to evaluate
   AND (b.ttl IS NULL OR e.created_at > statement_timestamp() - b.ttl)
   AND NOT EXISTS (SELECT
                     FROM pgcursus_internal.kv_entries n
                    WHERE n.bucket_id = e.bucket_id AND n.key = e.key AND n.revision > e.revision
                   OFFSET 0);  -- one lookup for each entry

-- objects: the objects in all object stores.
--
-- Stores that the role may not read are omitted. object_get() and object_parts() return the content.
--
-- Columns:
--   store         store name
--   name          object name
--   bytes         size in bytes
--   content_type  media type; NULL if none was given
--   created_at    time when the object was stored
CREATE OR REPLACE VIEW pgcursus.objects WITH (security_barrier) AS
SELECT s.name AS store,
       v.name,
       v.byte_count AS bytes,
       v.content_type,
       v.touched_at AS created_at
  FROM pgcursus_internal.object_stores s
  -- Unlike a plain equality, these select the index, even if the statistics are dominated by one large store.
  JOIN pgcursus_internal.object_versions v ON v.store_id = ANY (ARRAY[s.store_id]) AND v.store_id BETWEEN s.store_id AND s.store_id
 WHERE pgcursus_internal.is_authorized(current_user, 'read_store', 'store', s.name) AND v.state = 'current';

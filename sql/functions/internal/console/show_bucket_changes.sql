-- show_bucket_changes: returns about 1 MiB of a bucket's changes after a revision, for a polling watcher.
--
-- Arguments: _key    NULL: all keys;
--            _after  NULL: the bucket's last revision, so there are no changes yet.
-- Returns:   version  changes when the bucket is deleted and created again;
--            changes  a JSON array in revision order;
--            next     the _after of the next call.
-- Errors:    bucket_not_found.
-- Tables:    as changes_of_bucket().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_bucket_changes(
  _bucket text, _key text, _after bigint, OUT version bigint, OUT changes json, OUT next bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT max(b.bucket_id),
         coalesce(json_agg(json_build_object(
           'revision', c.revision, 'operation', (ARRAY['put', 'delete', 'purge'])[c.operation + 1],
           'key', convert_from(c.key, 'UTF8'),
           'base64', CASE c.operation WHEN kv_operation('put') THEN replace(encode(c.value, 'base64'), E'\n', '') END)
           ORDER BY c.revision) FILTER (WHERE c.operation IS NOT NULL), '[]'),
         max(c.revision)
    FROM watch_start(_bucket) b,
         changes_of_bucket(b.bucket_id, coalesce(_after, b.revision), convert_to(_key, 'UTF8'), 1048576) c
$$;

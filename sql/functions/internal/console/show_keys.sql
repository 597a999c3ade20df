-- show_keys: returns a bucket's settings and a page of its live keys, for the console.
--
-- Arguments: _prefix, _after  NULL: no restriction.
-- Returns:   keys  a JSON array, in the order of short_key(), with the first 200 bytes of each value;
--            next  the _after of the next page; NULL on the last one.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_keys(
  _bucket text, _prefix text, _after text, _limit int,
  OUT max_history int, OUT max_value_bytes int, OUT ttl_ms bigint, OUT created_at timestamptz, OUT keys json,
  OUT next text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found   CONSTANT pgcursus_internal.kv_buckets := bucket_named(_bucket);
  _wanted  CONSTANT pg_catalog.bytea := convert_to(coalesce(_prefix, ''), 'UTF8');
  _indexed CONSTANT pg_catalog.bytea := substr(_wanted, 1, 900);  -- within the part that short_key() keeps
  _start   CONSTANT pg_catalog.bytea := greatest(_indexed, short_key(convert_to(_after, 'UTF8')) || decode('00', 'hex'));
BEGIN
  max_history := _found.max_history;
  max_value_bytes := _found.max_value_bytes;
  ttl_ms := (extract(epoch FROM _found.ttl) * 1000)::bigint;
  created_at := _found.created_at;
  SELECT coalesce(json_agg(json_build_object(
           'key', k.name, 'revision', k.revision, 'created_at', k.created_at, 'bytes', octet_length(k.value),
           'value', prefix_to_json(k.value, 200)) ORDER BY k.n) FILTER (WHERE k.n <= _limit), '[]'),
         CASE WHEN count(*) > _limit THEN max(k.name) FILTER (WHERE k.n = _limit) END
    INTO keys, next
    FROM (SELECT convert_from(coalesce(e.whole_key, e.key), 'UTF8') AS name, e.revision, e.created_at, e.value,
                 row_number() OVER (ORDER BY e.key) AS n
            FROM kv_entries e
           WHERE e.bucket_id = _found.bucket_id
             AND e.key >= _start AND e.key < _indexed || decode('ff', 'hex')  -- UTF-8 has no such byte
             AND substr(coalesce(e.whole_key, e.key), 1, octet_length(_wanted)) = _wanted
             AND e.operation = kv_operation('put')
             AND (_found.ttl IS NULL OR e.created_at > statement_timestamp() - _found.ttl)
             AND NOT EXISTS (SELECT FROM kv_entries l
                              WHERE l.bucket_id = e.bucket_id AND l.key = e.key AND l.revision > e.revision)
           ORDER BY e.key
           LIMIT _limit + 1) k;
END
$$;

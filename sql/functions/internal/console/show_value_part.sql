-- show_value_part: returns up to 1 MiB of a key's value, from any byte position; no row if the key has no value.
--
-- Returns:   version  the revision; bytes  the size of the whole value.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_value_part(_bucket text, _key text, _position int)
RETURNS TABLE (version bigint, bytes int, base64 text)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT e.revision, octet_length(e.value), replace(encode(substr(e.value, _position + 1, 1048576), 'base64'), E'\n', '')
    FROM bucket_named(_bucket) b, kv_entry(b.bucket_id, b.ttl, short_key(convert_to(_key, 'UTF8'))) e
$$;

-- Management API: browsing key-value buckets and object stores, and transferring large values.
--
-- Problem
--   A bucket or an object store can have more entries than fit into one response, and a single value or object can be
--   larger than a request. The data can also change between two requests of the same client.
--
-- Design
--   show_keys() and show_objects() page by name, and return the name after which the next page starts. Lists show only
--   a prefix of each value (prefix_to_json()). show_value_part() and show_object_part() return the data from a byte
--   position, and save_object_part() adds one part to an upload. show_bucket_changes() serves a watcher that polls. The
--   functions build on kv/reads.sql and object/objects.sql, and the broker authorizes the client.
--
-- Invariants
--   * Each result of show_value_part(), show_object_part() and show_bucket_changes() has a version, by which the client
--     notices that the value, object or bucket was replaced between two requests.
--   * save_object_part() checks that the upload belongs to the named store and object, because the broker has
--     authorized only the store.
--   * save_object_part() locks the upload's row, and stores a part only at the current end. It ignores a repetition of
--     the latest part.

-- show_buckets: lists the buckets for the console, in bytewise order.
--
-- Returns:   revision, changed_at  of the last change; 0 and NULL if there is none.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_buckets()
RETURNS TABLE (
  bucket text, max_history int, max_value_bytes int, ttl_ms bigint, created_at timestamptz, revision bigint,
  changed_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT b.name, b.max_history, b.max_value_bytes, (extract(epoch FROM b.ttl) * 1000)::bigint, b.created_at,
         coalesce(t.revision, 0), t.created_at
    FROM kv_buckets b
    LEFT JOIN LATERAL kv_tail(b.bucket_id) t ON true
   ORDER BY b.name
$$;

-- show_keys: returns a bucket's settings and a page of its live keys, for the console.
--
-- Arguments: _prefix, _after  NULL: no restriction; _is_deleted  list the keys whose last entry is a delete instead.
-- Returns:   keys  a JSON array, in the order of short_key(), with the first 200 bytes of each value;
--            next  the _after of the next page; NULL on the last one.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_keys(
  _bucket text, _prefix text, _after text, _limit int, _is_deleted boolean DEFAULT false,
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
             AND e.operation = CASE WHEN _is_deleted THEN kv_operation('delete') ELSE kv_operation('put') END
             AND (_found.ttl IS NULL OR e.created_at > statement_timestamp() - _found.ttl)
             AND NOT EXISTS (SELECT FROM kv_entries l
                              WHERE l.bucket_id = e.bucket_id AND l.key = e.key AND l.revision > e.revision)
           ORDER BY e.key
           LIMIT _limit + 1) k;
END
$$;

-- show_key_history: returns the newest retained entries of a key, newest first, for the console.
--
-- Returns:   value    the first 128 KiB; NULL for a delete. The entries end after about 4 MiB of these, or at 100;
--            older    the number of retained entries before this one;
--            max_history, version  of the bucket, as in show_bucket_changes().
-- Errors:    bucket_not_found.
-- Tables:    as entries_of_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_key_history(_bucket text, _key text)
RETURNS TABLE (
  revision bigint, created_at timestamptz, operation text, bytes int, value json, older bigint, max_history int, version bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT e.revision, e.created_at, CASE e.operation WHEN kv_operation('put') THEN 'put' ELSE 'delete' END,
         CASE e.operation WHEN kv_operation('put') THEN octet_length(e.value) END,
         CASE e.operation WHEN kv_operation('put') THEN prefix_to_json(e.value, 131072) END, e.older, b.max_history, b.bucket_id
    FROM bucket_named(_bucket) b,
         (SELECT k.*, row_number() OVER (ORDER BY k.revision) - 1 AS older,
                 sum(least(coalesce(octet_length(k.value), 0), 131072)) OVER (ORDER BY k.revision DESC) AS shown_bytes
            FROM entries_of_key(_bucket, convert_to(_key, 'UTF8'), 9223372036854775807) k
           ORDER BY k.revision DESC
           LIMIT 100) e
   WHERE e.shown_bytes <= 4194304
   ORDER BY e.revision DESC
$$;

-- change_key_at_revision: puts, deletes or purges a key for a broker's client, unless it has changed since the client read it.
--
-- Arguments: _operation  as in change_bucket(); _expected  as in change_key();
--            _version  the bucket's version that the client has read, because a later bucket repeats the revisions; NULL: any.
-- Returns:   revision  of the change.
-- Errors:    PC001 bucket_not_found {bucket}, value_too_long {bucket, reason}, key_revision_conflict {revision, expected}.
-- Tables:    as locked_key_revision() and change_bucket().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_key_at_revision(
  _bucket text, _key text, _value bytea, _operation int, _expected bigint, _version bigint, OUT revision bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _bytes   CONSTANT pg_catalog.bytea := convert_to(_key, 'UTF8');
  _found   CONSTANT pgcursus_internal.kv_buckets := bucket_named(_bucket);
  _current CONSTANT bigint := locked_key_revision(_found, _bytes);
  _change  pgcursus_internal.kv_change;
BEGIN
  IF _found.bucket_id <> _version THEN
    PERFORM raise_error('key_revision_conflict', jsonb_build_object(
      'revision', format('%s in a new bucket of that name', _current), 'expected', 'the one that was read'));
  ELSIF _current <> _expected THEN
    PERFORM raise_error('key_revision_conflict', jsonb_build_object('revision', _current, 'expected', _expected));
  ELSIF octet_length(_value) > _found.max_value_bytes THEN
    PERFORM raise_error('value_too_long', jsonb_build_object('bucket', _bucket, 'reason', format(
      'a value of %s bytes exceeds the bucket''s limit of %s', octet_length(_value), _found.max_value_bytes)));
  END IF;
  _change := change_bucket(_bucket, ARRAY[_bytes], ARRAY[_value], ARRAY[_operation], NULL);
  IF _change.bucket_id IS DISTINCT FROM _found.bucket_id THEN  -- it was deleted during the wait for its lock
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', _bucket));
  END IF;
  revision := _change.first_revision;
END
$$;

-- delete_key_audited: deletes or purges a key for the console and the CLI. The deletions of applications are not audited.
--
-- Arguments: _purges  also remove its history; the others as in change_key_at_revision().
-- Returns:   as change_key_at_revision().
-- Errors:    as change_key_at_revision().
-- Tables:    as change_key_at_revision() and audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_key_audited(
  _bucket text, _key text, _purges boolean, _expected bigint, _version bigint, OUT revision bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  revision := change_key_at_revision(_bucket, _key, '', CASE WHEN _purges THEN kv_operation('purge') ELSE kv_operation('delete') END,
                                     _expected, _version);
  PERFORM audit(CASE WHEN _purges THEN 'purge_key' ELSE 'delete_key' END, 'bucket', _bucket,
                jsonb_build_object('key', left(_key, 1000), 'revision', revision));
END
$$;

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

-- show_stores: lists the object stores for the console, in bytewise order.
--
-- Returns:   objects, bytes  NULL if the store has more than 1,000 objects, which bounds the work.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_stores()
RETURNS TABLE (store text, created_at timestamptz, objects bigint, bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT s.name, s.created_at, t.objects, t.bytes
    FROM object_stores s
    LEFT JOIN LATERAL (
      SELECT count(*) AS objects, coalesce(sum(o.byte_count), 0)::bigint AS bytes
        FROM (SELECT v.byte_count FROM object_versions v WHERE v.store_id = s.store_id AND v.state = 'current' LIMIT 1001) o
    ) t ON t.objects <= 1000
   ORDER BY s.name
$$;

-- show_objects: returns a page of a store's objects for the console.
--
-- Arguments: _prefix, _after  NULL: no restriction.
-- Returns:   objects  a JSON array, ordered bytewise by name;
--            next     the _after of the next page; NULL on the last one.
-- Errors:    store_not_found.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_objects(
  _store text, _prefix text, _after text, _limit int, OUT objects json, OUT next text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET plan_cache_mode = force_custom_plan  -- so that the prefix becomes an index range
AS $$
#print_strict_params off
DECLARE
  _store_id CONSTANT bigint := store_named(_store);
BEGIN
  SELECT coalesce(json_agg(json_build_object(
           'name', o.name, 'bytes', o.byte_count, 'content_type', o.content_type, 'created_at', o.touched_at)
           ORDER BY o.n) FILTER (WHERE o.n <= _limit), '[]'),
         CASE WHEN count(*) > _limit THEN max(o.name) FILTER (WHERE o.n = _limit) END
    INTO objects, next
    FROM (SELECT v.name, v.byte_count, v.content_type, v.touched_at, row_number() OVER (ORDER BY v.name) AS n
            FROM object_versions v
           WHERE v.store_id = _store_id AND v.state = 'current'
             AND v.name > coalesce(_after, '') AND starts_with(v.name, coalesce(_prefix, ''))
           ORDER BY v.name
           LIMIT _limit + 1) o;
END
$$;

-- delete_object_audited: deletes an object for the console and the CLI. The deletions of applications are not audited.
--
-- Errors:    as delete_object().
-- Tables:    as delete_object() and audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_object_audited(_store text, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM delete_object(_store, _name);
  PERFORM audit('delete_object', 'store', _store, jsonb_build_object('object', _name));
END
$$;

-- show_object_part: returns up to eight chunks of an object, from any byte position, for the console.
--
-- Returns:   version  changes when the object is replaced; bytes  the size of the whole object.
-- Errors:    store_not_found, object_not_found.
-- Tables:    object_stores, object_versions, object_chunks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_object_part(
  _store text, _name text, _position bigint, OUT version bigint, OUT bytes bigint, OUT base64 text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _start bigint;  -- of the chunk that contains the position
  _data  pg_catalog.bytea;
BEGIN
  SELECT o.object_id, o.byte_count INTO version, bytes FROM find_object(_store, _name) o;
  IF _position < bytes THEN
    SELECT max(c.position) INTO _start FROM object_chunks c WHERE c.object_id = version AND c.position <= _position;
    SELECT substr(string_agg(r.data, '' ORDER BY r.n), (_position - _start)::int + 1) INTO _data
      FROM read_object(version, _start, 8) WITH ORDINALITY AS r (data, n);
  END IF;
  base64 := replace(encode(coalesce(_data, ''), 'base64'), E'\n', '');
END
$$;

-- save_object_part: stores one part of an upload. The last part replaces any object of the same name.
--
-- Arguments: _upload    NULL starts an upload;
--            _position  the total size of the earlier parts. A repetition of the latest part is ignored.
-- Returns:   upload  the _upload of the next call.
-- Errors:    object_rejected {reason}, and as begin_object(), append_to_object() and finish_object().
-- Tables:    as begin_object(), append_to_object() and finish_object().
CREATE OR REPLACE FUNCTION pgcursus_internal.save_object_part(
  _name text, _store text, _content_type text, _upload bigint, _position bigint, _is_last boolean, _data bytea,
  OUT upload bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store_id CONSTANT bigint := store_named(_store);
  _size     bigint;
BEGIN
  upload := _upload;
  IF upload IS NULL THEN
    upload := begin_object(_store, _name, _content_type);
  END IF;
  -- The broker has authorized only the store. The row lock waits for a concurrent part.
  PERFORM FROM object_versions v WHERE v.object_id = upload AND v.store_id = _store_id AND v.name = _name FOR UPDATE;
  IF NOT FOUND THEN
    PERFORM raise_error('object_rejected', jsonb_build_object(
      'reason', format('upload %s of object "%s" is not in progress', upload, _name)));
  END IF;
  _size := coalesce((SELECT c.position + octet_length(c.data) FROM object_chunks c
                      WHERE c.object_id = upload ORDER BY c.position DESC LIMIT 1), 0);
  IF _position = _size AND octet_length(_data) > 0 THEN
    _size := append_to_object(upload, _position, _data);
  ELSIF _position <> _size - octet_length(_data) THEN
    PERFORM raise_error('object_rejected', jsonb_build_object(
      'reason', format('invalid position %s: upload %s has %s bytes', _position, upload, _size)));
  END IF;
  IF _is_last THEN
    PERFORM finish_object(upload, _size);
  END IF;
END
$$;

-- prefix_to_json (private): like bytes_to_json(), but reads only the utf8_prefix() of a value that may be very large.
CREATE OR REPLACE FUNCTION pgcursus_internal.prefix_to_json(_bytes bytea, _max_bytes int)
RETURNS json
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
BEGIN
  RETURN pgcursus_internal.bytes_to_json(pgcursus_internal.utf8_prefix(_bytes, _max_bytes), _max_bytes);
END
$$;

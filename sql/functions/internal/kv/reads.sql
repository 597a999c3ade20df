-- Key-value buckets: reading values, histories and changes.
--
-- Problem
--   kv_entries is a log of changes, from which housekeeping removes entries only some time after they were superseded,
--   purged or expired. A lookup must not depend on how far housekeeping has come.
--
-- Design
--   kv_entry() returns the newest entry of a key if that entry is a put and has not expired. Brokers look up many keys
--   in one query with find_entries(). entries_of_key() returns a key's history. A watcher gets its first position from
--   watch_start(), and then reads changes_of_bucket() in revision order.
--
--   The functions NAME_as() implement the SQL API, and authorize the caller with bucket_for_role(). kv_listen_as() also
--   takes a shared advisory lock, which tells brokers that the bucket has a listener.
--
-- Invariants
--   * kv_entry() and list_keys() apply the bucket's TTL themselves, and entries_of_key() applies max_history and
--     purges.
--   * The column key holds the short_key() of a key. A lookup must shorten its argument, and a result must prefer
--     whole_key.
--   * changes_of_bucket() reads the changes and the bucket's last revision in one snapshot, so a watcher that continues
--     from that revision skips no change.

-- find_entries: looks up a batch of keys, in any buckets, in one snapshot.
--
-- Arguments: _max_bytes  the size limit per value. For a larger value only its size is returned.
-- Returns:   one row per key, in order; the entry's columns are NULL if the key does not exist.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_entries(_buckets text[], _keys bytea[], _max_bytes int)
RETURNS TABLE (has_bucket boolean, revision bigint, created_at timestamptz, byte_count int, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT b.name IS NOT NULL, e.revision, e.created_at, octet_length(e.value),
         CASE WHEN octet_length(e.value) <= _max_bytes THEN e.value END
    FROM unnest(_buckets, _keys) WITH ORDINALITY AS q (bucket, key, ordinal)
    LEFT JOIN kv_buckets b ON b.name = q.bucket
    LEFT JOIN LATERAL kv_entry(b.bucket_id, b.ttl, short_key(q.key)) e ON true
   ORDER BY q.ordinal;
END
$$;

-- kv_entry: returns the current entry of a key, given as short_key(); no row if the key is missing, deleted or expired.
--
-- Tables:    kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_entry(_bucket_id bigint, _ttl interval, _key bytea)
RETURNS TABLE (revision bigint, created_at timestamptz, value bytea)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT e.revision, e.created_at, e.value
    FROM (SELECT n.revision, n.created_at, n.value, n.operation
            FROM pgcursus_internal.kv_entries n
           WHERE n.bucket_id = _bucket_id AND n.key = _key
           ORDER BY n.revision DESC
           LIMIT 1) e
   WHERE e.operation = pgcursus_internal.kv_operation('put') AND (_ttl IS NULL OR e.created_at > statement_timestamp() - _ttl)
$$;

-- kv_get_as: implements kv_get() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_get_as(_ticket text, bucket text, key text)
RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_get_as.bucket);
BEGIN
  RETURN (SELECT e.value FROM kv_entry(_found.bucket_id, _found.ttl, short_key(convert_to(kv_get_as.key, 'UTF8'))) e);
END
$$;

-- list_keys: lists a bucket's live keys in bytewise order, up to about _max_bytes.
--
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_keys(_bucket text, _max_bytes bigint)
RETURNS SETOF bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_named(_bucket);
BEGIN
  RETURN QUERY
  SELECT l.key
    FROM (SELECT k.key, sum(octet_length(k.key) + 2) OVER (ORDER BY k.key) - octet_length(k.key) - 2 AS bytes_before
            FROM (SELECT DISTINCT ON (e.key) coalesce(e.whole_key, e.key) AS key, e.operation, e.created_at
                    FROM kv_entries e
                   WHERE e.bucket_id = _found.bucket_id
                   ORDER BY e.key, e.revision DESC) k
           WHERE k.operation = kv_operation('put')
             AND (_found.ttl IS NULL OR k.created_at > statement_timestamp() - _found.ttl)) l
   WHERE l.bytes_before <= _max_bytes
   ORDER BY l.key;
END
$$;

-- entries_of_key: returns the retained history of a key, oldest first.
--
-- Arguments: _max_bytes  the maximum total size of the values. Older entries are omitted to fit; the newest is always
--            returned.
-- Returns:   operation is the kv_operation() of a put or a delete.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.entries_of_key(_bucket text, _key bytea, _max_bytes bigint)
RETURNS TABLE (revision bigint, created_at timestamptz, operation smallint, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_named(_bucket);
BEGIN
  RETURN QUERY
  SELECT h.revision, h.created_at, h.operation, h.value
    FROM (SELECT e.*, max(e.revision) FILTER (WHERE e.operation = kv_operation('purge')) OVER () AS purged_revision,
                 coalesce(sum(octet_length(e.value)) OVER (ORDER BY e.revision DESC), 0)
                   - coalesce(octet_length(e.value), 0) AS bytes_after
            FROM (SELECT n.revision, n.created_at, n.operation, n.value
                    FROM kv_entries n
                   WHERE n.bucket_id = _found.bucket_id AND n.key = short_key(_key)
                   ORDER BY n.revision DESC
                   LIMIT _found.max_history) e) h
   WHERE h.revision > coalesce(h.purged_revision, 0) AND h.bytes_after <= _max_bytes
   ORDER BY h.revision;
END
$$;

-- kv_history_as: implements kv_history() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_history_as(_ticket text, bucket text, key text)
RETURNS TABLE (revision bigint, operation text, value bytea, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_history_as.bucket);
BEGIN
  RETURN QUERY
  SELECT h.revision, CASE h.operation WHEN kv_operation('put') THEN 'put' ELSE 'delete' END, h.value, h.created_at
    FROM entries_of_key(_found.name, convert_to(kv_history_as.key, 'UTF8'), 9223372036854775807) h;
END
$$;

-- watch_start: returns a bucket's ID and last revision, where a new watch starts.
--
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.watch_start(_bucket text, OUT bucket_id bigint, OUT revision bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  bucket_id := (bucket_named(_bucket)).bucket_id;
  revision := coalesce((SELECT t.revision FROM kv_tail(watch_start.bucket_id) t), 0);
END
$$;

-- changes_of_bucket: returns a bucket's changes after a revision, for watchers.
--
-- Arguments: _key        return only the changes of this UTF-8 key; NULL: all keys;
--            _max_bytes  the size limit. The result ends with the entry that exceeds it.
-- Returns:   entries in revision order. A complete result ends with an extra row that has no operation and holds the
--            bucket's last revision. That revision is below _after if a failover lost changes.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.changes_of_bucket(
  _bucket_id bigint, _after bigint, _key bytea, _max_bytes int)
RETURNS TABLE (revision bigint, created_at timestamptz, operation smallint, key bytea, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _last  bigint;
  _bytes int := 0;
BEGIN
  IF NOT EXISTS (SELECT FROM kv_buckets b WHERE b.bucket_id = _bucket_id) THEN
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', _bucket_id));
  END IF;
  SELECT t.revision INTO _last FROM kv_tail(_bucket_id) t;
  FOR revision, created_at, operation, key, value IN
    SELECT e.revision, e.created_at, e.operation, coalesce(e.whole_key, e.key), e.value
      FROM kv_entries e
     WHERE e.bucket_id = _bucket_id AND e.revision > _after AND e.revision <= _last
       AND (_key IS NULL OR e.key = short_key(_key))
     ORDER BY e.revision
  LOOP
    RETURN NEXT;
    _bytes := _bytes + 50 + octet_length(key) + coalesce(octet_length(value), 0);
    IF _bytes > _max_bytes THEN
      RETURN;
    END IF;
  END LOOP;
  RETURN QUERY SELECT coalesce(_last, 0), NULL::timestamptz, NULL::smallint, NULL::bytea, NULL::bytea;
END
$$;

-- kv_changes_as: implements kv_changes() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_changes_as(
  _ticket text, bucket text, after bigint, max_changes bigint)
RETURNS TABLE (revision bigint, key text, operation text, value bytea, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_changes_as.bucket);
  _last  CONSTANT bigint := coalesce((SELECT t.revision FROM kv_tail(_found.bucket_id) t), 0);
BEGIN
  IF kv_changes_as.after > _last THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('revision %s is beyond the last revision of bucket "%s" (%s)', kv_changes_as.after, _found.name, _last),
      HINT = 'If the bucket was created again or restored, read it from revision 0.';
  END IF;
  RETURN QUERY
  SELECT e.revision, convert_from(coalesce(e.whole_key, e.key), 'UTF8'),
         CASE e.operation WHEN kv_operation('put') THEN 'put' ELSE 'delete' END, e.value, e.created_at
    FROM kv_entries e
   WHERE e.bucket_id = _found.bucket_id AND e.revision > kv_changes_as.after
   ORDER BY e.revision
   LIMIT kv_changes_as.max_changes;
END
$$;

-- kv_listen_as: implements kv_listen() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_listen_as(_ticket text, bucket text)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _bucket pg_catalog.text := (bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_listen_as.bucket)).name;
BEGIN
  RETURN register_listener('_kv_' || _bucket, _bucket);
END
$$;

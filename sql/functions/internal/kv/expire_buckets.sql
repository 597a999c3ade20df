-- expire_buckets: housekeeping step that applies the TTL of key-value buckets.
--
-- Returns:   done  the number of rows written and deleted; more  whether work may remain.
-- Tables:    kv_buckets (read), kv_entries, kv_cleaner_states (written).
--
-- Reads already ignore expired entries. This step writes the deletes that histories and watchers see, and removes keys
-- that have been deleted for the TTL and at least a minute. An idle bucket is checked once per TTL.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_buckets(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_hashjoin = off SET enable_mergejoin = off
AS $$
DECLARE
  _max_count  CONSTANT int := 200;
  _count      int := 0;
  _bucket     pg_catalog.record;
  _timeout_ms int := 100;
  _expired    bigint;
  _forgotten  bigint;
  _last       bigint;
  _expires_at pg_catalog.timestamptz;
BEGIN
  done := 0;
  more := false;
  FOR _bucket IN
    SELECT u.*, b.ttl, greatest(b.ttl, interval '1 minute') AS deletes_stay
      FROM kv_cleaner_states u
      JOIN kv_buckets b USING (bucket_id)
     WHERE u.expires_at <= clock_timestamp()
     ORDER BY u.expires_at
     LIMIT _max_count
       FOR UPDATE OF u SKIP LOCKED
  LOOP
    EXIT WHEN done >= 1000;
    CONTINUE WHEN NOT lock_bucket(_bucket.bucket_id, _timeout_ms);
    _timeout_ms := 0;  -- never wait while holding other buckets' locks
    _expired := coalesce(kv_cleanup_end(_bucket.bucket_id, _bucket.expired_revision, clock_timestamp() - _bucket.ttl, 500),
                         _bucket.expired_revision);
    _forgotten := coalesce(kv_cleanup_end(_bucket.bucket_id, _bucket.forgotten_revision,
                                      clock_timestamp() - _bucket.deletes_stay, 500),
                           _bucket.forgotten_revision);
    _last := (SELECT t.revision FROM kv_tail(_bucket.bucket_id) t);
    done := done + expire_bucket(_bucket.bucket_id, _bucket.expired_revision, _expired)
            + remove_deleted_keys(_bucket.bucket_id, _bucket.forgotten_revision, _forgotten);
    _forgotten := least(_forgotten, _last - 1);  -- a later step removes the last entry, when another follows it
    _expires_at := least(coalesce((SELECT e.created_at
                                     FROM kv_entries e
                                    WHERE e.bucket_id = _bucket.bucket_id AND e.revision > _expired
                                    ORDER BY e.revision
                                    LIMIT 1), clock_timestamp()) + _bucket.ttl,
                         (SELECT e.created_at
                            FROM kv_entries e
                           WHERE e.bucket_id = _bucket.bucket_id AND e.revision > _forgotten
                           ORDER BY e.revision
                          OFFSET 1
                           LIMIT 1) + _bucket.deletes_stay);
    _count := _count + 1;
    more := more OR _count = _max_count OR (_expired, _forgotten) <> (_bucket.expired_revision, _bucket.forgotten_revision);
    UPDATE kv_cleaner_states u
       SET expired_revision = _expired, forgotten_revision = _forgotten, expires_at = _expires_at
     WHERE u.bucket_id = _bucket.bucket_id;
  END LOOP;
END
$$;

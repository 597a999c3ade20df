-- trim_buckets: housekeeping step that removes superseded entries and the entries of deleted buckets.
--
-- Returns:   done  the number of rows deleted; more  whether work may remain.
-- Tables:    kv_buckets (read), kv_entries, kv_cleaner_states (written).
--
-- Superseded entries are kept for a minute, for lagging watchers. A step starts at a random bucket and proceeds in
-- random order, so that no bucket starves.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_buckets(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_hashjoin = off SET enable_mergejoin = off
AS $$
#print_strict_params off
DECLARE
  _before pg_catalog.timestamptz := clock_timestamp() - interval '1 minute';
  _middle bigint;
  _first  bigint;
  _end    bigint;
  _bucket pg_catalog.record;
  _upto   bigint;
  _count  bigint;
BEGIN
  done := 0;
  more := false;
  SELECT (random() * max(u.bucket_id))::bigint INTO _middle FROM kv_cleaner_states u;
  FOR _first, _end IN VALUES (_middle, 9223372036854775807), (0, _middle) LOOP
    FOR _bucket IN
      SELECT n.*
        FROM (SELECT u.bucket_id, u.trimmed_revision, b.max_history
                FROM kv_cleaner_states u
                LEFT JOIN kv_buckets b USING (bucket_id)
               WHERE u.bucket_id >= _first AND u.bucket_id < _end
                 AND (b.bucket_id IS NULL
                      OR _before >= (SELECT e.created_at
                                       FROM kv_entries e
                                      WHERE e.bucket_id = u.bucket_id AND e.revision > u.trimmed_revision
                                      ORDER BY e.revision
                                      LIMIT 1))
               ORDER BY u.bucket_id
               LIMIT 200
                 FOR UPDATE OF u SKIP LOCKED) n
       ORDER BY random()
    LOOP
      EXIT WHEN done >= 1000;
      IF _bucket.max_history IS NULL THEN
        _upto := kv_cleanup_end(_bucket.bucket_id, 0, 'infinity', 1000);
        DELETE FROM kv_entries e
         WHERE e.bucket_id = _bucket.bucket_id
           AND e.revision <= coalesce(_upto, (SELECT t.revision FROM kv_tail(_bucket.bucket_id) t));
        GET DIAGNOSTICS _count = ROW_COUNT;
        DELETE FROM kv_cleaner_states u WHERE u.bucket_id = _bucket.bucket_id AND _upto IS NULL;
      ELSE
        -- The history is scanned for each key, so a long history needs smaller steps.
        _upto := kv_cleanup_end(_bucket.bucket_id, _bucket.trimmed_revision, _before,
                            greatest(1, least(1000, 100000 / _bucket.max_history)));
        _count := trim_bucket(_bucket.bucket_id, _bucket.max_history, _bucket.trimmed_revision, _upto);
        UPDATE kv_cleaner_states u SET trimmed_revision = _upto WHERE u.bucket_id = _bucket.bucket_id;
      END IF;
      done := done + _count;
      more := true;
    END LOOP;
  END LOOP;
END
$$;

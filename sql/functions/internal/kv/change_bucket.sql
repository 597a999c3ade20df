-- change_bucket: applies a batch of changes to a bucket and assigns consecutive revisions.
--
-- Arguments: _keys, _values, _operations  parallel arrays; an operation is a kv_operation(), and a delete or a
--              purge has an empty value;
--            _timeout_ms  as in lock_bucket().
-- Returns:   status  applied (a value larger than max_value_bytes is skipped and gets no revision); no_bucket; or busy
--              if the lock wait timed out;
--            first_revision, created_at  the revision of the first change, and the time of all of them.
-- Errors:    as lock_bucket(); for a put, as check_storage_limit().
-- Tables:    kv_buckets (read), kv_entries (read, written), unnotified_writes (written).
--
-- A broker batches its clients' writes into one call. It runs at READ COMMITTED, so statements after the lock see the
-- previous holder's changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.change_bucket(
  _bucket text, _keys bytea[], _values bytea[], _operations int[], _timeout_ms int)
RETURNS pgcursus_internal.kv_change
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _bucket_id  bigint;
  _last       bigint;
  _max_bytes  int;
  _created_at pg_catalog.timestamptz;
BEGIN
  SELECT b.bucket_id INTO _bucket_id FROM kv_buckets b WHERE b.name = _bucket;
  IF _bucket_id IS NULL THEN
    RETURN ROW('no_bucket', NULL, NULL, NULL, NULL)::kv_change;
  ELSIF NOT lock_bucket(_bucket_id, _timeout_ms) THEN
    RETURN ROW('busy', _bucket_id, NULL, NULL, NULL)::kv_change;
  END IF;
  SELECT b.max_value_bytes, coalesce(t.revision, 0), greatest(clock_timestamp(), t.created_at)
    INTO _max_bytes, _last, _created_at
    FROM kv_buckets b
    LEFT JOIN LATERAL kv_tail(_bucket_id) t ON true
   WHERE b.bucket_id = _bucket_id;
  IF _max_bytes IS NULL THEN  -- deleted concurrently
    RETURN ROW('no_bucket', NULL, NULL, NULL, NULL)::kv_change;
  END IF;
  IF pg_sequence_last_value('storage_over_limit') > 0 AND kv_operation('put') = ANY (_operations) THEN
    PERFORM check_storage_limit();
  END IF;
  INSERT INTO kv_entries (bucket_id, revision, created_at, operation, key, whole_key, value)
  SELECT _bucket_id, _last + row_number() OVER (ORDER BY c.ordinal), _created_at, c.operation, short_key(c.key),
         CASE WHEN octet_length(c.key) >= 1000 THEN c.key END, CASE WHEN c.operation = kv_operation('put') THEN c.value END
    FROM unnest(_keys, _values, _operations) WITH ORDINALITY AS c (key, value, operation, ordinal)
   WHERE octet_length(c.value) <= _max_bytes;
  PERFORM nextval('unnotified_writes');
  RETURN ROW('applied', _bucket_id, _last + 1, _created_at, _max_bytes)::kv_change;
END
$$;

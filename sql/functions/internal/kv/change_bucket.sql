-- change_bucket: makes changes of one bucket, which get the next revisions in their order.
--
-- Arguments: _bucket       its name;
--            _keys, _values, _operations  arrays of one length: keys in UTF-8, and for each 0 put, 1 delete or 2 purge,
--                          which have an empty value;
--            _patience_ms  as lock_bucket() takes it.
-- Returns:   status  0 done: first_revision, and created_at, the time of all. Values of more than max_value_bytes have been
--                    left out, and got no revision;
--                    1 there is no such bucket;
--                    2 somebody else has it, and the session's patience is over.
-- Errors:    as lock_bucket().
-- Tables:    kv_buckets (read), kv_entries (read, written).
--
-- A node gathers what all its clients want for one call, and one commit. At READ COMMITTED each statement sees what was
-- committed before it, so what follows the lock sees what its last holder has done.
CREATE OR REPLACE FUNCTION pgcursus.change_bucket(
  _bucket text, _keys bytea[], _values bytea[], _operations int[], _patience_ms int)
RETURNS pgcursus.kv_change
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _bucket_id  bigint;
  _last       bigint;
  _max_bytes  int;
  _created_at timestamptz;
BEGIN
  SELECT b.bucket_id INTO _bucket_id FROM kv_buckets b WHERE b.name = _bucket;
  IF _bucket_id IS NULL THEN
    RETURN ROW(1, NULL, NULL, NULL, NULL)::kv_change;
  ELSIF NOT lock_bucket(_bucket_id, _patience_ms) THEN
    RETURN ROW(2, _bucket_id, NULL, NULL, NULL)::kv_change;
  END IF;
  SELECT b.max_value_bytes, coalesce(t.revision, 0), greatest(clock_timestamp(), t.created_at)
    INTO _max_bytes, _last, _created_at
    FROM kv_buckets b
    LEFT JOIN LATERAL kv_tail(_bucket_id) t ON true
   WHERE b.bucket_id = _bucket_id;
  IF _max_bytes IS NULL THEN  -- deleted meanwhile
    RETURN ROW(1, NULL, NULL, NULL, NULL)::kv_change;
  END IF;
  INSERT INTO kv_entries (bucket_id, revision, created_at, operation, key, whole_key, value)
  SELECT _bucket_id, _last + row_number() OVER (ORDER BY c.place), _created_at, c.operation, short_key(c.key),
         CASE WHEN octet_length(c.key) >= 1000 THEN c.key END, CASE WHEN c.operation = 0 THEN c.value END
    FROM unnest(_keys, _values, _operations) WITH ORDINALITY AS c (key, value, operation, place)
   WHERE octet_length(c.value) <= _max_bytes;
  RETURN ROW(0, _bucket_id, _last + 1, _created_at, _max_bytes)::kv_change;
END
$$;

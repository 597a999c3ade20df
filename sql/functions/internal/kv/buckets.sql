-- Key-value buckets: creating and dropping them, and changing their keys.
--
-- Problem
--   A bucket offers histories, watches and conditional writes, so its changes need revisions that follow the commit
--   order. A sequence does not provide that: a transaction can commit a lower number after a watcher has read a higher
--   one.
--
-- Design
--   A bucket is a log of changes in kv_entries, with one row per revision. change_bucket() takes lock_bucket(), reads
--   the last revision and inserts the next ones. Brokers call it with a batch of their clients' writes, and wait only
--   briefly for the lock. The SQL API calls it through change_key(), which authorizes the caller and compares the
--   expected revision. drop_bucket_as() deletes only the row of kv_buckets, and leaves the entries to kv/cleanup.sql.
--
--   A bucket's watchers wait in the broker's log/wake.c, and are woken by the same notifications as fetchers.
--
-- Invariants
--   * Every function that inserts into kv_entries holds lock_bucket() until it commits, so a bucket's revisions are
--     consecutive and become visible in order. The primary key rejects a revision that was derived from an old
--     snapshot.
--   * created_at never decreases with the revision, even if the clock is set back (change_bucket()).
--   * create_bucket_as() takes the bucket's ID from log_ids, so lock_bucket() never shares a lock key with a partition,
--     and a bucket that is created again has none of the old entries.
--   * drop_bucket_as() takes lock_bucket() before it deletes the bucket, and change_bucket() reads the bucket again
--     after that lock.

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
    RETURN kv_change_of('no_bucket');
  ELSIF NOT lock_bucket(_bucket_id, _timeout_ms) THEN
    RETURN kv_change_of('busy', _bucket_id => _bucket_id);
  END IF;
  SELECT b.max_value_bytes, coalesce(t.revision, 0), greatest(clock_timestamp(), t.created_at)
    INTO _max_bytes, _last, _created_at
    FROM kv_buckets b
    LEFT JOIN LATERAL kv_tail(_bucket_id) t ON true
   WHERE b.bucket_id = _bucket_id;
  IF _max_bytes IS NULL THEN  -- deleted concurrently
    RETURN kv_change_of('no_bucket');
  END IF;
  IF pg_sequence_last_value('storage_over_limit') > 0 AND kv_operation('put') = ANY (_operations) THEN
    PERFORM check_storage_limit();
  END IF;
  INSERT INTO kv_entries (bucket_id, revision, created_at, operation, key, whole_key, value)
  SELECT _bucket_id, _last + row_number() OVER (ORDER BY c.ordinal), _created_at, c.operation, short_key(c.key),
         CASE WHEN octet_length(c.key) >= 1000 THEN c.key END, CASE WHEN c.operation = kv_operation('put') THEN c.value END
    FROM unnest(_keys, _values, _operations) WITH ORDINALITY AS c (key, value, operation, ordinal)
   WHERE octet_length(c.value) <= _max_bytes;
  INSERT INTO unnotified_writes (log_id, partition) VALUES (_bucket_id, 0);
  RETURN kv_change_of('applied', _bucket_id => _bucket_id, _first_revision => _last + 1, _created_at => _created_at,
                      _max_value_bytes => _max_bytes);
END
$$;

-- create_bucket_as: implements create_bucket() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.create_bucket_as(
  _ticket text, bucket text, max_history int, max_value_bytes int, ttl interval, if_not_exists boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _bucket_id  bigint;
  _expires_at pg_catalog.timestamptz;
  _creator    pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.create_bucket');
  PERFORM force_synchronous_commit();
  IF octet_length(create_bucket_as.bucket) NOT BETWEEN 1 AND 1000 OR create_bucket_as.bucket IS NULL THEN
    PERFORM raise_error('bucket_rejected', jsonb_build_object('reason', 'bucket name must have 1 to 1000 bytes'));
  ELSIF coalesce(create_bucket_as.max_history, 0) < 1 OR create_bucket_as.max_value_bytes < 0 OR create_bucket_as.ttl <= interval '0' THEN
    PERFORM raise_error('bucket_rejected', jsonb_build_object(
      'reason', 'max_history and ttl must be positive, and max_value_bytes must not be negative'));
  -- Fields with opposite signs cancel out in a comparison, but readers subtract them from a time one after another.
  ELSIF create_bucket_as.ttl < interval '100 years'
        AND (abs(extract(year FROM create_bucket_as.ttl)) > 100 OR abs(extract(day FROM create_bucket_as.ttl)) > 36000) THEN
    PERFORM raise_error('bucket_rejected', jsonb_build_object(
      'reason', format('invalid ttl "%s": its years or days exceed a century, but their sum does not', create_bucket_as.ttl)));
  END IF;
  INSERT INTO kv_buckets (name, bucket_id, max_history, max_value_bytes, ttl)
  VALUES (create_bucket_as.bucket, nextval('log_ids'), create_bucket_as.max_history,
          least(create_bucket_as.max_value_bytes, 104791600),
          CASE WHEN create_bucket_as.ttl < interval '100 years' THEN create_bucket_as.ttl END)
      ON CONFLICT DO NOTHING
  RETURNING bucket_id, clock_timestamp() + kv_buckets.ttl INTO _bucket_id, _expires_at;
  IF _bucket_id IS NOT NULL THEN
    _creator := charge_principal('max_topics', format('bucket "%s"', create_bucket_as.bucket));
    UPDATE kv_buckets b SET created_by = _creator WHERE b.bucket_id = _bucket_id;
    INSERT INTO kv_cleaner_states (bucket_id, expires_at) VALUES (_bucket_id, _expires_at);
    PERFORM audit('create_bucket', 'bucket', create_bucket_as.bucket, jsonb_build_object(
      'max_history', create_bucket_as.max_history, 'max_value_bytes', create_bucket_as.max_value_bytes, 'ttl', create_bucket_as.ttl));
  ELSIF NOT create_bucket_as.if_not_exists THEN
    PERFORM raise_error('bucket_exists', jsonb_build_object('bucket', create_bucket_as.bucket));
  END IF;
END
$$;

-- list_buckets: lists the bucket names in bytewise order.
--
-- Tables:    kv_buckets (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_buckets()
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT b.name FROM kv_buckets b ORDER BY b.name
$$;

-- bucket_named: returns a bucket by name.
--
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.bucket_named(_bucket text)
RETURNS pgcursus_internal.kv_buckets
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found kv_buckets;
BEGIN
  SELECT b.* INTO _found FROM kv_buckets b WHERE b.name = _bucket;
  IF NOT FOUND THEN
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', _bucket));
  END IF;
  RETURN _found;
END
$$;

-- bucket_for_role: returns a bucket that a caller may read or write, according to _operation.
--
-- Errors:    undefined_object for an unknown bucket; insufficient_privilege if an ACL denies access.
-- Tables:    kv_buckets (read), and as find_denial().
--
CREATE OR REPLACE FUNCTION pgcursus_internal.bucket_for_role(_caller pgcursus_internal.sql_caller, _operation text, _bucket text)
RETURNS pgcursus_internal.kv_buckets
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found kv_buckets;
BEGIN
  PERFORM authorize(_caller, _operation, 'bucket', _bucket);
  SELECT b.* INTO _found FROM kv_buckets b WHERE b.name = _bucket;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('bucket "%s" does not exist', _bucket);
  END IF;
  RETURN _found;
END
$$;

-- locked_key_revision: locks a bucket until the transaction ends, and returns the revision of a key; 0 if it has no value.
--
-- Errors:    as lock_bucket().
-- Tables:    kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.locked_key_revision(_bucket pgcursus_internal.kv_buckets, _key bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM lock_bucket(_bucket.bucket_id, NULL);
  RETURN coalesce((SELECT e.revision FROM kv_entry(_bucket.bucket_id, _bucket.ttl, short_key(_key)) e), 0);
END
$$;

-- change_key: puts, deletes or purges one key for the SQL API.
--
-- Arguments: _operation  as in change_bucket();
--            _expected   the required current revision; 0: the key must not exist; NULL: no check.
-- Returns:   the revision of the change; NULL if _expected did not match.
-- Errors:    as bucket_for_role(); invalid_parameter_value for an invalid key or value; serialization_failure above
--            READ COMMITTED.
-- Tables:    kv_buckets, kv_cleaner_states (locked, above READ COMMITTED), and as change_bucket().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_key(
  _ticket text, _bucket text, _key text, _value bytea, _operation int, _expected bigint DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _bytes  CONSTANT pg_catalog.bytea := convert_to(_key, 'UTF8');
  _found  pgcursus_internal.kv_buckets := bucket_for_role(verified_caller(_ticket), 'write_bucket', _bucket);
  _change pgcursus_internal.kv_change;
BEGIN
  IF (_operation = kv_operation('put')
      OR (_operation IN (kv_operation('delete'), kv_operation('purge')) AND _value = '')) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('invalid operation %s', _operation);
  ELSIF coalesce(_key, '') = '' OR octet_length(_bytes) > 32767 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'key must have 1 to 32767 bytes';
  ELSIF _value IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'value must not be null',
      HINT = 'Use kv_delete() to delete a key.';
  ELSIF octet_length(_value) > _found.max_value_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('value size %s exceeds max_value_bytes of bucket "%s" (%s)', octet_length(_value), _bucket,
                       _found.max_value_bytes);
  ELSIF _expected IS NOT NULL THEN
    IF _expected <> locked_key_revision(_found, _bytes) THEN
      PERFORM force_synchronous_commit();  -- the newer revision may be that of the caller's own first attempt
      RETURN NULL;
    END IF;
  END IF;
  IF current_setting('transaction_isolation') = 'read committed' THEN
    _change := change_bucket(_bucket, ARRAY[_bytes], ARRAY[_value], ARRAY[_operation], NULL);
  ELSE
    -- The snapshot may be stale. The primary key detects a newer revision, and this lock detects that revisions were
    -- removed.
    PERFORM FROM kv_cleaner_states u WHERE u.bucket_id = _found.bucket_id FOR SHARE;
    BEGIN
      _change := change_bucket(_bucket, ARRAY[_bytes], ARRAY[_value], ARRAY[_operation], NULL);
    EXCEPTION WHEN unique_violation THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('bucket "%s" was changed concurrently', _bucket), HINT = 'Retry the transaction.';
    END;
    -- This lock detects that the bucket was deleted. It follows lock_bucket(), as in drop_bucket().
    PERFORM FROM kv_buckets b WHERE b.bucket_id = _found.bucket_id FOR KEY SHARE;
  END IF;
  IF _change.status <> 'applied' THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', MESSAGE = format('bucket "%s" was deleted concurrently', _bucket);
  END IF;
  RETURN _change.first_revision;
END
$$;

-- lock_bucket: takes the transaction-level lock that serializes a bucket's revisions.
--
-- Arguments: _timeout_ms  the maximum wait; NULL: lock_timeout applies.
-- Returns:   false on timeout.
-- Errors:    lock_not_available if _timeout_ms is NULL and lock_timeout expires.
--
-- Brokers hold the lock for milliseconds, but an application holds it for its whole transaction. Brokers therefore wait
-- only briefly, so that other buckets are not blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_bucket(_bucket_id bigint, _timeout_ms int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key bigint := partition_lock_key(_bucket_id, 0);
BEGIN
  IF pg_try_advisory_xact_lock(_key) THEN
    RETURN true;
  ELSIF _timeout_ms IS NULL THEN
    PERFORM pg_advisory_xact_lock(_key);
    RETURN true;
  ELSIF _timeout_ms = 0 THEN
    RETURN false;
  END IF;
  BEGIN
    PERFORM set_config('lock_timeout', _timeout_ms::text, true);
    PERFORM pg_advisory_xact_lock(_key);
    RETURN true;
  EXCEPTION WHEN lock_not_available THEN
    RETURN false;
  END;
END
$$;

-- kv_operation: returns the value of kv_entries.operation that has a name. The planner evaluates a call with a constant once.
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_operation(_name text)
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN CASE _name WHEN 'put' THEN 0 WHEN 'delete' THEN 1 WHEN 'purge' THEN 2 END;

-- drop_bucket_as: implements drop_bucket() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_bucket_as(_ticket text, bucket text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _bucket_id bigint;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.drop_bucket');
  SELECT b.bucket_id INTO _bucket_id FROM kv_buckets b WHERE b.name = drop_bucket_as.bucket;
  IF FOUND THEN
    PERFORM lock_bucket(_bucket_id, NULL);
    DELETE FROM kv_buckets b WHERE b.bucket_id = _bucket_id;
  END IF;
  IF NOT FOUND THEN
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', drop_bucket_as.bucket));
  END IF;
  PERFORM audit('delete_bucket', 'bucket', drop_bucket_as.bucket);
  PERFORM notify_brokers('control', 'log ' || _bucket_id);
END
$$;

-- kv_change_of (private): builds a kv_change from named fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_change_of(
  _status pgcursus_internal.kv_change_status, _bucket_id bigint DEFAULT NULL, _first_revision bigint DEFAULT NULL,
  _created_at timestamptz DEFAULT NULL, _max_value_bytes int DEFAULT NULL)
RETURNS pgcursus_internal.kv_change
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_status, _bucket_id, _first_revision, _created_at, _max_value_bytes)::pgcursus_internal.kv_change
$$;

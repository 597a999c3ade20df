-- Key-value buckets from SQL.
--
-- Problem
--   Applications need to read and change the buckets that the brokers' clients use, in their own transactions. A reader
--   also needs to follow the changes of a bucket without missing one that commits late.
--
-- Design
--   create_bucket() and drop_bucket() manage buckets. kv_put(), kv_delete() and kv_purge() all call change_key(), which
--   adds an entry with the bucket's next revision. kv_get() and kv_history() read one key. A watcher calls kv_listen()
--   once, and then kv_changes() with its last revision after each notification. See docs/guides/experimental.md#key-value-buckets.
--
-- Invariants
--   * A writer holds the bucket's lock until its transaction ends, so revisions become visible in order. kv_changes()
--     relies on that order.
--   * kv_put() runs as its caller, because converting the value can run a cast that the caller owns.

-- kv_put: sets the value of a key.
--
-- Arguments: bucket, key;
--            value  of any type, converted like the payload of publish();
--            expected_revision  write only if this is the key's current revision; 0: only if the key does not exist.
-- Returns:   the revision of the change; NULL if expected_revision did not match and nothing was written.
-- Example:   SELECT pgcursus.kv_put('settings', 'colour', 'red');
-- Errors:    undefined_object for an unknown bucket; invalid_parameter_value for an invalid key or value;
--            insufficient_privilege if an ACL denies writing; serialization_failure above READ COMMITTED after a
--            concurrent change of the bucket.
-- Tables:    kv_buckets (read), kv_entries (written).
--
-- Other writers of the bucket wait until the caller's transaction ends, so keep it short. Readers do not wait.
CREATE OR REPLACE FUNCTION pgcursus.kv_put(bucket text, key text, value anyelement, expected_revision bigint DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_key(
    pgcursus_internal.caller_ticket(), bucket, key, pgcursus_internal.bytes_of(value),
    pgcursus_internal.kv_operation('put'), expected_revision);
END
$$;

-- kv_put (overload): for text values and string literals.
CREATE OR REPLACE FUNCTION pgcursus.kv_put(bucket text, key text, value text, expected_revision bigint DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_key(
    pgcursus_internal.caller_ticket(), bucket, key, pgcursus_internal.bytes_of(value),
    pgcursus_internal.kv_operation('put'), expected_revision);
END
$$;

-- kv_get: returns the current value of a key.
--
-- Arguments: bucket, key.
-- Returns:   the value, or NULL if the key does not exist. text_of() and json_of() convert it to text and jsonb.
-- Example:   SELECT pgcursus.text_of(pgcursus.kv_get('settings', 'colour'));
-- Errors:    undefined_object for an unknown bucket; insufficient_privilege if an ACL denies reading.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.kv_get(bucket text, key text)
RETURNS bytea
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.kv_get_as(pgcursus_internal.caller_ticket(), bucket, key);
END
$$;

-- kv_delete: deletes a key from a bucket. Its history is kept and records the delete.
--
-- Arguments: bucket, key.
-- Returns:   the revision of the change.
-- Example:   SELECT pgcursus.kv_delete('settings', 'colour');
-- Errors:    as kv_put().
-- Tables:    as kv_put().
CREATE OR REPLACE FUNCTION pgcursus.kv_delete(bucket text, key text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_key(
    pgcursus_internal.caller_ticket(), bucket, key, '', pgcursus_internal.kv_operation('delete'));
END
$$;

-- kv_purge: removes a key and its history from a bucket.
--
-- Arguments: bucket, key.
-- Returns:   the revision of the change.
-- Example:   SELECT pgcursus.kv_purge('settings', 'colour');
-- Errors:    as kv_put().
-- Tables:    as kv_put().
CREATE OR REPLACE FUNCTION pgcursus.kv_purge(bucket text, key text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_key(
    pgcursus_internal.caller_ticket(), bucket, key, '', pgcursus_internal.kv_operation('purge'));
END
$$;

-- kv_history: lists the retained puts and deletes of a key, oldest first.
--
-- Arguments: bucket, key.
-- Returns:   one row per change. operation is put or delete; a delete has no value.
-- Example:   SELECT revision, operation, pgcursus.text_of(value) FROM pgcursus.kv_history('settings', 'colour');
-- Errors:    as kv_get().
-- Tables:    as kv_get().
CREATE OR REPLACE FUNCTION pgcursus.kv_history(bucket text, key text)
RETURNS TABLE (revision bigint, operation text, value bytea, created_at timestamptz)
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.kv_history_as(pgcursus_internal.caller_ticket(), bucket, key)
$$;

-- kv_changes: lists the changes to a bucket after a revision.
--
-- Arguments: bucket;
--            after        the last revision that the caller has seen; 0: from the beginning;
--            max_changes  the maximum number of rows; NULL: no limit.
-- Returns:   one row per change, in revision order. operation is put or delete. Each key has at least its last change,
--            and earlier ones within the bucket's history limit. Purges, and deletes older than the bucket's TTL, are
--            removed after a minute.
-- Example:   SELECT revision, key, pgcursus.text_of(value) FROM pgcursus.kv_changes('settings', after => 41);
-- Errors:    as kv_get(); invalid_parameter_value if after is beyond the bucket's last revision.
-- Tables:    kv_buckets, kv_entries (read).
--
-- Writers lock the bucket, so revisions become visible in order.
CREATE OR REPLACE FUNCTION pgcursus.kv_changes(bucket text, after bigint DEFAULT 0, max_changes bigint DEFAULT NULL)
RETURNS TABLE (revision bigint, key text, operation text, value bytea, created_at timestamptz)
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.kv_changes_as(pgcursus_internal.caller_ticket(), bucket, after, max_changes)
$$;

-- kv_listen: subscribes the session to notifications about changes to a bucket.
--
-- Arguments: bucket.
-- Returns:   the channel name, for UNLISTEN. The payload of each notification is the bucket name.
-- Example:   SELECT pgcursus.kv_listen('settings');
-- Errors:    as kv_get().
-- Tables:    kv_buckets, cluster_settings (read).
--
-- The notes on listen() apply.
CREATE OR REPLACE FUNCTION pgcursus.kv_listen(bucket text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.kv_listen_as(pgcursus_internal.caller_ticket(), bucket);
END
$$;

-- create_bucket: creates a key-value bucket.
--
-- Arguments: bucket           the name, 1 to 1,000 bytes;
--            max_history      the number of entries retained per key;
--            max_value_bytes  the maximum value size; capped at 104,791,600, which fits the frames of all protocols;
--            ttl              the time after which entries expire; NULL, or 100 years or more: never;
--            if_not_exists    do nothing if the bucket exists.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.create_bucket('sessions', ttl => interval '1 hour');
-- Errors:    bucket_exists; bucket_rejected, with a reason; limit_exceeded, for a client of a broker.
-- Tables:    kv_buckets, kv_cleaner_states (written), and as charge_principal().
--
-- For administrators, who may grant it to other roles.
CREATE OR REPLACE FUNCTION pgcursus.create_bucket(
  bucket text, max_history int DEFAULT 1, max_value_bytes int DEFAULT 1048576, ttl interval DEFAULT NULL,
  if_not_exists boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.create_bucket_as(
    pgcursus_internal.caller_ticket(), bucket, max_history, max_value_bytes, ttl, if_not_exists);
END
$$;

-- drop_bucket: deletes a key-value bucket and its entries, and ends its watches.
--
-- Arguments: bucket.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.drop_bucket('sessions');
-- Errors:    bucket_not_found; lock_not_available after lock_timeout.
-- Tables:    kv_buckets (written).
--
-- For administrators, who may grant it to other roles. Housekeeping reclaims the space.
CREATE OR REPLACE FUNCTION pgcursus.drop_bucket(bucket text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.drop_bucket_as(pgcursus_internal.caller_ticket(), bucket);
END
$$;

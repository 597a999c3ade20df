-- Administering topics and the installation from SQL.
--
-- Problem
--   An application's migrations need to create and change topics in their own transactions, without a broker. After a
--   restore, an operator also has to tell the database facts that it cannot find out by itself.
--
-- Design
--   create_topic(), alter_topic() and drop_topic() use the same code as the brokers (topic/save.sql and
--   topic/delete.sql), and report its errors with standard SQLSTATEs. after_restore() starts a new leader epoch on
--   every partition. claim_remote_storage() makes this database the owner of the remote storage, and
--   set_remote_delete_delay() sets how long objects outlive their records. See docs/operations/backup.md.
--
-- Invariants
--   * Every function except version() runs as its caller and passes a ticket. authorize_administrator() then checks
--     EXECUTE on the public function, so a GRANT on that function delegates the operation.
--   * after_restore() does not claim the remote storage, because clones run it too.
--   * tools/copy-version writes the literal in version().

-- create_topic: creates a topic.
--
-- Arguments: topic;
--            partitions  NULL: the brokers' default_partitions, which is 1 unless it is configured;
--            settings  an object of Kafka topic configs, such as retention.ms and cleanup.policy, as strings, numbers
--              or booleans. It may also contain partitioner ('murmur2', the default, 'hash_key' or 'round_robin'),
--              auth_policy ('open', the default, 'deny_write', 'deny_read' or 'acl') and the arrays read_acl and
--              write_acl. replication_factor, idempotent, event_sourcing and aggregate_replay, as in the view topics,
--              cannot be changed later;
--            if_not_exists  do nothing if the topic exists, even if its settings differ.
-- Returns:   true if the topic was created.
-- Example:   SELECT pgcursus.create_topic('orders', 4, '{"retention.ms": 604800000}');
-- Errors:    duplicate_object if the topic exists; invalid_parameter_value for an invalid name or setting;
--            serialization_failure above READ COMMITTED if it is created concurrently.
-- Tables:    topic_definitions (read), and as save_topic().
--
-- Administrators can grant it to other roles, such as one that runs application migrations. Brokers see the topic
-- when the caller commits; until then, other sessions wait to create topics. The brokers' limits on topics and
-- partitions do not apply.
CREATE OR REPLACE FUNCTION pgcursus.create_topic(
  topic text, partitions int DEFAULT NULL, settings jsonb DEFAULT '{}', if_not_exists boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.create_topic_as(
    pgcursus_internal.caller_ticket(), topic, partitions, settings, if_not_exists);
END
$$;

-- alter_topic: adds partitions to a topic or changes its settings.
--
-- Arguments: topic;
--            partitions  the new number, which cannot be lower than the current one; NULL: unchanged;
--            settings  as in create_topic(). Omitted settings are unchanged, and null restores the default;
--            if_exists  do nothing if the topic does not exist;
--            force  add partitions or change the partitioner although the topic is compacted and has records. Compaction
--              never removes the old values of the keys that move. Pending and delayed records count once committed.
-- Returns:   true if the topic exists.
-- Example:   SELECT pgcursus.alter_topic('orders', partitions => 8, settings => '{"retention.ms": null}');
-- Errors:    undefined_object if the topic does not exist; invalid_parameter_value for an invalid setting or fewer
--            partitions; object_in_use if the access policy would reject a table's outbox;
--            object_not_in_prerequisite_state if the change needs force; serialization_failure above READ COMMITTED if
--            the topic is changed concurrently.
-- Tables:    as save_topic().
--
-- Administrators can grant it to other roles, which can then change any topic, including its access policy. Brokers
-- see the change when the caller commits. A call that changes nothing succeeds. Changing the number of partitions or
-- the partitioner changes the partition of a key.
CREATE OR REPLACE FUNCTION pgcursus.alter_topic(
  topic text, partitions int DEFAULT NULL, settings jsonb DEFAULT '{}', if_exists boolean DEFAULT false,
  force boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.alter_topic_as(pgcursus_internal.caller_ticket(), topic, partitions, settings, if_exists, force);
END
$$;

-- drop_topic: deletes a topic with its records and committed offsets.
--
-- Arguments: topic;
--            if_exists  do nothing if the topic does not exist.
-- Returns:   true if the topic was deleted.
-- Example:   SELECT pgcursus.drop_topic('orders', if_exists => true);
-- Errors:    undefined_object if the topic does not exist; object_in_use if a table's outbox, an unfinished producer
--            transaction or a CRS2 group with members uses it; lock_not_available if other transactions keep it locked
--            for lock_timeout, or for 30 seconds if that is 0; invalid_transaction_state above READ COMMITTED.
-- Tables:    as delete_topic().
--
-- Administrators can grant it to other roles, which can then delete any topic. Brokers see the deletion when the caller
-- commits; until then, the topic's producers wait. Its dead-letter topic is not deleted.
CREATE OR REPLACE FUNCTION pgcursus.drop_topic(topic text, if_exists boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.drop_topic_as(pgcursus_internal.caller_ticket(), topic, if_exists);
END
$$;

-- erase: removes chosen records of a topic, with their copies. All other records keep their offsets.
--
-- Arguments: topic;
--            key           only the records with this key, of any type as in publish(). In a topic with event streams, it is
--              the aggregate, and must be the only selection. A key with a schema, or its JSON, stands for all its versions;
--            partition, offsets  only these records;
--            since, until  the range of append times, excluding until;
--            preview       only count.
--            One of key, offsets, since and until is required. Passing NULL as one of them is an error.
-- Returns:   one row: records  in the topic or the outbox, and the jobs that have outlived their records;
--            delayed  the delayed records that were published and are due between since and until; dead_letters.
-- Example:   SELECT * FROM pgcursus.erase('orders', key => 'customer-7', preview => true);
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if an ACL denies deleting its records;
--            invalid_parameter_value; invalid_transaction_state above READ COMMITTED;
--            object_not_in_prerequisite_state if a selected record may be in tiered storage, in an open transaction or in a
--            packed batch that SQL cannot read, or if a schedule has the key.
-- Tables:    as erase_records().
--
-- It also removes the records' jobs, dead letters and snapshots, and a sink's error that names them. With a key, the tombstones
-- in a compacted topic stay without their headers and metadata, and are not counted. Administrators can grant it to other roles.
--
-- It waits for the open transactions of the topic's workers, which then wait for the caller's, except to extend a lease.
-- Producers do not wait, except in the partition of an aggregate or of a selected record that was still in the outbox.
CREATE OR REPLACE FUNCTION pgcursus.erase(
  topic text, key anycompatible DEFAULT NULL::tid, partition int DEFAULT NULL, offsets bigint[] DEFAULT '{-1}',
  since timestamptz DEFAULT '-infinity', until timestamptz DEFAULT 'infinity', preview boolean DEFAULT false,
  OUT records bigint, OUT delayed bigint, OUT dead_letters bigint)
LANGUAGE sql VOLATILE
AS $$
  SELECT * FROM pgcursus_internal.erase_as(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.key_of(key),
    pg_catalog.pg_typeof(key) OPERATOR(pg_catalog.<>) pg_catalog.pg_typeof(NULL::pg_catalog.tid),  -- only the default has this type
    partition, offsets, since, until, preview)
$$;

-- after_restore: verifies a restore from backup, and starts a new leader epoch on every partition.
--
-- Arguments: none.
-- Returns:   the number of partitions.
-- Example:   SELECT pgcursus.after_restore();
-- Errors:    data_corrupted if a topic lacks records to which other tables refer, as after a dump that excluded some tables' data;
--            object_not_in_prerequisite_state if the restore has not finished.
-- Tables:    delegation_tokens, console_sessions, subject_settings, broker_registrations, queue_holds, unnotified_writes (written),
--            and as check_restored_records(), begin_log_epoch(), rebuild_relay_state() and rebuild_queue_bounds().
--
-- For administrators. Run it once after the restore, before brokers and callers of maintain() start.
--
-- Offsets beyond the restored log end will be reused, and the new epoch lets clients detect the truncation (KIP-320).
-- Brokers also begin one by themselves, after a dump is restored or the server is started. All delegation tokens and
-- console sessions are revoked, because some may have been revoked since the backup. Schema IDs skip 10,000 numbers,
-- because serializers have cached the lost ones. The brokers that were running during the backup are unregistered, so
-- that they are not reported as crashed. A queue's max_hold starts again, so that its workers have time to catch up. The
-- positions of the relay and the bounds of the queues are rebuilt from the rows.
CREATE OR REPLACE FUNCTION pgcursus.after_restore()
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.after_restore_as(pgcursus_internal.caller_ticket());
END
$$;

-- claim_remote_storage: makes this database the owner of the remote storage that its brokers are configured with.
--
-- Arguments: force  accept a store that lacks the newest objects, and upload all records again that PostgreSQL still has.
-- Returns:   nothing. A broker completes the claim within seconds if its store has the newest objects of the tiered
--            topics. Until then nothing is uploaded or deleted, and `pgcursus doctor` names an object that is missing.
-- Example:   SELECT pgcursus.claim_remote_storage();
-- Errors:    none.
-- Tables:    remote_store, remote_owner_tokens, remote_objects (written), and as upload_again().
--
-- For administrators. Run it when this database has replaced the previous owner: after a restore, after pg_upgrade, or
-- after the objects have been copied to another bucket. Never run it in a clone. The previous owner stops uploading and
-- deleting, and this database deletes objects that the previous owner may still need, after remote_delete_delay_ms.
-- That delay restarts for the objects that are already retired.
CREATE OR REPLACE FUNCTION pgcursus.claim_remote_storage(force boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.claim_remote_storage_as(pgcursus_internal.caller_ticket(), force);
END
$$;

-- set_remote_delete_delay: sets how long an object in remote storage outlives its records.
--
-- Arguments: delay  from 0 to 100 years.
-- Example:   SELECT pgcursus.set_remote_delete_delay('7 days');
-- Errors:    22023 invalid_parameter_value.
-- Tables:    remote_store, audit_events (written).
--
-- For administrators. The delay protects the database's backups, so a broker's remote_delete_delay_ms only raises it. To
-- shorten it, lower that setting on all brokers first.
CREATE OR REPLACE FUNCTION pgcursus.set_remote_delete_delay(delay interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_remote_delete_delay_as(pgcursus_internal.caller_ticket(), delay);
END
$$;

-- version: returns the version of pgcursus that installed the schema.
--
-- Arguments: none.
-- Returns:   MAJOR.MINOR.PATCH.
-- Example:   SELECT pgcursus.version();
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.version()
RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
  SELECT '0.6.0';  -- written by tools/copy-version
$$;

-- Publishing records from SQL: now, at a later time, or on a schedule.
--
-- Problem
--   An application needs to publish a record in the transaction that changes its data. Appending to the log would do
--   that, but an offset can only be assigned under the partition's lock, so a long transaction would block every other
--   producer of the partition.
--
-- Design
--   publish(), publish_batch() and publish_many() insert into the outbox, from which the relay appends after the commit.
--   publish_now() and publish_batch_now() append directly, for callers that need the offset and accept the lock.
--   publish_status() reports the fate of a record, cancel_delayed() withdraws a delayed one, and schedule() publishes a
--   record at the times of a cron expression.
--
--   Each function runs as its caller, converts keys and payloads (outbox/publish_record.sql), and calls
--   a SECURITY DEFINER function with the caller's ticket (auth/callers.sql). publish() and publish_now() first try without
--   a ticket, which is enough for a topic that is open to every writer. See docs/guides/sql.md#publish-in-a-transaction.
--
-- Invariants
--   * No function here is SECURITY DEFINER, because converting a value can run a cast that the caller owns.
--   * No function here changes lastval(), because an application's trigger may call it (base/lastval.sql).
--   * The overloads of publish() for anyelement and for text have the same parameters and defaults, and so have those
--     of publish_now(). A call without a payload is therefore ambiguous or reaches fail_unnamed_payload(), and never
--     writes a tombstone.

-- publish: publishes one record in the caller's transaction. It reaches the log shortly after the commit.
--
-- Arguments: topic;
--            key          any type, converted like payload, but ROW(a, b) to a JSON array; omitted or NULL: no key;
--            payload      required; any type; text, json and bytea are stored byte for byte, and other types as JSON text
--              without the quotes around a string; NULL: a tombstone;
--            partition    NULL: the topic's partitioner chooses; with no key or with round_robin, any partition;
--            event_type, metadata, created_at  optional record attributes;
--            headers      an optional JSON object; a value is text, null, or {"base64": "..."} for bytes;
--            idempotency_key  optional; later records with the same idempotency key are dropped for the duration of the
--              broker setting idempotency_key_ttl_ms;
--            deliver_at   optional; the record enters the log at this time. Until then the view delayed lists it.
-- Returns:   the record's ID, which increases with each call. It is not an offset. take() returns it as the job's ID, and
--            publish_status() tells whether the record was appended or dropped as a duplicate.
-- Example:   SELECT pgcursus.publish('orders', key => 'order-7', payload => '{"id": 7}');
-- Errors:    undefined_object for an unknown topic; invalid_parameter_value for an unknown partition, invalid headers
--            or an oversized record; insufficient_privilege if the role may not write to the topic;
--            feature_not_supported for an aggregate_replay topic; serialization_failure above READ COMMITTED if the
--            topic was truncated or deleted after the transaction's snapshot; invalid_parameter_value for an infinite
--            deliver_at; configuration_limit_exceeded if the topic has max_delayed_records_per_topic delayed records.
-- Tables:    as enqueue_record().
--
-- It neither blocks nor waits for other publishers, however long the transaction runs. A transaction's records keep
-- their order within each partition. Two transactions are ordered if the first committed before the second began to
-- publish.
--
-- payload has a default only because it follows key. A call without it matches both overloads, so PostgreSQL rejects it
-- as "not unique", and cannot write a tombstone by mistake. For publish('orders', 'x') with text, json or jsonb, further
-- overloads raise an error that shows the correct call.
CREATE OR REPLACE FUNCTION pgcursus.publish(
  topic text, key anycompatible DEFAULT NULL::text, payload anyelement DEFAULT NULL::text, partition int DEFAULT NULL,
  event_type text DEFAULT NULL, metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL, deliver_at timestamptz DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key     CONSTANT pg_catalog.bytea := pgcursus_internal.key_of(key);
  _payload CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(payload);
  _lastval bigint := pgcursus_internal.saved_lastval();
  _id      bigint;
BEGIN
  _id := coalesce(
    pgcursus_internal.enqueue_record(NULL, topic, _key, _payload, partition, event_type, metadata, created_at, headers,
                                     idempotency_key, deliver_at),
    pgcursus_internal.enqueue_record(pgcursus_internal.caller_ticket(), topic, _key, _payload, partition, event_type, metadata,
                                     created_at, headers, idempotency_key, deliver_at));
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _id;
END
$$;

-- publish (overload): for text payloads and string literals.
CREATE OR REPLACE FUNCTION pgcursus.publish(
  topic text, key anycompatible DEFAULT NULL::text, payload text DEFAULT NULL, partition int DEFAULT NULL,
  event_type text DEFAULT NULL, metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL, deliver_at timestamptz DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key     CONSTANT pg_catalog.bytea := pgcursus_internal.key_of(key);
  _payload CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(payload);
  _lastval bigint := pgcursus_internal.saved_lastval();
  _id      bigint;
BEGIN
  _id := coalesce(
    pgcursus_internal.enqueue_record(NULL, topic, _key, _payload, partition, event_type, metadata, created_at, headers,
                                     idempotency_key, deliver_at),
    pgcursus_internal.enqueue_record(pgcursus_internal.caller_ticket(), topic, _key, _payload, partition, event_type, metadata,
                                     created_at, headers, idempotency_key, deliver_at));
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _id;
END
$$;

-- publish (overload): rejects a text value without a name.
CREATE OR REPLACE FUNCTION pgcursus.publish(topic text, unnamed text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish', topic, pg_catalog.pg_typeof(unnamed));
END
$$;

-- publish (overload): rejects a json value without a name.
CREATE OR REPLACE FUNCTION pgcursus.publish(topic text, unnamed json)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish', topic, pg_catalog.pg_typeof(unnamed));
END
$$;

-- publish (overload): rejects a jsonb value without a name.
CREATE OR REPLACE FUNCTION pgcursus.publish(topic text, unnamed jsonb)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish', topic, pg_catalog.pg_typeof(unnamed));
END
$$;

-- publish_batch: publishes an array of records, like one publish() call for each.
--
-- Arguments: topic;
--            keys, payloads  arrays of any type, converted as in publish(); keys may be NULL;
--            partition       for all records; NULL: chosen by the topic's partitioner;
--            the others      optional arrays of the arguments of publish() except deliver_at, one element per record.
-- Returns:   the number of records.
-- Example:   SELECT pgcursus.publish_batch('orders', keys => array_agg(o.id), payloads => array_agg(to_jsonb(o)))
--              FROM orders o;
-- Errors:    as publish(); invalid_parameter_value if the arrays differ in length.
-- Tables:    as enqueue_records().
CREATE OR REPLACE FUNCTION pgcursus.publish_batch(
  topic text, keys anycompatiblearray, payloads anyarray, partition int DEFAULT NULL, event_types text[] DEFAULT NULL,
  metadata text[] DEFAULT NULL, created_at timestamptz[] DEFAULT NULL, headers jsonb[] DEFAULT NULL,
  idempotency_keys text[] DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
  _result  bigint;
BEGIN
  _result := pgcursus_internal.enqueue_record_batch(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of_each(keys),
    pgcursus_internal.bytes_of_each(payloads), partition, event_types, metadata, created_at, headers, idempotency_keys);
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _result;
END
$$;

-- publish_many: publishes an array of records as publish_batch() does, with optional delays, and returns their IDs.
--
-- Arguments: as publish_batch();
--            deliver_at  an optional array of that argument of publish(), one element per record.
-- Returns:   the IDs that publish() would return, in array order.
-- Example:   SELECT pgcursus.publish_many('reminders', keys => ARRAY[7, 8], payloads => ARRAY['{}', '{}'],
--                                         deliver_at => ARRAY[NULL, now() + interval '1 hour']);
-- Errors:    as publish() and publish_batch().
-- Tables:    as enqueue_records().
CREATE OR REPLACE FUNCTION pgcursus.publish_many(
  topic text, keys anycompatiblearray, payloads anyarray, partition int DEFAULT NULL, event_types text[] DEFAULT NULL,
  metadata text[] DEFAULT NULL, created_at timestamptz[] DEFAULT NULL, headers jsonb[] DEFAULT NULL,
  idempotency_keys text[] DEFAULT NULL, deliver_at timestamptz[] DEFAULT NULL)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
  _result  bigint[];
BEGIN
  _result := pgcursus_internal.publish_many_as(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of_each(keys), pgcursus_internal.bytes_of_each(payloads),
    partition, event_types, metadata, created_at, headers, idempotency_keys, deliver_at);
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _result;
END
$$;

-- publish_status: tells what has become of a record that publish() accepted.
--
-- Arguments: topic; id  the result of publish().
-- Returns:   one row, whose state is delayed; pending (in the outbox); appended, with its offset; duplicate (dropped
--            because of its idempotency key); cancelled by cancel_delayed(); or unknown. If a delayed or pending record
--            has duplicate_of, it will be dropped unless that record's idempotency key expires first.
-- Example:   SELECT state, duplicate_of FROM pgcursus.publish_status('orders', 42);
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not write to the topic.
-- Tables:    as locate_record().
--
-- An appended record is known until retention removes it, and a dropped one for a day.
CREATE OR REPLACE FUNCTION pgcursus.publish_status(topic text, id bigint)
RETURNS pgcursus.publish_state
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.publish_status_as(pgcursus_internal.caller_ticket(), topic, id);
END
$$;

-- cancel_delayed: cancels a delayed record in the caller's transaction.
--
-- Arguments: topic;
--            id               the result of publish(), or the column id of the view delayed;
--            idempotency_key  instead of id: cancels all delayed records of the topic that have this idempotency key;
--            key              instead of id: the same for a record key, of any type as in publish().
-- Returns:   true if a record was cancelled: once the caller commits, it never enters the log. false if there is no such
--            record, because it was delivered or cancelled or never existed.
-- Example:   SELECT pgcursus.cancel_delayed('reminders', key => 'cart-7');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not write to the topic;
--            invalid_parameter_value unless exactly one of id, key and idempotency_key is given; serialization_failure
--            above READ COMMITTED if the record was delivered or cancelled after the transaction's snapshot.
-- Tables:    delayed_records (written), and as count_delayed_records() and record_dropped().
--
-- The row lock decides a race with delivery. The record is not delivered while the caller's transaction is open.
CREATE OR REPLACE FUNCTION pgcursus.cancel_delayed(
  topic text, id bigint DEFAULT NULL, idempotency_key text DEFAULT NULL, key anycompatible DEFAULT NULL::text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
  _result  boolean;
BEGIN
  _result := pgcursus_internal.cancel_delayed_as(
    pgcursus_internal.caller_ticket(), topic, id, idempotency_key, pgcursus_internal.key_of(key));
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _result;
END
$$;

-- publish_now: appends one record directly to the log in the caller's transaction.
--
-- Arguments: as publish(), without idempotency_key and deliver_at.
-- Returns:   the record's offset, which is final when the caller commits. After a rollback the offset is reused.
-- Example:   SELECT pgcursus.publish_now('orders', key => 'order-7', payload => '{"id": 7}');
-- Errors:    as publish(); serialization_failure above READ COMMITTED after a concurrent append: retry the transaction.
-- Tables:    as append_now().
--
-- It first appends the partition's records that publish() has accepted and that this transaction can see, so it never
-- overtakes them. The exception is a call within a statement that changes a table with an outbox for the same topic.
--
-- Use it in short transactions that need the offset, and publish() otherwise: all other writers of the partition wait
-- until the transaction ends. To avoid deadlocks, write to several partitions in topic and partition order, as
-- publish_batch_now() does.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(
  topic text, key anycompatible DEFAULT NULL::text, payload anyelement DEFAULT NULL::text, partition int DEFAULT NULL,
  event_type text DEFAULT NULL, metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key     CONSTANT pg_catalog.bytea := pgcursus_internal.key_of(key);
  _payload CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(payload);
BEGIN
  RETURN coalesce(
    CASE WHEN pgcursus_internal.expects_open_topics() THEN
      pgcursus_internal.append_now(NULL, topic, _key, _payload, partition, event_type, metadata, created_at, headers) END,
    pgcursus_internal.append_now(pgcursus_internal.caller_ticket(), topic, _key, _payload, partition, event_type, metadata,
                                 created_at, headers));
END
$$;

-- publish_now (overload): for text payloads and string literals.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(
  topic text, key anycompatible DEFAULT NULL::text, payload text DEFAULT NULL, partition int DEFAULT NULL,
  event_type text DEFAULT NULL, metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key     CONSTANT pg_catalog.bytea := pgcursus_internal.key_of(key);
  _payload CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(payload);
BEGIN
  RETURN coalesce(
    CASE WHEN pgcursus_internal.expects_open_topics() THEN
      pgcursus_internal.append_now(NULL, topic, _key, _payload, partition, event_type, metadata, created_at, headers) END,
    pgcursus_internal.append_now(pgcursus_internal.caller_ticket(), topic, _key, _payload, partition, event_type, metadata,
                                 created_at, headers));
END
$$;

-- publish_now (overload): rejects a text value without a name.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(topic text, unnamed text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish_now', topic, pg_catalog.pg_typeof(unnamed));
END
$$;

-- publish_now (overload): rejects a json value without a name.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(topic text, unnamed json)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish_now', topic, pg_catalog.pg_typeof(unnamed));
END
$$;

-- publish_now (overload): rejects a jsonb value without a name.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(topic text, unnamed jsonb)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.fail_unnamed_payload('publish_now', topic, pg_catalog.pg_typeof(unnamed));
END
$$;

-- publish_batch_now: appends an array of records directly to the log in the caller's transaction.
--
-- Arguments: as publish_batch(), without idempotency_keys.
-- Returns:   the partition and offset of each record, in array order. They are final when the caller commits.
-- Example:   SELECT * FROM pgcursus.publish_batch_now('orders', keys => ARRAY[7, 8], payloads => ARRAY['{}', '{}']);
-- Errors:    as publish_now() and publish_batch().
-- Tables:    as flush_outbox(), append() and store_record_ids().
--
-- Partitions are locked in the global lock order, so concurrent calls cannot deadlock unless their transactions already
-- hold other partition locks.
CREATE OR REPLACE FUNCTION pgcursus.publish_batch_now(
  topic text, keys anycompatiblearray, payloads anyarray, partition int DEFAULT NULL, event_types text[] DEFAULT NULL,
  metadata text[] DEFAULT NULL, created_at timestamptz[] DEFAULT NULL, headers jsonb[] DEFAULT NULL)
RETURNS TABLE (record_partition int, record_offset bigint)
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
BEGIN
  RETURN QUERY
  SELECT a.*
    FROM pgcursus_internal.append_batch_now(
      pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of_each(keys),
      pgcursus_internal.bytes_of_each(payloads), partition, event_types, metadata, created_at, headers) a;
  _lastval := pgcursus_internal.restore_lastval(_lastval);
END
$$;

-- schedule: creates or replaces a schedule, which publishes a record at the times of a cron expression.
--
-- Arguments: name       identifies the schedule in the database; up to 249 bytes without spaces;
--            topic;
--            cron       minute, hour, day of month, month and day of week, or a shorthand such as @daily;
--            time_zone  UTC, or a name such as Europe/Berlin;
--            payload    any type, converted as in publish(); omitted: empty; NULL: a tombstone;
--            key, headers, event_type  as in publish(). The record may have 64 KiB in all.
-- Returns:   the time of the next run.
-- Example:   SELECT pgcursus.schedule('report', 'jobs', '30 6 * * mon-fri', time_zone => 'Europe/Berlin', payload => 'daily');
-- Errors:    invalid_parameter_value for an invalid name, expression or time zone, or an expression that never matches;
--            insufficient_privilege if the role may not write to the topic, or to that of the schedule that it replaces;
--            configuration_limit_exceeded if there are max_schedules schedules; otherwise as publish().
-- Tables:    schedule_definitions (written).
--
-- A broker publishes each run exactly once, with the rights that the caller has at that time. The record has the headers
-- cursus-schedule and cursus-scheduled-at. Calling the function again neither loses nor repeats a run. If several runs
-- are due, only the latest is published. See docs/guides/queues.md#recurring-jobs-create-a-cron-job.
CREATE OR REPLACE FUNCTION pgcursus.schedule(
  name text, topic text, cron text, time_zone text DEFAULT 'UTC', payload anycompatible DEFAULT ''::text,
  key text DEFAULT NULL, headers jsonb DEFAULT NULL, event_type text DEFAULT NULL)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
  _result  pg_catalog.timestamptz;
BEGIN
  _result := pgcursus_internal.schedule_as(
    pgcursus_internal.caller_ticket(), name, topic, cron, time_zone, pgcursus_internal.bytes_of(payload),
    pgcursus_internal.key_of(key), headers, event_type);
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _result;
END
$$;

-- unschedule: deletes a schedule in the caller's transaction.
--
-- Arguments: name  as passed to schedule().
-- Returns:   true. Runs that were already published are not affected.
-- Example:   SELECT pgcursus.unschedule('report');
-- Errors:    undefined_object for an unknown schedule; insufficient_privilege if the role may not write to its topic.
-- Tables:    schedule_definitions (written).
CREATE OR REPLACE FUNCTION pgcursus.unschedule(name text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
  _result  boolean;
BEGIN
  _result := pgcursus_internal.unschedule_as(pgcursus_internal.caller_ticket(), name);
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _result;
END
$$;

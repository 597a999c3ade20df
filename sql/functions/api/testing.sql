-- Testing applications that publish and consume.
--
-- Problem
--   A test often runs in one transaction that it rolls back. The relay sees only committed records, so such a test
--   could never read what it has published. Tests also need to empty topics, which a writer must not be able to do in
--   production.
--
-- Design
--   pending_records() returns the records that the transaction has published, in any database. relay_outbox() appends
--   published records to the log within the transaction, and reset_topics() empties topics. Those two work only after
--   the schema's owner has called set_test_database(). See testing/test_support.sql and docs/guides/frameworks.md#test-in-ci-without-a-broker.
--
-- Invariants
--   * relay_outbox() calls check_test_database() before it changes anything, and so does reset_topics_as().
--   * relay_outbox() locks all partitions that have outbox records, in key order, before it appends any record.

-- pending_records: returns the records that the current transaction has published and that are not in the log yet.
--
-- Arguments: topic  NULL: all topics.
-- Returns:   the records of publish(), publish_batch() and outbox() triggers, in the order of publication. Delayed
--            records have a deliver_at. Records of other transactions and of rolled-back savepoints never appear.
-- Example:   SELECT event_type, payload_json FROM pgcursus.pending_records('orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not write to the topic, or
--            if the topic is the outbox of a table and the role may read neither of them.
-- Tables:    outbox_records, delayed_records, topic_definitions (read).
--
-- It works in any database. Idempotency keys are checked when a record enters the log, so duplicates are included.
CREATE OR REPLACE FUNCTION pgcursus.pending_records(topic text DEFAULT NULL)
RETURNS SETOF pgcursus.pending_record
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY SELECT * FROM pgcursus_internal.pending_records_as(pgcursus_internal.caller_ticket(), topic);
END
$$;

-- relay_outbox: in a test database, moves published records to the log within the caller's transaction.
--
-- Arguments: due_by  also delivers the delayed records that are due by this time; NULL: now; 'infinity': all.
-- Returns:   the number of records appended, which excludes those with a duplicate idempotency key.
-- Example:   SELECT pgcursus.relay_outbox();
-- Errors:    as check_test_database(); object_not_in_prerequisite_state if a partition rejects the records.
-- Tables:    outbox_records, delayed_records (written), and as append_locked_outbox_records().
--
-- It relays the records of the current transaction and all committed ones. read(), consume() and take() can then return
-- them in the same transaction, and a rollback undoes everything. The partitions stay locked until the transaction
-- ends, which is why production databases do not allow it. There, use drain_outbox().
--
-- A broker may be running: each record is still appended once and in order, but the broker may append some of them.
CREATE OR REPLACE FUNCTION pgcursus.relay_outbox(due_by timestamptz DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _due_by CONSTANT pg_catalog.timestamptz := coalesce(due_by, clock_timestamp());
  _logs   bigint[];
  _ids    bigint[];
  _keys   bigint[];
  _key    bigint;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  PERFORM check_test_database('relay_outbox');
  PERFORM move_delayed_records(ARRAY(
    SELECT d.id
      FROM delayed_records d
     WHERE d.deliver_at BETWEEN (SELECT earliest_due_time()) AND _due_by AND d.byte_count >= 0  -- selects the index
     ORDER BY d.deliver_at, d.id
       FOR UPDATE));
  SELECT array_agg(o.log_id), array_agg(o.id), array_agg(DISTINCT partition_lock_key(o.log_id, o.partition))
    INTO _logs, _ids, _keys
    FROM outbox_records o;
  FOR _key IN SELECT k FROM unnest(_keys) k ORDER BY k LOOP
    PERFORM pg_advisory_xact_lock(_key);
  END LOOP;
  RETURN (SELECT coalesce(sum(append_locked_outbox_records(l.log_id, l.ids)), 0)::bigint
            FROM (SELECT o.log_id, array_agg(o.id) AS ids FROM unnest(_logs, _ids) AS o (log_id, id) GROUP BY o.log_id ORDER BY o.log_id) l);
END
$$;

-- reset_topics: in a test database, returns topics to the state in which they were created.
--
-- Arguments: topics  their names; without arguments, all topics to which the role may write.
-- Returns:   the number of topics that were reset, including their dead-letter topics.
-- Example:   SELECT pgcursus.reset_topics('orders', 'mails');
-- Errors:    as check_test_database(); undefined_object for an unknown topic; insufficient_privilege if the role may
--            not write to one; object_in_use if one has active consumers or an open producer transaction;
--            lock_not_available if another transaction keeps one locked for 5 seconds.
-- Tables:    outbox_records (written), and as truncate_topic() and remove_delayed_records().
--
-- It removes records, whether relayed, pending or delayed, and committed offsets, queue state, idempotency keys and
-- dead letters. Offsets restart at 0. Topic settings, ACLs, outbox() triggers, schedules and retry policies stay. A
-- rollback undoes the reset.
CREATE OR REPLACE FUNCTION pgcursus.reset_topics(VARIADIC topics text[] DEFAULT ARRAY[pgcursus_internal.omitted()])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.reset_topics_as(
    pgcursus_internal.caller_ticket(),
    CASE WHEN topics[1] OPERATOR(pg_catalog.=) pgcursus_internal.omitted() THEN NULL ELSE coalesce(topics, '{}') END);
END
$$;

-- set_test_database: marks this database as a test database, where writers may call relay_outbox() and reset_topics().
--
-- Arguments: enabled  false removes the mark;
--            force    marks the database even if its log contains records.
-- Returns:   true if the call changed the mark.
-- Example:   SELECT pgcursus.set_test_database();
-- Errors:    object_not_in_prerequisite_state if the log contains records, which suggests a production database;
--            invalid_parameter_value if enabled is NULL.
-- Tables:    cluster_settings (written), record_batches (read).
--
-- Only the schema's owner may call it. Call it from the test setup, never from a migration. A database created with
-- this one as its template is also a test database; a database restored from a dump is not.
CREATE OR REPLACE FUNCTION pgcursus.set_test_database(enabled boolean DEFAULT true, force boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.set_test_database_as(pgcursus_internal.caller_ticket(), enabled, force);
END
$$;

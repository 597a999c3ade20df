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
  _ids    bigint[];
  _keys   bigint[];
  _key    bigint;
BEGIN
  PERFORM check_test_database('relay_outbox');
  PERFORM move_delayed_records(ARRAY(
    SELECT d.id
      FROM delayed_records d
     WHERE d.deliver_at BETWEEN (SELECT earliest_due_time()) AND _due_by AND d.byte_count >= 0  -- selects the index
     ORDER BY d.deliver_at, d.id
       FOR UPDATE));
  SELECT coalesce(array_agg(o.id), '{}'), coalesce(array_agg(DISTINCT partition_lock_key(o.log_id, o.partition)), '{}')
    INTO _ids, _keys
    FROM outbox_records o;
  FOR _key IN SELECT k FROM unnest(_keys) k ORDER BY k LOOP
    PERFORM pg_advisory_xact_lock(_key);
  END LOOP;
  RETURN append_locked_outbox_records(_ids);
END
$$;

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
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _lock_timeout CONSTANT text := current_setting('lock_timeout');
  _deadline     CONSTANT timestamptz := clock_timestamp() + coalesce(nullif(_lock_timeout, '0'), '30s')::interval;
  _existed boolean;
  _detail  text;
BEGIN
  -- An older snapshot would hide the groups, transactions and outboxes that use the topic.
  IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state',
      MESSAGE = format('cannot drop topic "%s" at isolation level %s', topic, upper(current_setting('transaction_isolation') COLLATE "C")),
      HINT = 'Use a READ COMMITTED transaction.';
  END IF;
  PERFORM force_synchronous_commit();
  -- Like a broker, release the locks between attempts, so that producers do not queue behind them.
  LOOP
    BEGIN
      _existed := delete_topic(topic, coalesce(if_exists, false));
      EXIT;
    EXCEPTION
      WHEN SQLSTATE 'PC001' THEN
        GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
        PERFORM fail_topic_change('drop', topic, SQLERRM, _detail::jsonb);
      WHEN lock_not_available THEN
        IF clock_timestamp() >= _deadline THEN
          RAISE EXCEPTION USING ERRCODE = 'lock_not_available',
            MESSAGE = format('cannot drop topic "%s": another transaction holds a lock that is needed', topic),
            HINT = 'The view pgcursus.partition_holders shows the sessions that lock partitions.';
        END IF;
        PERFORM pg_sleep(0.1);
    END;
  END LOOP;
  PERFORM set_config('lock_timeout', _lock_timeout, true);  -- lock_topic() has changed it
  RETURN _existed;
END
$$;

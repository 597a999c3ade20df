-- drop_topic_as: implements drop_topic() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_topic_as(_ticket text, topic text, if_exists boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _lock_timeout CONSTANT pg_catalog.text := current_setting('lock_timeout');
  _deadline     CONSTANT pg_catalog.timestamptz := clock_timestamp() + coalesce(nullif(_lock_timeout, '0'), '30s')::interval;
  _existed boolean;
  _detail  pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.drop_topic');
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

-- Synchronous standbys as in-sync replicas.
--
-- Problem
--   acks=all and min.insync.replicas promise copies of a record, which here are PostgreSQL's synchronous standbys. If a
--   standby is missing, PostgreSQL blocks the commit, which then keeps its locks and its connection for as long as the
--   outage lasts.
--
-- Design
--   A broker's transaction therefore checks first. check_standbys() compares in_sync_replicas() with
--   required_standbys(), and sets pgcursus.standby_is_missing. begin_durable_change() then fails, and the broker
--   retries. begin_durable_appends() lets the transaction continue, so that append() can return a status for each row.
--
--   A topic's min.insync.replicas is compared with durable_copies(), by append() for the writes of brokers and by
--   admit_record() for those of SQL clients. See docs/operations/high-availability.md#durability.
--
-- Invariants
--   * The standbys are checked once per transaction. With a check per row, a producer's second batch could be appended
--     after its first was rejected.
--   * While standbys are configured and none is missing, both begin functions call force_synchronous_commit(). A retry
--     that writes nothing therefore still waits for the standbys.
--   * Nothing lowers a topic's minimum: neither its replication factor, nor an empty synchronous_standby_names. It does not
--     apply to records that were accepted earlier, such as those of the outbox.

-- begin_durable_appends: the first call of a broker's transaction that appends with acks=all, while
-- synchronous_standby_names is set.
--
-- Arguments: none.
-- Returns:   true: the commit will wait for the synchronous standbys, also if all records are duplicates;
--            false: a synchronous standby is missing. The commit will not wait, append() stores nothing, and the broker
--            must acknowledge nothing.
-- Errors:    none.
-- Tables:    as force_synchronous_commit().
--
-- Unlike begin_durable_change() it lets the transaction continue, so that append() can report too few in-sync replicas.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_durable_appends()
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM check_standbys();
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    PERFORM set_config('synchronous_commit', 'local', true);
    RETURN false;
  END IF;
  PERFORM force_synchronous_commit();
  RETURN true;
END
$$;

-- begin_durable_change: the first call of a broker's transaction whose result may acknowledge a change to a client.
--
-- Arguments: none.
-- Returns:   nothing. The commit will wait for the synchronous standbys, whatever else the transaction does.
-- Errors:    lock_not_available while a synchronous standby is missing; the broker retries until the request's
--            deadline.
-- Tables:    as force_synchronous_commit().
--
-- Without the error the commit would block inside PostgreSQL, holding its locks and a connection that reads and appends
-- with acks=1 need.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_durable_change()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM check_standbys();
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    RAISE EXCEPTION USING ERRCODE = 'lock_not_available', MESSAGE = 'a synchronous standby is missing';
  END IF;
  PERFORM force_synchronous_commit();
END
$$;

-- check_standbys: checks whether this transaction's commit would wait for an unavailable synchronous standby.
--
-- Arguments: none.
-- Returns:   nothing. Sets pgcursus.standby_is_missing to 'on' for the transaction if fewer standbys are streaming than
--            synchronous_standby_names requires. Does nothing if the owner lacks pg_read_all_stats.
-- Errors:    none.
-- Tables:    none.
--
-- It runs once per append batch. With a check per row, a producer's second record could be appended after its first was
-- rejected.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_standbys()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _names pg_catalog.text := current_setting('synchronous_standby_names');
BEGIN
  IF _names = '' OR NOT pg_has_role('pg_read_all_stats', 'USAGE') THEN
    RETURN;
  END IF;
  IF in_sync_replicas() - 1 < required_standbys(_names) THEN
    PERFORM set_config('pgcursus.standby_is_missing', 'on', true);
  END IF;
END
$$;

-- in_sync_replicas: the number of servers that can acknowledge a write with acks=all.
--
-- Arguments: none.
-- Returns:   1 for the primary, plus the streaming synchronous standbys, which are visible only with pg_read_all_stats.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.in_sync_replicas()
RETURNS int
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT 1 + count(*)::int
    FROM pg_stat_get_wal_senders() w
   WHERE w.state = 'streaming' AND w.sync_state IN ('sync', 'quorum')
$$;

-- required_standbys: the number of standbys for which a commit waits.
--
-- Arguments: _names  a non-empty value of synchronous_standby_names: 'FIRST 2 (a, b, c)', 'ANY 2 (a, b, c)',
--              '2 (a, b, c)', or a plain list, which requires one.
-- Returns:   that number.
CREATE OR REPLACE FUNCTION pgcursus_internal.required_standbys(_names text)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce(substring(_names COLLATE "C" FROM E'^\\s*(?:(?:[Ff][Ii][Rr][Ss][Tt]|[Aa][Nn][Yy])\\s+)?(\\d+)\\s*\\(')::int, 1)
$$;

-- durable_copies: the number of copies that a write has when it is acknowledged with acks=all.
--
-- Returns:   storage_copies for the primary, plus one for each standby for which a commit waits. With 'ANY 1 (a, b)' that is one
--            standby, although two are in sync.
-- Tables:    broker_limits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.durable_copies()
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT l.storage_copies FROM broker_limits l)
         + least(in_sync_replicas() - 1, required_standbys(current_setting('synchronous_standby_names')));
END
$$;

-- report_durable_copies: durable_copies() for a broker, which reports no more in-sync replicas while a minimum is not met.
--
-- Tables:    as durable_copies().
CREATE OR REPLACE FUNCTION pgcursus_internal.report_durable_copies()
RETURNS int
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN durable_copies();
END
$$;

-- describe_missing_copies: the message for a topic whose minimum is not met.
--
-- Arguments: _topic  its name; _minimum  its min.insync.replicas.
-- Returns:   NULL if durable_copies() meets the minimum.
-- Tables:    as durable_copies().
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_missing_copies(_topic text, _minimum int)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _copies CONSTANT int := durable_copies();
BEGIN
  RETURN CASE WHEN _copies < _minimum
              THEN format('not enough in-sync replicas for topic "%s": %s in sync, %s required', _topic, _copies, _minimum) END;
END
$$;

-- missing_copies_hint: the remedies for a minimum that is not met. APPEND_REPLICAS_HINT is the broker's copy.
CREATE OR REPLACE FUNCTION pgcursus_internal.missing_copies_hint()
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT 'Add a synchronous standby, or set storage_copies if the storage is replicated, or lower min.insync.replicas.'
$$;

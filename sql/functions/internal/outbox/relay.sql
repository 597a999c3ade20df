-- The relay: finding the committed records of the outbox, and moving them to the log in order.
--
-- Problem
--   publish() inserts a row into outbox_records in the application's transaction. The row gets its ID at the insert, but
--   becomes visible at the commit, which may be hours later. The relay has to find every committed row, hundreds of times a
--   second.
--
--   The obvious query is SELECT ... ORDER BY id LIMIT n, followed by a DELETE. It is correct, but starts at the beginning of
--   the index. While any session holds an old snapshot, such as that of pg_dump, the index keeps the entry of every row that
--   was ever relayed, and each poll gets slower.
--
--   The obvious repair is to remember the last ID, and to ask for id > last. That loses records. Transaction A inserts ID 1,
--   transaction B inserts ID 2 and commits, and the relay remembers 2. When A commits, no poll asks for ID 1.
--
-- Design
--   Each row also has the ID of its transaction, xid, and the relay remembers a snapshot instead of an ID. It is `seen` in the
--   row of outbox_progress (relay_position()), and lists the transactions that had not committed by the last step: those in
--   its xip, and all from its xmax on. Transaction A is among them.
--
--   A step of relay_outbox_records() looks up by xid the rows whose transaction is visible now, but was not visible in `seen`
--   (newly_committed_records()). A transaction changes from invisible to visible between exactly one pair of successive
--   snapshots, so exactly one step finds A's row, however low its ID is. The search passes no dead index entries of relayed
--   rows. The step deletes the rows, appends them to the log in ID order (outbox/relay_append.sql) and stores its snapshot,
--   all in one transaction.
--
--   Backlogs. A step is limited in records, bytes and partitions. For each log of which it leaves visible rows behind, it
--   stores a backlog: the ID at which later steps continue (outbox/relay_backlogs.sql). backlog_since then keeps the last
--   snapshot whose rows were all processed, so that unrelayed_records() still finds a partition's rows by xid.
--
--   Holds. The relay must not wait for a partition that an application's transaction has locked, because all other partitions
--   would wait too. It marks the partition's rows as is_held, and stores a hold: the partition and its lowest held ID. Later
--   rows of that partition are held as well, which keeps their order. If the relay cannot even lock a row or its idempotency key,
--   it lists the row in skipped_outbox_records instead.
--   relay_held_records() works off the holds, one partition at a time.
--
--   Restarts. A snapshot means nothing to another server, or after a restore. relay_position() then treats the whole outbox as
--   a backlog. check_outbox_delay() causes the same if rows were loaded with the transaction IDs of another server.
--
--   outbox/relay_schedule.sql decides when each step runs.
--
-- Invariants
--   * Every row that is visible in `seen` has been deleted, held or skipped, unless its log has a backlog whose first_id is at
--     most the row's ID.
--   * That holds without the exception for every row that is visible in backlog_since.
--   * Every held or skipped row has a hold for its partition, whose first_id is at most the row's ID.
--   * One session relays at a time, because each step holds the relay's advisory lock.
--   * A transaction that had written before the step does not advance the position.
--     Its snapshot would count its own later rows as seen.
--   * Records keep their order within a partition: a transaction that has seen a record publishes with a greater ID, and each
--     step takes the lowest IDs of a log.
--
--   relay_violations() in outbox/relay_invariants.sql verifies the first three.

-- relay_outbox_records: one step of the outbox relay: moves committed outbox records to the log.
--
-- Arguments: none.
-- Returns:   a relay_result per partition, and one without a partition for duplicates. is_held without a partition
--            means that prepare_relay() returned false, or that records were skipped.
-- Errors:    as prepare_relay().
-- Tables:    skipped_outbox_records (written), outbox_records (locked), and as choose_relay_step(),
--            store_relay_position() and append_outbox_records().
--
-- The step waits only briefly for partition locks, and is bounded by records, bytes and partitions, so it delays
-- appends little.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_outbox_records()
RETURNS SETOF pgcursus_internal.relay_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  -- A transaction that has already written must not advance the position: the relay would miss any records that it
  -- publishes afterwards.
  _may_advance CONSTANT boolean := pg_current_xact_id_if_assigned() IS NULL;
  -- The last snapshot in which this session had nothing left to relay.
  _empty_at    CONSTANT pg_catalog.pg_snapshot := nullif(current_setting('pgcursus.outbox_snapshot', true), '')::pg_snapshot;
  _from        pgcursus_internal.outbox_progress;
  _step        pg_catalog.record;
  _had_backlog boolean;
  _more        boolean;
  _locked      pg_catalog.tid[];
  _keyed       pg_catalog.tid[];  -- those with an idempotency key
  _new_holds   pgcursus_internal.outbox_hold[];
  _result      pgcursus_internal.relay_result;
BEGIN
  -- Most polls find nothing. They take no lock, and do not read the position.
  IF _empty_at IS NOT NULL AND _may_advance THEN
    PERFORM set_config('pgcursus.outbox_snapshot', pg_current_snapshot()::text, false)
      WHERE NOT EXISTS (SELECT FROM newly_committed_records(_empty_at));
    IF FOUND THEN
      RETURN;
    END IF;
  END IF;
  IF NOT try_lock_relay() THEN
    RETURN;
  END IF;
  PERFORM check_restore_is_complete();  -- as in housekeeping_tasks()
  _from := relay_position();
  _step := choose_relay_step(_from);
  _had_backlog := _from.backlog_since IS NOT NULL;
  _more := cardinality(_step.backlogs) > 0;
  IF _may_advance THEN
    _from.backlog_since := CASE WHEN _more THEN coalesce(_from.backlog_since, _from.seen) END;
    _from.backlogs := _step.backlogs;
    _from.seen := _step.seen;
  END IF;
  IF cardinality(_step.records) = 0 THEN
    PERFORM set_config('pgcursus.outbox_snapshot', _step.seen::text, false) WHERE _may_advance;
    IF _had_backlog AND _may_advance THEN  -- as after a restart; a lost change is repeated by the next poll
      PERFORM set_config('synchronous_commit', 'off', true), store_relay_position(_from);
    END IF;
    RETURN;
  END IF;
  IF NOT prepare_relay() THEN
    RETURN NEXT relay_result_of(_is_held => true, _more => false);
    RETURN;
  END IF;

  -- An application's transaction that has appended a record itself (flush_outbox()), or another with its key,
  -- must not stop the relay.
  SELECT coalesce(array_agg(l.ctid), '{}'), array_agg(l.ctid) FILTER (WHERE l.has_key), greatest(max(l.id), _from.last_id)
    INTO _locked, _keyed, _from.last_id
    FROM (SELECT s.ctid, s.id, s.idempotency_key IS NOT NULL AS has_key
            FROM outbox_records s
           WHERE s.ctid = ANY (ARRAY(SELECT (unnest(_step.records)).row_id))
             FOR UPDATE SKIP LOCKED) l;
  IF NOT try_claim_published_keys(_keyed) THEN
    _locked := ARRAY(SELECT unnest(_locked) EXCEPT SELECT unnest(_keyed));
  END IF;
  IF cardinality(_locked) < cardinality(_step.records) THEN
    WITH skipped AS (
      INSERT INTO skipped_outbox_records (log_id, partition, id)
      SELECT s.log_id, s.partition, s.id
        FROM outbox_records s
       WHERE s.ctid = ANY (ARRAY(SELECT (unnest(_step.records)).row_id EXCEPT SELECT unnest(_locked)))
          ON CONFLICT DO NOTHING
      RETURNING ROW(log_id, partition, id)::outbox_hold AS hold
    )
    SELECT merge_holds(_from.holds || array_agg(s.hold)) INTO _from.holds FROM skipped s;
    RETURN NEXT relay_result_of(_is_held => true, _more => _more);
  END IF;

  PERFORM set_config('pgcursus.outbox_snapshot', CASE WHEN _may_advance AND NOT _more THEN _step.seen::text ELSE '' END, false);
  FOR _result IN SELECT * FROM append_outbox_records(_locked, _from.holds) LOOP
    IF _result.is_held THEN
      _new_holds := _new_holds || ROW(_result.log_id, _result.partition, _result.first_held_id)::outbox_hold;
    END IF;
    _result.more := _more;
    RETURN NEXT _result;
  END LOOP;
  IF _new_holds IS NOT NULL THEN
    _from.holds := merge_holds(_from.holds || _new_holds);
  END IF;
  PERFORM store_relay_position(_from);
END
$$;

-- relay_held_records: waits for one partition that was locked when the relay reached it, and appends its held records.
--
-- Arguments: _after_log_id, _after_partition  the partition of the previous call, for round-robin; initially 0, 0.
-- Returns:   as relay_outbox_records(): one row, or none if no records are held or another session is relaying.
--            is_held: the records are still held.
-- Errors:    as prepare_relay().
-- Tables:    outbox_records, skipped_outbox_records, and as append_outbox_records() and store_relay_position() (written).
--
-- It holds no other partition while it waits, so it blocks no other append. The lock queue is fair, so it gets the lock
-- even if brokers append continuously.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_held_records(_after_log_id bigint, _after_partition int)
RETURNS SETOF pgcursus_internal.relay_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _lock_wait   CONSTANT pg_catalog.text := '20ms';  -- all other steps of the relay wait as long
  _from        pgcursus_internal.outbox_progress;
  _held        pgcursus_internal.outbox_hold;
  _ids         bigint[];
  _rows        pg_catalog.tid[];
  _is_held     boolean;
BEGIN
  IF NOT try_lock_relay() THEN
    RETURN;
  END IF;
  PERFORM check_restore_is_complete();  -- as in housekeeping_tasks()
  _from := relay_position();
  SELECT h.* INTO _held
    FROM unnest(_from.holds) h
   ORDER BY (h.log_id, h.partition) <= (_after_log_id, _after_partition), h.log_id, h.partition
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  _is_held := NOT prepare_relay();
  IF NOT _is_held THEN
    PERFORM set_config('lock_timeout', _lock_wait, true);
    BEGIN
      PERFORM pg_advisory_xact_lock(partition_lock_key(_held.log_id, _held.partition));
    EXCEPTION WHEN lock_not_available THEN
      _is_held := true;
    END;
  END IF;
  IF NOT _is_held THEN
    WITH skipped AS (
      DELETE FROM skipped_outbox_records s
       WHERE s.log_id = _held.log_id AND s.partition = _held.partition AND s.id >= _held.first_id
      RETURNING s.id)
    UPDATE outbox_records r SET is_held = true WHERE r.ctid = ANY (outbox_rows(_held.log_id, ARRAY(SELECT s.id FROM skipped s)));
    SELECT array_agg(m.id) INTO _ids
      FROM (SELECT s.id, sum(s.byte_count) OVER (ORDER BY s.id) - s.byte_count AS bytes_before
              FROM held_outbox_records(_held, relay_step_records()) s) m
     WHERE m.bytes_before < relay_step_bytes();
    _rows := ARRAY(SELECT r.ctid FROM outbox_records r WHERE r.ctid = ANY (outbox_rows(_held.log_id, _ids)) FOR UPDATE);
    IF NOT try_claim_published_keys(_rows) THEN
      _is_held := true;
      _rows := NULL;
    END IF;
  END IF;
  RETURN QUERY
  SELECT _held.log_id, _held.partition, max(m.end_offset), coalesce(sum(m.record_count), 0)::int,
         coalesce(bool_or(m.is_held), _is_held), NOT coalesce(bool_or(m.is_held), _is_held), min(m.topic),
         coalesce(sum(m.dropped_count), 0)::int, coalesce(sum(m.duplicate_count), 0)::int, max(m.rejection), min(m.first_held_id)
    FROM append_outbox_records(_rows) m;
  IF NOT _is_held THEN  -- the hold moves on to the next record, or ends
    _from.holds := merge_holds(array_remove(_from.holds, _held) || ARRAY(
      SELECT ROW(s.log_id, s.partition, s.id)::outbox_hold FROM held_outbox_records(_held, 1) s));
    PERFORM store_relay_position(_from);
  END IF;
END
$$;

-- check_outbox_delay: measures the age of the oldest outbox record, and makes sure that the relay will find it.
--
-- Arguments: none.
-- Returns:   delay_us    microseconds since the oldest committed record was published; 0 if there is none;
--            was_missed  the relay's polls do not find a record, so its position has been reset. This happens when rows are
--              loaded into outbox_records with the transaction ids of another server.
-- Errors:    none.
-- Tables:    outbox_records, skipped_outbox_records, record_ids (read), and as missed_record_time() and store_relay_position().
--
-- It also moves the position past the records that flush_outbox() has appended, which the relay never sees.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_outbox_delay(OUT delay_us bigint, OUT was_missed boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _may_advance CONSTANT boolean := pg_current_xact_id_if_assigned() IS NULL;  -- see relay_outbox_records()
  _is_relay    CONSTANT boolean := try_lock_relay();
  _from        pgcursus_internal.outbox_progress := relay_position();
  _found       pg_catalog.record;
  _oldest      pg_catalog.timestamptz;
BEGIN
  PERFORM set_config('pgcursus.outbox_snapshot', '', false);  -- the next poll reads the stored position
  SELECT pg_current_snapshot() AS seen, missed_record_time(_from) AS missed_since,
         (SELECT min(n.staged_at) FROM (SELECT * FROM newly_committed_records(_from.seen) LIMIT 1000) n) AS new_since,
         (SELECT min(r.staged_at)
            FROM unnest(coalesce(_from.backlogs, outbox_starts())) b, backlog_records(b.log_id, b.first_id, 1) r) AS queued_since,
         (SELECT min(s.staged_at) FROM unnest(_from.holds) h, held_outbox_records(h, 1) s) AS held_since,
         (SELECT min((SELECT s.staged_at
                        FROM outbox_records s
                       WHERE s.log_id = h.log_id
                         AND s.id = (SELECT min(k.id)
                                       FROM skipped_outbox_records k
                                      WHERE k.log_id = h.log_id AND k.partition = h.partition AND k.id >= h.first_id)))
            FROM unnest(_from.holds) h) AS skipped_since,
         (SELECT i.max_id FROM record_ids i WHERE i.max_id > _from.last_id ORDER BY i.max_id DESC LIMIT 1) AS flushed_id
    INTO _found;
  _oldest := least(_found.missed_since, _found.new_since, _found.queued_since, _found.held_since, _found.skipped_since);
  delay_us := greatest((extract(epoch FROM clock_timestamp() - _oldest) * 1000000)::bigint, 0);
  was_missed := _found.missed_since IS NOT NULL;
  IF _is_relay AND was_missed THEN
    PERFORM set_config('synchronous_commit', 'off', true);  -- a lost change is repeated by the next check
    UPDATE outbox_progress p SET server_started_at = '-infinity' WHERE p.id = _from.id;  -- see relay_position()
  ELSIF _is_relay AND _may_advance AND _found.new_since IS NULL AND _found.flushed_id IS NOT NULL THEN
    PERFORM set_config('synchronous_commit', 'off', true);
    _from.seen := _found.seen;
    _from.last_id := _found.flushed_id;
    PERFORM store_relay_position(_from);
  END IF;
END
$$;

-- unrelayed_records: all outbox records of a partition that the calling statement can see.
--
-- Tables:    outbox_records, skipped_outbox_records (read), and as relay_position().
--
-- A step of the relay stores its position in the transaction that deletes, holds or skips the rows. In every snapshot, a row
-- is therefore either of a transaction that the position does not cover, or in one of its holds. Unless the log has a backlog,
-- the only rows that it passes after the relay has deleted them are those that the last step has held: they have the
-- transaction ID of that step, which the next position covers. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.unrelayed_records(_log_id bigint, _partition int)
RETURNS SETOF pgcursus_internal.outbox_records
LANGUAGE sql STABLE
AS $$
  SELECT r.*
    FROM (SELECT pgcursus_internal.covered_snapshot(p, _log_id) AS covered, p.holds FROM pgcursus_internal.relay_position() p OFFSET 0) p
   CROSS JOIN LATERAL (
      SELECT s.* FROM pgcursus_internal.uncovered_outbox_records(_log_id, _partition, p.covered) s
       UNION ALL
      SELECT s.*
        FROM unnest(p.holds) h
       CROSS JOIN LATERAL (
          SELECT s.* FROM pgcursus_internal.held_outbox_records(h, NULL) s
           UNION ALL
          SELECT s.*
            FROM pgcursus_internal.skipped_outbox_records k
           CROSS JOIN LATERAL (
              SELECT s.* FROM pgcursus_internal.outbox_records s WHERE s.log_id = k.log_id AND s.id = k.id
              OFFSET 0) s  -- one lookup for each record
           WHERE k.log_id = h.log_id AND k.partition = h.partition AND k.id >= h.first_id AND NOT s.is_held) s
       WHERE h.log_id = _log_id AND h.partition = _partition AND pg_visible_in_snapshot(s.xid, p.covered)
      OFFSET 0) r
$$;

-- may_have_unrelayed_records: returns false only if unrelayed_records() would return no row.
--
-- Tables:    outbox_records (read), and as relay_position().
--
-- PostgreSQL starts every scan of a plan, even one that it never runs. Most scans of unrelayed_records() are for holds,
-- which are rare. This function is STABLE, so it reads the position and the rows in one snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_have_unrelayed_records(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _from    CONSTANT outbox_progress := relay_position();
  _covered CONSTANT pg_snapshot := covered_snapshot(_from, _log_id);
BEGIN
  IF cardinality(_from.holds) > 0 THEN
    RETURN true;
  END IF;
  RETURN EXISTS (SELECT FROM uncovered_outbox_records(_log_id, _partition, _covered));
END
$$;

-- relay_position: the position from which the outbox relay continues.
--
-- Arguments: none.
-- Returns:   the last row of outbox_progress or, after a restart, one that makes the whole outbox a backlog.
-- Errors:    none.
-- Tables:    outbox_progress, outbox_records, skipped_outbox_records (read).
--
-- Transaction ids are comparable only within one history of one cluster, and a clone has the same system identifier as
-- its original. A stored snapshot is therefore used only if this server took it since it last started. Otherwise the
-- whole outbox is a backlog, which the relay reads in id order, whatever the transaction ids are.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_position()
RETURNS pgcursus_internal.outbox_progress
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _from outbox_progress;
BEGIN
  SELECT p.* INTO _from FROM outbox_progress p ORDER BY p.id DESC LIMIT 1;
  IF _from.server_started_at IS DISTINCT FROM pg_postmaster_start_time()
     OR pg_snapshot_xmax(_from.seen) > pg_snapshot_xmax(pg_current_snapshot()) THEN
    _from.seen := pg_current_snapshot();
    _from.backlogs := NULL;
    _from.backlog_since := '1:1:';  -- no transaction is visible in it
    _from.holds := merge_holds(ARRAY(
      SELECT ROW(s.log_id, s.partition, s.id)::outbox_hold FROM outbox_records s WHERE s.is_held
       UNION ALL
      SELECT ROW(s.log_id, s.partition, s.id)::outbox_hold FROM skipped_outbox_records s));
  END IF;
  RETURN _from;
END
$$;

-- newly_committed_records: the outbox records of transactions that have committed since a snapshot, unless they are held.
--
-- Arguments: _seen  the snapshot.
-- Returns:   those columns of each record that choose_relay_step() needs, and when it was published.
-- Errors:    none.
-- Tables:    outbox_records (read).
--
-- It reads neither older rows nor those of transactions that are still as open as in _seen, so long transactions
-- and old snapshots do not add to its cost. The
-- result includes the calling transaction's own records.
CREATE OR REPLACE FUNCTION pgcursus_internal.newly_committed_records(_seen pg_snapshot)
RETURNS TABLE (row_id tid, log_id bigint, id bigint, partition int, byte_count int, staged_at timestamptz)
LANGUAGE sql STABLE
AS $$
  SELECT s.ctid, s.log_id, s.id, s.partition, s.byte_count, s.staged_at
    FROM pgcursus_internal.outbox_records s
   WHERE s.xid >= pg_snapshot_xmax(_seen) AND s.xid < pg_snapshot_xmax(pg_current_snapshot()) AND NOT s.is_held
   UNION ALL
  SELECT s.ctid, s.log_id, s.id, s.partition, s.byte_count, s.staged_at
    FROM pgcursus_internal.outbox_records s
   WHERE s.xid = ANY (ARRAY(SELECT x FROM (SELECT pg_snapshot_xip(_seen)) AS o (x)
                             WHERE pg_visible_in_snapshot(x, pg_current_snapshot()))
                      || CASE WHEN pg_current_xact_id_if_assigned() >= pg_snapshot_xmax(pg_current_snapshot())
                              THEN pg_current_xact_id_if_assigned() END)
     AND NOT s.is_held
$$;

-- outbox_rows: returns the ctids of those of a log's records that are in the outbox.
--
-- Tables:    outbox_records (read).
--
-- For "log_id = _log_id AND id = ANY (_ids)", a plan that was made for an empty table reads all of the log's rows.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_rows(_log_id bigint, _ids bigint[])
RETURNS tid[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN ARRAY(SELECT r.ctid
                 FROM unnest(_ids) AS i (id)
                CROSS JOIN LATERAL (SELECT s.ctid FROM outbox_records s WHERE s.log_id = _log_id AND s.id = i.id OFFSET 0) r);
END
$$;

-- prepare_relay (private): prepares the current transaction for relaying outbox records.
--
-- Arguments: none.
-- Returns:   false while a synchronous standby is unavailable: the commit would block while holding partition locks.
-- Errors:    object_not_in_prerequisite_state above READ COMMITTED, where concurrent commits are invisible.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_relay()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'the outbox relay requires isolation level READ COMMITTED';
  END IF;
  -- Consumers must not read records that a crash could lose.
  IF current_setting('synchronous_commit') IN ('off', 'local') THEN
    PERFORM set_config('synchronous_commit', 'on', true);
  END IF;
  IF current_setting('synchronous_standby_names') <> '' THEN
    PERFORM check_standbys();
  END IF;
  RETURN coalesce(current_setting('pgcursus.standby_is_missing', true), '') <> 'on';
END
$$;

-- merge_holds (private): returns one hold for each partition among _holds, with the lowest of its IDs, in the order of partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.merge_holds(_holds pgcursus_internal.outbox_hold[])
RETURNS pgcursus_internal.outbox_hold[]
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  RETURN ARRAY(SELECT ROW(h.log_id, h.partition, min(h.first_id))::outbox_hold
                 FROM unnest(_holds) h
                GROUP BY h.log_id, h.partition
                ORDER BY h.log_id, h.partition);
END
$$;

-- store_relay_position (private): replaces the last row of outbox_progress.
--
-- Arguments: _position  the changed result of relay_position(). The caller holds the relay's advisory lock.
-- Tables:    outbox_progress (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_relay_position(_position pgcursus_internal.outbox_progress)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  WITH replaced AS (
    DELETE FROM outbox_progress p WHERE p.id = _position.id
  )
  INSERT INTO outbox_progress (server_started_at, seen, backlogs, backlog_since, holds, last_id)
  VALUES (pg_postmaster_start_time(), _position.seen, _position.backlogs, _position.backlog_since, _position.holds, _position.last_id);
END
$$;

-- missed_record_time (private): when an outbox record was published that no step will find; NULL if there is none.
--
-- Tables:    outbox_records, skipped_outbox_records (read), and as oldest_snapshot_age().
--
-- Such a record has the ID of a transaction that has not ended yet, or of one that the relay has processed. The search for
-- the latter ends at the oldest snapshot, because it would pass the rows that the snapshot keeps. It waits for the end of
-- any backlog, whose records it could not tell apart.
CREATE OR REPLACE FUNCTION pgcursus_internal.missed_record_time(_from pgcursus_internal.outbox_progress)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _xmin   CONSTANT xid8 := pg_snapshot_xmin(_from.seen);
  _before xid8;
BEGIN
  IF _from.backlog_since IS NOT NULL THEN
    RETURN NULL;
  END IF;
  _before := (_xmin::text::bigint - greatest(oldest_snapshot_age() - age(_xmin::xid), 0))::text::xid8;
  RETURN least(
    (SELECT s.staged_at
       FROM outbox_records s
      WHERE s.xid >= pg_snapshot_xmax(pg_current_snapshot()) AND NOT s.is_held
        AND s.xid IS DISTINCT FROM pg_current_xact_id_if_assigned()
      ORDER BY s.xid
      LIMIT 1),
    (SELECT s.staged_at
       FROM outbox_records s
      WHERE s.xid < _before AND NOT s.is_held
        AND NOT EXISTS (SELECT FROM skipped_outbox_records k
                         WHERE (k.log_id, k.partition, k.id) = (s.log_id, s.partition, s.id)
                        OFFSET 0)  -- one lookup for each record
      ORDER BY s.xid
      LIMIT 1));
END
$$;

-- covered_snapshot (private): a snapshot such that the relay has processed all of a log's records that are visible in it.
CREATE OR REPLACE FUNCTION pgcursus_internal.covered_snapshot(_from pgcursus_internal.outbox_progress, _log_id bigint)
RETURNS pg_snapshot
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  IF _from.backlog_since IS NULL THEN
    RETURN _from.seen;
  ELSIF _from.backlogs IS NULL OR EXISTS (SELECT FROM unnest(_from.backlogs) b WHERE b.log_id = _log_id) THEN
    RETURN _from.backlog_since;
  END IF;
  RETURN _from.seen;
END
$$;

-- uncovered_outbox_records (private): a partition's outbox records of the transactions that a snapshot does not show.
--
-- Tables:    outbox_records (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.uncovered_outbox_records(_log_id bigint, _partition int, _covered pg_snapshot)
RETURNS SETOF pgcursus_internal.outbox_records
LANGUAGE sql STABLE
AS $$
  SELECT s.*
    FROM (SELECT pg_snapshot_xmax(_covered), '9223372036854775807'::xid8
           UNION ALL
          SELECT x, x FROM pg_snapshot_xip(_covered) x) AS t (first_xid, last_xid)
   CROSS JOIN LATERAL (
      SELECT s.*
        FROM pgcursus_internal.outbox_records s
       WHERE s.log_id + 0 = _log_id AND s.partition = _partition AND s.xid BETWEEN t.first_xid AND t.last_xid
         AND s.partition >= 0  -- with "+ 0", selects the index
      OFFSET 0) s
$$;

-- held_outbox_records (private): the first _limit held records of a partition, in id order; NULL: all.
--
-- Tables:    outbox_records (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.held_outbox_records(_hold pgcursus_internal.outbox_hold, _limit int)
RETURNS SETOF pgcursus_internal.outbox_records
LANGUAGE sql STABLE
AS $$
  -- Only the index of held records has this order. With "partition =", the planner could take the primary key.
  SELECT s.*
    FROM pgcursus_internal.outbox_records s
   WHERE s.is_held AND s.log_id = (_hold).log_id
     AND (s.partition, s.id) >= ((_hold).partition, (_hold).first_id) AND s.partition <= (_hold).partition
   ORDER BY s.partition, s.id
   LIMIT _limit
$$;

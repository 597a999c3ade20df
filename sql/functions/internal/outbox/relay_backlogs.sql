-- Choosing the records for a step of the relay, so that no topic waits for the backlog of another.
--
-- Problem
--   A step is limited in records, bytes and partitions, because it holds the locks of its partitions. The obvious choice is
--   the lowest IDs. After a bulk publication of a million records, every other topic then waits for 500 steps.
--
--   An equal share of each step for each log is fair, but slow. With a hundred backlogs, each append has only a few records.
--
-- Design
--   A log whose records do not fit into a step gets a backlog: an entry in the queue outbox_progress.backlogs, with the ID
--   at which the relay continues. A step has two parts:
--
--     1. New records: those that have committed since the last step, unless a backlog covers them. The logs take one record
--        each, round robin, up to half of each limit. The rest of a log joins the back of the queue.
--     2. Turns: the records of the backlog at the front of the queue, then those of the next one, until the step is full.
--        A backlog that has had a whole turn moves to the back.
--
--   Usually the queue is empty and all new records fit, and they are the whole step.
--
--   A burst is more new records than a step takes. The index on xid does not yield the lowest IDs first, so the relay only
--   finds out where each log's part of the burst begins, and reads a share of each log from the primary key.
--
-- Invariants
--   * The choice is made in one snapshot, which becomes `seen`. With two snapshots, a record that commits in between could
--     be overtaken by a later one of its backlog.
--   * From each log, a step takes the lowest IDs.
--   * Each part takes at least one record if it has any, so neither starves the other.

-- choose_relay_step: chooses the outbox records for the next step of the relay.
--
-- Arguments: _from  from relay_position().
-- Returns:   records   the chosen ones;
--            seen, backlogs  the relay's position once those are processed.
-- Errors:    none.
-- Tables:    outbox_records (read).
--
-- It is STABLE, so its statements share a snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_relay_step(
  _from pgcursus_internal.outbox_progress,
  OUT records pgcursus_internal.outbox_candidate[], OUT seen pg_snapshot, OUT backlogs pgcursus_internal.outbox_backlog[])
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _new   outbox_candidate[];
  _first record;
BEGIN
  seen := pg_current_snapshot();
  _new := ARRAY(SELECT ROW(n.row_id, n.log_id, n.id, n.partition, n.byte_count)::outbox_candidate
                  FROM newly_committed_records(_from.seen) n
                 LIMIT relay_step_records() + 1);
  IF cardinality(_from.backlogs) = 0 AND cardinality(_new) <= relay_step_records()
     AND (cardinality(_new) <= 1  -- saves the call
          OR cardinality(_new) = count_fitting_records(_new, relay_step_records(), relay_step_bytes(), relay_step_partitions())) THEN
    records := _new;
    backlogs := _from.backlogs;
    RETURN;
  END IF;
  _first := choose_new_records(_from, _new);
  SELECT t.records, t.backlogs INTO records, backlogs FROM add_backlog_turns(_first.records, _first.backlogs) t;
END
$$;

-- outbox_starts: returns a backlog for each log that has outbox records, other than held ones.
--
-- Tables:    outbox_records (read).
--
-- It skips from log to log in the primary key. It also passes the dead rows that an old snapshot keeps, so it is only for
-- a restart and for a very large burst.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_starts()
RETURNS pgcursus_internal.outbox_backlog[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _starts outbox_backlog[] := ARRAY[]::outbox_backlog[];
  _start  outbox_backlog := ROW(-1, 0)::outbox_backlog;
BEGIN
  LOOP
    SELECT s.log_id, s.id INTO _start
      FROM outbox_records s
     WHERE s.log_id > _start.log_id AND s.is_held IS FALSE
     ORDER BY s.log_id, s.id
     LIMIT 1;
    EXIT WHEN NOT FOUND;
    _starts := _starts || _start;
  END LOOP;
  RETURN _starts;
END
$$;

-- backlog_records: the first _limit records of a backlog, in ID order.
--
-- Tables:    outbox_records (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.backlog_records(_log_id bigint, _first_id bigint, _limit int)
RETURNS TABLE (candidate pgcursus_internal.outbox_candidate, staged_at timestamptz)
LANGUAGE sql STABLE
AS $$
  SELECT ROW(s.ctid, s.log_id, s.id, s.partition, s.byte_count)::pgcursus_internal.outbox_candidate, s.staged_at
    FROM pgcursus_internal.outbox_records s
   WHERE s.log_id = _log_id AND s.id >= _first_id AND s.is_held IS FALSE  -- "IS FALSE" avoids the index on xid
   ORDER BY s.id
   LIMIT _limit
$$;

-- relay_step_records: the most records that one step moves. It then holds its partitions for about 20 ms.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_step_records()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 2000;

-- relay_step_bytes: likewise, the size at which a step ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_step_bytes()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 1048576;

-- relay_burst_records: the most records that one step examines to find their logs, which takes about as long as the step.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_burst_records()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 100000;

-- relay_step_partitions (private): the most partitions of one step. Each takes an advisory lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_step_partitions()
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN 256;

-- count_fitting_records (private): how many of the first _records stay within the limits. The first one always does.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_fitting_records(
  _records pgcursus_internal.outbox_candidate[], _max_records int, _max_bytes bigint, _max_partitions int)
RETURNS int
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _record     outbox_candidate;
  _count      int := 0;
  _partitions bigint[] := ARRAY[]::bigint[];
BEGIN
  FOREACH _record IN ARRAY _records[:_max_records] LOOP
    IF partition_lock_key(_record.log_id, _record.partition) <> ALL (_partitions) THEN
      EXIT WHEN cardinality(_partitions) = _max_partitions;
      _partitions := _partitions || partition_lock_key(_record.log_id, _record.partition);
    END IF;
    _count := _count + 1;
    _max_bytes := _max_bytes - _record.byte_count;
    EXIT WHEN _max_bytes <= 0;
  END LOOP;
  RETURN _count;
END
$$;

-- choose_new_records (private): chooses the first part of a step.
--
-- Arguments: _new  the newly committed records; more than a step takes if there is a burst.
-- Returns:   records  the chosen ones; backlogs  the queue, which now covers all others.
-- Tables:    outbox_records (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_new_records(
  _from pgcursus_internal.outbox_progress, _new pgcursus_internal.outbox_candidate[],
  OUT records pgcursus_internal.outbox_candidate[], OUT backlogs pgcursus_internal.outbox_backlog[])
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _max_records CONSTANT int := relay_step_records() / 2;
  _share       int := _max_records;  -- of each log
  _starts      outbox_backlog[];
  _count       int;
BEGIN
  backlogs := coalesce(_from.backlogs, '{}');
  IF _from.backlogs IS NULL OR cardinality(_new) > relay_step_records() THEN
    -- A log that has a backlog keeps its place in the queue, but its part of the burst may begin earlier.
    SELECT merge_backlogs(backlogs || array_agg(s) FILTER (WHERE b.log_id IS NOT NULL)), array_agg(s) FILTER (WHERE b.log_id IS NULL)
      INTO backlogs, _starts
      FROM unnest(burst_starts(_from)) s
      LEFT JOIN unnest(backlogs) b USING (log_id);
    _share := greatest(_max_records / cardinality(_starts), 1);
    -- The record after the share shows where the rest begins.
    _new := ARRAY(SELECT r.candidate FROM unnest(_starts) s, backlog_records(s.log_id, s.first_id, _share + 1) r);
  END IF;

  -- Within a round, small records come first, so that large ones do not use up the limit on bytes.
  SELECT coalesce(array_agg(r.candidate ORDER BY r.round, (r.candidate).byte_count, (r.candidate).id), '{}'),
         count(*) FILTER (WHERE r.round <= _share)::int
    INTO _new, _count
    FROM (SELECT n AS candidate, row_number() OVER (PARTITION BY n.log_id ORDER BY n.id) AS round
            FROM unnest(_new) n
            LEFT JOIN unnest(backlogs) b USING (log_id)
           WHERE b.log_id IS NULL OR n.id < b.first_id) r;
  _count := count_fitting_records(_new, least(_count, _max_records), relay_step_bytes() / 2, relay_step_partitions() / 2);
  records := _new[:_count];
  backlogs := merge_backlogs(backlogs || ARRAY(SELECT ROW(n.log_id, n.id)::outbox_backlog FROM unnest(_new[_count + 1:]) n));
END
$$;

-- burst_starts (private): returns the logs of the newly committed records, each with an ID at which they begin.
--
-- Tables:    outbox_records (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.burst_starts(_from pgcursus_internal.outbox_progress)
RETURNS pgcursus_internal.outbox_backlog[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _starts outbox_backlog[];
BEGIN
  IF _from.backlogs IS NOT NULL THEN
    SELECT array_agg(ROW(l.log_id, l.first_id)::outbox_backlog) INTO _starts
      FROM (SELECT n.log_id, min(n.id) AS first_id, count(*) AS record_count
              FROM (SELECT * FROM newly_committed_records(_from.seen) LIMIT relay_burst_records()) n
             GROUP BY n.log_id) l
    HAVING sum(l.record_count) < relay_burst_records();
  END IF;
  RETURN coalesce(_starts, outbox_starts());
END
$$;

-- merge_backlogs (private): returns one backlog for each log among _backlogs, at its first place and with its lowest ID.
CREATE OR REPLACE FUNCTION pgcursus_internal.merge_backlogs(_backlogs pgcursus_internal.outbox_backlog[])
RETURNS pgcursus_internal.outbox_backlog[]
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  RETURN ARRAY(SELECT ROW(b.log_id, min(b.first_id))::outbox_backlog
                 FROM unnest(_backlogs) WITH ORDINALITY b
                GROUP BY b.log_id
                ORDER BY min(b.ordinality));
END
$$;

-- add_backlog_turns (private): adds the second part of a step to `records`, and removes it from `backlogs`.
--
-- Tables:    outbox_records (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.add_backlog_turns(
  INOUT records pgcursus_internal.outbox_candidate[], INOUT backlogs pgcursus_internal.outbox_backlog[])
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _limit      CONSTANT int := relay_step_records() - cardinality(records) + 1;  -- one more shows where the rest begins
  -- The last record of the first part can have any size, and the turns still get their half.
  _max_bytes  CONSTANT bigint := greatest(relay_step_bytes(), (SELECT sum(r.byte_count) FROM unnest(records) r) + relay_step_bytes() / 2);
  _candidates outbox_candidate[];
  _count      int;
  _rest       outbox_backlog;
  _place      int;
BEGIN
  -- Without an ORDER BY, the query reads the backlogs in the order of the array, and only until it has enough.
  _candidates := records || ARRAY(SELECT r.candidate FROM unnest(backlogs) b, backlog_records(b.log_id, b.first_id, _limit) r LIMIT _limit);
  _count := count_fitting_records(_candidates, relay_step_records(), _max_bytes, relay_step_partitions());
  records := _candidates[:_count];
  IF _count = cardinality(_candidates) THEN
    backlogs := '{}';
    RETURN;
  END IF;
  _rest := ROW((_candidates[_count + 1]).log_id, (_candidates[_count + 1]).id);
  _place := (SELECT b.ordinality::int FROM unnest(backlogs) WITH ORDINALITY b WHERE b.log_id = _rest.log_id);
  backlogs := CASE WHEN _place = 1 THEN backlogs[2:] || _rest ELSE _rest || backlogs[_place + 1:] END;
END
$$;

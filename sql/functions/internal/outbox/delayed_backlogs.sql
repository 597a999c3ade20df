-- Moving due records to the outbox, so that no topic waits for the due records of another.
--
-- Problem
--   A step of delayed delivery moves 1,000 records. In the order of the due times, a million records of one topic would delay
--   the next due record of every other topic by 1,000 steps.
--
-- Design
--   It is that of outbox/relay_backlogs.sql, with due times in place of IDs. find_due_backlogs() reads each record once when it
--   becomes due, and turns it into a backlog of its log, so the floor can pass it. move_due_backlogs() gives each new backlog
--   a first share at once. The rest of the step goes to the front of the queue delivery_progress.backlogs, and the backlogs
--   that it has served move to the back.
--
-- Invariants
--   * A backlog begins at its first due record, even if that is locked, because its cancellation may be rolled back.
--   * From each log, a step takes the earliest records that are not locked.
--   * No step waits for a lock.

-- find_due_backlogs: finds the logs that have due records from the floor on.
--
-- Returns:   backlogs  one for each such log, those with a small first record first;
--            next_at, next_id  where the floor may rise to, once the backlogs are stored.
-- Errors:    none.
-- Tables:    delayed_records, topic_definitions (read).
--
-- If there are too many records to read, it also looks into each topic. The floor still passes only the records that it has
-- read, because some may belong to a log that is no longer a topic's.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_due_backlogs(
  _from pgcursus_internal.delivery_progress, _now timestamptz,
  OUT backlogs pgcursus_internal.due_backlog[], OUT next_at timestamptz, OUT next_id bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _log_ids bigint[];
BEGIN
  SELECT array_agg(d.log_id), coalesce(max(d.deliver_at), _from.floor_at), coalesce((array_agg(d.id))[count(*)] + 1, _from.floor_id)
    INTO _log_ids, next_at, next_id
    FROM (SELECT r.log_id, r.deliver_at, r.id
            FROM delayed_records r
           WHERE (r.deliver_at, r.id) >= (_from.floor_at, _from.floor_id) AND r.deliver_at <= _now
             AND r.byte_count >= 0  -- selects the index
           ORDER BY r.deliver_at, r.id
           LIMIT relay_burst_records()) d;
  IF cardinality(_log_ids) = relay_burst_records() THEN
    _log_ids := _log_ids || ARRAY(SELECT t.log_id FROM topic_definitions t);
  END IF;
  backlogs := ARRAY(SELECT ROW(l.log_id, r.deliver_at, r.id)::due_backlog
                      FROM (SELECT DISTINCT unnest(_log_ids)) AS l (log_id),
                           first_due_record(l.log_id, _from.floor_at, _from.floor_id, _now) r
                     ORDER BY r.byte_count, r.id);
END
$$;

-- move_due_backlogs: moves the records of one step to the outbox.
--
-- Arguments: backlogs  the queue; _found  from find_due_backlogs().
-- Returns:   backlogs  the new queue; record_count  the number of records moved.
-- Errors:    none.
-- Tables:    delayed_records (locked), and as move_delayed_records().
--
-- A step moves at most half of what relay_outbox_records() takes, which leaves room for other publishers.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_due_backlogs(
  INOUT backlogs pgcursus_internal.due_backlog[], _found pgcursus_internal.due_backlog[], _now timestamptz, OUT record_count int)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_records CONSTANT int := relay_step_records() / 2;
  _max_bytes   CONSTANT int := relay_step_bytes() / 2;
  _bytes_left  int := _max_bytes;
  _new         due_backlog[] := _found;
  _moved       record;
BEGIN
  IF cardinality(backlogs) > 0 THEN
    _new := ARRAY(SELECT f FROM unnest(_found) f WHERE f.log_id NOT IN (SELECT b.log_id FROM unnest(backlogs) b));
    -- A log that has a backlog keeps its place in the queue, but a record that has committed late may precede its start.
    backlogs := ARRAY(SELECT least(ROW(b.log_id, b.due_at, b.first_id)::due_backlog, f)
                        FROM unnest(backlogs) WITH ORDINALITY b
                        LEFT JOIN unnest(_found) f USING (log_id)
                       ORDER BY b.ordinality);
  END IF;
  record_count := 0;
  IF cardinality(_new) > 0 THEN
    _moved := serve_due_backlogs(backlogs => _new, _share => greatest(_max_records / 2 / cardinality(_new), 1),
                                 _max_records => _max_records / 2, _max_bytes => _max_bytes / 2, _now => _now);
    record_count := _moved.record_count;
    _bytes_left := _max_bytes - least(_moved.byte_count, _max_bytes / 2)::int;
    backlogs := backlogs || _moved.backlogs;
  END IF;
  IF cardinality(backlogs) > 0 THEN
    _moved := serve_due_backlogs(backlogs => backlogs, _share => _max_records,
                                 _max_records => _max_records - record_count, _max_bytes => _bytes_left, _now => _now);
    record_count := record_count + _moved.record_count;
    backlogs := _moved.backlogs;
  END IF;
END
$$;

-- serve_due_backlogs (private): moves up to _share records of each backlog to the outbox, from the front of a queue.
--
-- Returns:   backlogs  the new queue: the served ones are at the back, or gone if nothing of them is due;
--            record_count, byte_count  of the records moved. The first record always fits.
-- Tables:    delayed_records (locked), and as move_delayed_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.serve_due_backlogs(
  INOUT backlogs pgcursus_internal.due_backlog[], _share int, _max_records int, _max_bytes int, _now timestamptz,
  OUT record_count int, OUT byte_count bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _ids    bigint[];
  _served int;  -- the number of backlogs
BEGIN
  WITH locked AS (  -- without an ORDER BY, it reads the backlogs in the order of the array, and only until it has enough
    SELECT b.ordinality AS place, d.*
      FROM unnest(backlogs) WITH ORDINALITY b
     CROSS JOIN LATERAL (
        SELECT r.id, r.deliver_at, r.byte_count
          FROM delayed_records r
         WHERE r.log_id = b.log_id AND (r.deliver_at, r.id) >= (b.due_at, b.first_id) AND r.deliver_at <= _now
           AND r.partition >= 0  -- selects the index
         ORDER BY r.deliver_at, r.id
         LIMIT _share
           FOR UPDATE SKIP LOCKED) d
     LIMIT _max_records
  ), numbered AS (
    SELECT l.*, row_number() OVER (PARTITION BY l.place ORDER BY l.deliver_at, l.id) AS round FROM locked l
  ), measured AS (  -- round robin, so that the large records of one log do not use up the limit
    SELECT n.*, sum(n.byte_count) OVER (ORDER BY n.round, n.place) - n.byte_count AS bytes_before FROM numbered n
  )
  SELECT array_agg(m.id), count(*)::int, coalesce(sum(m.byte_count), 0), coalesce(max(m.place)::int, cardinality(backlogs))
    INTO _ids, record_count, byte_count, _served
    FROM measured m
   WHERE m.bytes_before < _max_bytes;
  PERFORM move_delayed_records(_ids) WHERE _ids IS NOT NULL;
  backlogs := backlogs[_served + 1:]
              || ARRAY(SELECT ROW(b.log_id, r.deliver_at, r.id)::due_backlog
                         FROM unnest(backlogs[:_served]) b, first_due_record(b.log_id, b.due_at, b.first_id, _now) r);
END
$$;

-- first_due_record (private): a log's first record from a due time and ID on, if it is due, even if it is locked.
--
-- Tables:    delayed_records (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_due_record(_log_id bigint, _due_at timestamptz, _first_id bigint, _now timestamptz)
RETURNS TABLE (deliver_at timestamptz, id bigint, byte_count int)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT r.deliver_at, r.id, r.byte_count
    FROM pgcursus_internal.delayed_records r
   WHERE r.log_id = _log_id AND (r.deliver_at, r.id) >= (_due_at, _first_id) AND r.deliver_at <= _now
     AND r.partition >= 0  -- selects the index
   ORDER BY r.deliver_at, r.id
   LIMIT 1
$$;

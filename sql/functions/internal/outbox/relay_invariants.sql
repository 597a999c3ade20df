-- The invariants of the relay and of delayed delivery, as a query.
--
-- Problem
--   Both search from a position instead of reading their whole table (outbox/relay.sql, outbox/delayed_delivery.sql). A record
--   behind that position is never delivered, and causes no error.
--
-- Design
--   relay_violations() reads the whole tables, and compares them with the positions. No hot path calls it.
--
-- Invariants
--   * The rules hold in every snapshot, so the functions take no lock.

-- relay_violations: verifies that the relay is going to find every record in the outbox, and every delayed record.
--
-- Returns:   as invariant_violations().
-- Tables:    outbox_records, skipped_outbox_records, delayed_records, schedule_definitions, delayed_count_changes,
--            delayed_counts, topic_definitions (read), and as relay_position() and delivery_position().
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_violations()
RETURNS TABLE (invariant text, object text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _relay    CONSTANT outbox_progress := relay_position();
  _delivery CONSTANT delivery_progress := delivery_position();
  _announced_at CONSTANT timestamptz := (SELECT min(c.due_at) FROM delayed_count_changes c);
BEGIN
  RETURN QUERY
  SELECT r.invariant, format('outbox record %s of topic "%s"', s.id, s.topic)
    FROM outbox_records s
    LEFT JOIN skipped_outbox_records k USING (log_id, partition, id)
    LEFT JOIN unnest(_relay.holds) h ON h.log_id = s.log_id AND h.partition = s.partition
    LEFT JOIN unnest(_relay.backlogs) b ON b.log_id = s.log_id
   CROSS JOIN LATERAL (SELECT s.is_held OR k.id IS NOT NULL AS is_set_aside) a
   CROSS JOIN LATERAL (VALUES
      ('a record that the relay has seen belongs to a backlog', NOT a.is_set_aside,
       NOT pg_visible_in_snapshot(s.xid, _relay.seen) OR s.id >= b.first_id OR _relay.backlogs IS NULL),
      ('a record of a backlog has committed since the backlogs began', NOT a.is_set_aside,
       NOT pg_visible_in_snapshot(s.xid, coalesce(_relay.backlog_since, _relay.seen))),
      ('a held or skipped record is covered by a hold', a.is_set_aside, h.first_id <= s.id)
    ) AS r (invariant, applies, holds)
   WHERE r.applies AND r.holds IS NOT TRUE;

  RETURN QUERY
  SELECT 'a due time is at or above the floor, belongs to a backlog, or is announced', d.object
    FROM (SELECT format('delayed record %s of topic "%s"', r.id, r.topic), r.deliver_at
            FROM delayed_records r
            LEFT JOIN unnest(_delivery.backlogs) b USING (log_id)
           WHERE (r.deliver_at, r.id) < (_delivery.floor_at, _delivery.floor_id)
             AND ((r.deliver_at, r.id) >= (b.due_at, b.first_id)) IS NOT TRUE
           UNION ALL
          SELECT format('schedule "%s"', s.name), s.due_at FROM schedule_definitions s WHERE s.due_at < _delivery.floor_at
         ) AS d (object, due_at)
   WHERE (d.due_at >= _announced_at) IS NOT TRUE
   UNION ALL
  SELECT 'a change of the delayed records is beyond the horizon', format('row %s of delayed_count_changes', c.id)
    FROM delayed_count_changes c
   WHERE NOT EXISTS (SELECT FROM unseen_xids(_delivery.horizon) x WHERE c.xid BETWEEN x.first_xid AND x.last_xid)
   UNION ALL
  SELECT 'the count of delayed records is correct', format('topic "%s", where %s are not counted', t.name, e.missing_count)
    FROM delayed_count_errors() e JOIN topic_definitions t USING (log_id)
   UNION ALL
  SELECT DISTINCT 'a staged change ends with its statement', format('a change of table %s', s.table_id::regclass) FROM staged_changes s;
END
$$;

-- rebuild_relay_state: makes the relay read all of its tables again, and corrects the counts, for after_restore().
--
-- Tables:    outbox_progress, delivery_progress, delayed_count_changes (written), and as delayed_count_errors().
CREATE OR REPLACE FUNCTION pgcursus_internal.rebuild_relay_state()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE outbox_progress SET server_started_at = '-infinity';  -- see relay_position()
  UPDATE delivery_progress SET horizon.server_started_at = '-infinity';
  INSERT INTO delayed_count_changes (log_id, change) SELECT e.log_id, e.missing_count FROM delayed_count_errors() e;
END
$$;

-- delayed_count_errors (private): returns the logs of topics whose count of delayed records is wrong, and what it lacks.
CREATE OR REPLACE FUNCTION pgcursus_internal.delayed_count_errors()
RETURNS TABLE (log_id bigint, missing_count int)
LANGUAGE sql STABLE
AS $$
  SELECT n.log_id, sum(n.record_count)::int
    FROM (SELECT r.log_id, count(*) FROM pgcursus_internal.delayed_records r GROUP BY r.log_id
           UNION ALL
          SELECT c.log_id, -c.record_count FROM pgcursus_internal.delayed_counts c
           UNION ALL
          SELECT c.log_id, -c.change FROM pgcursus_internal.delayed_count_changes c) AS n (log_id, record_count)
    JOIN pgcursus_internal.topic_definitions t USING (log_id)
   GROUP BY n.log_id
  HAVING sum(n.record_count) <> 0
$$;

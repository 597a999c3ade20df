-- unrelayed_records: all outbox records of a partition that the calling statement can see.
--
-- Tables:    outbox_records, skipped_outbox_records (read), and as relay_position().
--
-- It passes none of the rows that the relay has deleted, except during a backlog. A step of the relay stores its position
-- in the transaction that deletes, holds or skips the rows. In every snapshot, a row is therefore either of a transaction
-- that the position does not cover, or in one of its holds. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.unrelayed_records(_log_id bigint, _partition int)
RETURNS SETOF pgcursus_internal.outbox_records
LANGUAGE sql STABLE
AS $$
  SELECT r.*
    FROM (SELECT coalesce(p.backlog_since, p.seen) AS covered, p.holds FROM pgcursus_internal.relay_position() p OFFSET 0) p
   CROSS JOIN LATERAL (
      SELECT s.*
        FROM (SELECT pg_snapshot_xmax(p.covered), '9223372036854775807'::xid8
               UNION ALL
              SELECT x, x FROM pg_snapshot_xip(p.covered) x) AS t (first_xid, last_xid)
       CROSS JOIN LATERAL (
          SELECT s.*
            FROM pgcursus_internal.outbox_records s
           WHERE s.log_id = _log_id AND s.partition = _partition AND s.xid BETWEEN t.first_xid AND t.last_xid
             AND s.partition >= 0  -- selects the index
          OFFSET 0) s
       UNION ALL
      SELECT s.*
        FROM unnest(p.holds) h
       CROSS JOIN LATERAL (
          SELECT s.* FROM pgcursus_internal.held_outbox_records(h, NULL) s
           UNION ALL
          SELECT s.*
            FROM pgcursus_internal.outbox_records s
           WHERE s.id = ANY (ARRAY(SELECT k.id
                                     FROM pgcursus_internal.skipped_outbox_records k
                                    WHERE k.log_id = h.log_id AND k.partition = h.partition AND k.id >= h.first_id))
             AND s.is_held IS FALSE) s
       WHERE h.log_id = _log_id AND h.partition = _partition AND pg_visible_in_snapshot(s.xid, p.covered)
      OFFSET 0) r
$$;

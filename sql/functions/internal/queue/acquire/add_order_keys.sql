-- add_order_keys: gives each job of an ordered queue's partition a row of its own, with its order_key_of().
--
-- Returns:   false if rows without one remain, because they are many or locked.
-- Tables:    queue_deliveries, order_key_changes (written), and as queued_jobs().
--
-- Such rows come from redrives, and from before the queue was ordered. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_order_keys(_group_id bigint, _log_id bigint, _partition int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _row     queue_deliveries;
  _offsets int8multirange;
  _key     bytea;
BEGIN
  FOR _row IN
    SELECT d.*
      FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.order_key IS NULL
     LIMIT 1000
       FOR UPDATE SKIP LOCKED
  LOOP
    PERFORM remove_delivery(_row);
    _offsets := _row.offsets;
    _row := without_record_copy(_row);
    _row.is_blocked := _row.leased_until IS NULL;  -- until mark_blocked_jobs() finds the first
    FOR _row.first_offset, _key IN  -- deleted records stay, for lease_returned_jobs() to report
      SELECT n.n, j.key
        FROM unnest(_offsets) AS u (r)
       CROSS JOIN generate_series(lower(u.r), upper(u.r) - 1) AS n (n)
        FULL JOIN queued_jobs(_group_id, _log_id, _partition, _offsets, _row.is_redriven) j ON j.record_offset = n.n
    LOOP
      _row.offsets := int8multirange(int8range(_row.first_offset, _row.first_offset + 1));
      _row.order_key := order_key_of(_group_id, _log_id, _partition, _row.first_offset, _key);
      INSERT INTO queue_deliveries VALUES (_row.*);
      -- At offset 0, later searches do not have to pass the dead index entries.
      INSERT INTO order_key_changes VALUES (_log_id, _partition, _group_id, 0, _row.order_key);
    END LOOP;
  END LOOP;
  RETURN NOT EXISTS (SELECT FROM queue_deliveries d
                      WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.order_key IS NULL);
END
$$;

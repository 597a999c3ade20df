-- reset_queue_partition: sets a queue's start offset in a partition and discards its deliveries.
--
-- Arguments: _offset  NULL deletes the partition's state.
-- Tables:    queue_positions, queue_deliveries, redriven_records, redrive_progress, queue_holds, lost_offsets,
--            queue_changes, job_outcomes (written), group_definitions (read).
--
-- Unsettled redriven jobs become dead letters again, because the log may no longer have them. Cancelled jobs stay
-- cancelled, unless the state is deleted. All other jobs from _offset on return to the queue. The caller holds
-- lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_queue_partition(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _old      CONSTANT queue_positions := (SELECT q FROM queue_position(_group_id, _log_id, _partition) q);
  _position queue_positions := first_queue_position(_group_id, _log_id, _partition, _offset);
BEGIN
  IF _offset IS NULL AND _old.version IS NOT NULL THEN
    INSERT INTO lost_offsets (log_id, partition, group_name, next_offset)
    SELECT _log_id, _partition, g.name, queue_start(_group_id, _log_id, _partition)
      FROM group_definitions g
     WHERE g.group_id = _group_id
        ON CONFLICT (log_id, partition, group_name)
        DO UPDATE SET (next_offset, lost_at) = (excluded.next_offset, excluded.lost_at);
  END IF;
  WITH unsettled AS (
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
    RETURNING d.offsets
  )
  SELECT _position.skipped * (coalesce(range_agg(u.offsets), '{}') + coalesce(_old.skipped, '{}')
                              + int8multirange(int8range(_old.next_offset, NULL)))
    INTO _position.skipped
    FROM unsettled u;
  IF pg_column_size(_position.skipped) > 1000 THEN  -- every version of the position has a copy
    _position.skipped := multirange(range_merge(_position.skipped));
  END IF;
  DELETE FROM queue_changes c WHERE c.log_id = _log_id AND c.partition = _partition AND c.group_id = _group_id;
  WITH discarded AS (
    DELETE FROM redriven_records r WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id
    RETURNING r.letter_log_id, r.letter_offset, r.job_id
  ), dead AS (
    UPDATE job_outcomes o SET outcome = 'dead'
     WHERE o.log_id = _log_id AND o.job_id = ANY (ARRAY(SELECT d.job_id FROM discarded d)) AND o.group_id = _group_id
  )
  UPDATE redrive_progress p SET offsets = p.offsets - l.offsets
    FROM (SELECT d.letter_log_id, range_agg(int8range(d.letter_offset, d.letter_offset + 1)) AS offsets
            FROM discarded d
           GROUP BY d.letter_log_id) l
   WHERE p.log_id = l.letter_log_id AND p.group_name = (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id);
  DELETE FROM queue_holds h WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _group_id;
  IF _offset IS NULL THEN
    DELETE FROM queue_positions q
     WHERE q.log_id = _log_id AND q.partition = _partition AND q.group_id = _group_id AND q.version = _old.version;
    -- One statement for each partial index.
    DELETE FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id AND o.outcome = 'cancelled';
    DELETE FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id AND o.record_offset IS NOT NULL;
  ELSE
    UPDATE job_outcomes o SET outcome = 'rewound'
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id AND o.outcome IN ('dead', 'discarded', 'redriven')
       AND o.record_offset >= (SELECT greatest(_offset, p.earliest_offset)
                                 FROM partition_states p
                                WHERE p.log_id = _log_id AND p.partition = _partition);
    DELETE FROM lost_offsets l USING group_definitions g
     WHERE g.group_id = _group_id AND l.group_name = g.name AND l.log_id = _log_id AND l.partition = _partition;
    _position.version := coalesce(_old.version, _position.version);
    _position.changes_horizon := (SELECT h FROM current_commit_horizon() h);
    PERFORM store_queue_position(_position);
  END IF;
END
$$;

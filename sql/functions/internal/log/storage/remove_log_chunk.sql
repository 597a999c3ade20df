-- remove_log_chunk: deletes the next chunk of rows of a removed log.
--
-- Arguments: _log  the log and the progress of its removal.
-- Returns:   removed  the number of rows deleted;
--            next  _log with the new progress; its stage is NULL when the removal is finished.
-- Errors:    none.
-- Tables:    partition_states (written), and as the functions it calls.
--
-- Each chunk resumes at a saved index position, so that it does not rescan dead entries that an old snapshot keeps.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_log_chunk(
  _log pgcursus_internal.removed_logs, OUT removed bigint, OUT next pgcursus_internal.removed_logs)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _after_partition int := _log.partition + 1;
  -- The tables of the last stage. A log's position is an index into this list, so add new ones at the end.
  _tables CONSTANT regclass[] := '{
    retention_schedule, cleaner_states, queue_holds, queue_positions, queue_deliveries, queue_changes, producer_states,
    latest_keys, latest_producers, log_segments, stable_offset_floors, log_epoch_ends, high_watermarks, record_ids,
    job_outcomes, dropped_records, lost_offsets, redriven_records, redrive_progress, nack_retries, job_state_cleanups}'::text[]::regclass[];
BEGIN
  next := _log;
  CASE _log.stage
  WHEN 'records' THEN  -- closed storage tables are left to maintain_storage_tables()
    SELECT c.removed, c.next_offset INTO removed, next.position
      FROM remove_record_batches((SELECT s.table_number FROM storage_tables s WHERE s.state = 'newest'), _log.log_id,
                                 _log.partition, _log.position, NULL) c;
    IF removed = 0 THEN
      next.partition := _after_partition;
      next.position := 0;
      IF _after_partition >= _log.partition_count THEN
        next.stage := 'versions';
      END IF;
    END IF;

  WHEN 'versions' THEN
    SELECT c.removed, c.next_key, c.next_version INTO removed, next.stream_key, next.position
      FROM remove_stream_versions(_log.log_id, _log.stream_key, _log.position) c;
    IF removed = 0 THEN
      next.stage := 'snapshots';
      next.stream_key := '';
    END IF;

  WHEN 'snapshots' THEN
    SELECT c.removed, c.next_key INTO removed, next.stream_key
      FROM remove_stream_snapshots(_log.log_id, _log.stream_key) c;
    IF removed = 0 THEN
      next.stage := 'delayed';
      next.position := 0;
    END IF;

  WHEN 'delayed' THEN
    SELECT c.removed, c.reached INTO removed, next.position FROM remove_delayed_records(_log.log_id, _log.position) c;
    IF removed = 0 THEN
      next.stage := 'states';
      next.partition := 0;
      next.position := 0;
    END IF;

  WHEN 'states' THEN
    -- Delete the row that retention and compaction lock first. That waits for a running step and prevents new ones.
    DELETE FROM partition_states p WHERE p.log_id = _log.log_id AND p.partition = _log.partition;
    GET DIAGNOSTICS removed = ROW_COUNT;
    IF removed = 0 THEN
      SELECT c.retired, c.reached INTO removed, next.position
        FROM retire_log_objects(_log.log_id, _log.partition, _log.position) c;
    END IF;
    IF removed = 0 THEN
      next.partition := _after_partition;
      IF _after_partition >= _log.partition_count THEN
        next.stage := 'rows';
      END IF;
    END IF;

  WHEN 'rows' THEN
    SELECT c.removed, c.last_key INTO removed, next.row_key
      FROM remove_log_rows(_tables[_log.position + 1], _log.log_id, _log.row_key) c;
    -- A chunk skips a row that another session updates meanwhile, so the last search begins at the start again.
    IF removed = 0 AND _log.row_key IS NULL THEN
      next.position := _log.position + 1;
      IF next.position = cardinality(_tables) THEN
        next.stage := NULL;
      END IF;
    END IF;
  END CASE;
END
$$;

-- Removing what belongs to a deleted log or to removed records.
--
-- Problem
--   Deleting or truncating a topic must take constant time, but its log can have millions of rows in many tables. And some state is
--   derived from the records themselves, so it would be lost with them.
--
-- Design
--   The topic only gives up its log ID, which is listed in removed_logs. remove_old_logs() then deletes the log's rows in short
--   steps, one kind after another, and stores where it has stopped. The records leave with their storage tables.
--
--   Before rows of a live log are removed, store_producer_states() keeps what duplicate detection needs of them, and
--   unindex_events() removes their events from the index of their streams.
--
-- Invariants
--   * A log ID is never used again, so no row of a removed log can be mistaken for one of a topic.
--   * A step resumes at its stored position, and does not pass the rows that earlier steps have deleted.
--   * remove_old_logs() does not act on a database whose restore is unfinished, because housekeeping_tasks() refuses to run there.

-- remove_old_logs: a housekeeping step that deletes the rows of logs whose topic was truncated or deleted.
--
-- Arguments: none.
-- Returns:   done  rows deleted; more  whether rows remain.
-- Errors:    none.
-- Tables:    removed_logs, storage_tables (written), topic_definitions (read), and as remove_log_chunk().
--
-- A step runs for about 20 ms plus at most one chunk, so that it does not delay appends. It commits asynchronously:
-- work lost in a crash is repeated. The logs take turns, so that a large one does not delay the others. A concurrent caller
-- takes another log.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_old_logs()
RETURNS TABLE (done bigint, more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _deadline pg_catalog.timestamptz := clock_timestamp() + interval '20 ms';
  _previous CONSTANT bigint := coalesce(nullif(current_setting('pgcursus.removed_log', true), '')::bigint, 0);
  _log      pgcursus_internal.removed_logs;
  _removed  bigint;
BEGIN
  done := 0;
  SELECT r.* INTO _log FROM removed_logs r WHERE r.log_id > _previous ORDER BY r.log_id LIMIT 1 FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    SELECT r.* INTO _log FROM removed_logs r WHERE r.log_id <= _previous ORDER BY r.log_id LIMIT 1 FOR UPDATE SKIP LOCKED;
  END IF;
  PERFORM set_config('pgcursus.removed_log', coalesce(_log.log_id::text, ''), false);
  IF _log.log_id IS NULL THEN
    more := false;
    RETURN NEXT;
    RETURN;
  END IF;
  IF EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log.log_id) THEN
    RAISE EXCEPTION 'cannot remove log %: it still belongs to a topic', _log.log_id;
  END IF;

  PERFORM set_config('synchronous_commit', 'off', true);
  LOOP
    SELECT c.removed, (c.next).* INTO _removed, _log.log_id, _log.removed_at, _log.stage,
           _log.partition_count, _log.partition, _log.position, _log.stream_key, _log.row_key
      FROM remove_log_chunk(_log) c;
    done := done + _removed;
    EXIT WHEN _log.stage IS NULL OR clock_timestamp() > _deadline;
  END LOOP;

  IF _log.stage IS NULL THEN
    DELETE FROM removed_logs r WHERE r.log_id = _log.log_id;
    more := EXISTS (SELECT FROM removed_logs);
    PERFORM reassess_storage_tables(_log.log_id);
  ELSE
    UPDATE removed_logs r
       SET (stage, partition, position, stream_key, row_key) =
           (_log.stage, _log.partition, _log.position, _log.stream_key, _log.row_key)
     WHERE r.log_id = _log.log_id;
    more := true;
  END IF;
  RETURN NEXT;
END
$$;

-- unindex_events: removes events that are below the log start offset from the index of their streams.
--
-- Arguments: _log_id, _partition; _from, _to  the range of offsets, excluding _to. Their rows must still exist.
-- Tables:    topic_definitions, record_batches (read), stream_versions (written).
--
-- A stream keeps its last version. That row is deleted together with the next event's.
CREATE OR REPLACE FUNCTION pgcursus_internal.unindex_events(_log_id bigint, _partition int, _from bigint, _to bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id AND t.event_sourcing) THEN
    RETURN;
  END IF;
  DELETE FROM stream_versions d
   WHERE d.ctid = ANY (ARRAY(
           SELECT v.ctid
             FROM (SELECT short_key(e.key) AS stream_key, min(e.version) AS first_version, max(e.version) AS last_version
                     FROM record_batches b, unnest(b.keys, b.aggregate_versions) AS e (key, version)
                    WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _to
                      AND e.version > 0
                    GROUP BY 1) s
            CROSS JOIN LATERAL (
               SELECT o.ctid
                 FROM stream_versions o
                WHERE o.log_id = _log_id AND o.stream_key = s.stream_key
                  AND o.version BETWEEN s.first_version - 1 AND s.last_version
                  AND o.partition = _partition AND o.record_offset < _to
                  AND o.version < (SELECT max(h.version) FROM stream_versions h
                                    WHERE h.log_id = _log_id AND h.stream_key = s.stream_key)
               OFFSET 0) v));  -- one lookup for each stream, whatever the statistics
END
$$;

-- store_producer_states: keeps what duplicate detection needs of idempotent rows that are about to be removed.
--
-- Arguments: _batches  in any order; NULL: none.
-- Tables:    producer_states (written).
--
-- A producer may have later rows in the log; readers take the greater state. An idempotent row has consecutive
-- sequences, so last_offset corresponds to last_sequence.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_producer_states(_batches pgcursus_internal.producer_batch[])
RETURNS void
LANGUAGE sql VOLATILE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  INSERT INTO producer_states AS s (log_id, partition, producer_id, producer_epoch, last_sequence, last_offset, removed_runs)
  SELECT b.log_id, b.partition, b.producer_id, max(b.producer_epoch),
         (max(ARRAY[b.producer_epoch, b.last_sequence]))[2], (max(ARRAY[b.producer_epoch, b.last_sequence, b.last_offset]))[3],
         latest_sequence_runs(array_agg(ROW(b.producer_epoch, int8range(b.first_sequence, b.last_sequence, '[]'),
                                            b.last_offset - b.last_sequence)::sequence_run))
    FROM unnest(_batches) b
   GROUP BY b.log_id, b.partition, b.producer_id
   ORDER BY b.log_id, b.partition, b.producer_id
      ON CONFLICT (log_id, partition, producer_id) DO UPDATE
     SET removed_runs = latest_sequence_runs(s.removed_runs || excluded.removed_runs),
         (producer_epoch, last_sequence, last_offset, kept_at) = (
           SELECT l.*
             FROM (VALUES (s.producer_epoch, s.last_sequence, s.last_offset, s.kept_at),
                          (excluded.producer_epoch, excluded.last_sequence, excluded.last_offset, now())) l
            ORDER BY 1 DESC, 2 DESC, 4
            LIMIT 1)
$$;

-- remove_log_chunk (private): deletes the next chunk of rows of a removed log.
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
    latest_keys, log_segments, stable_offset_floors, log_epoch_ends, high_watermarks, record_ids,
    job_outcomes, dropped_records, lost_offsets, job_copies, redrive_progress, nack_retries, job_state_cleanups,
    job_history}'::text[]::regclass[];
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
    -- A chunk skips a row that another session updates meanwhile, so a table is finished only when a search from its
    -- start finds nothing.
    IF removed = 0 AND _log.row_key IS NULL THEN
      next.position := _log.position + 1;
      IF next.position = cardinality(_tables) THEN
        next.stage := NULL;
      END IF;
    END IF;
  END CASE;
END
$$;

-- remove_stream_versions (private): deletes the next chunk of a removed log's event stream index.
--
-- Arguments: _log_id; _from_key, _from_version  where the previous chunk ended.
-- Returns:   removed  rows deleted, at most 500; next_key, next_version  where to continue.
-- Errors:    none.
-- Tables:    stream_versions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_stream_versions(
  _log_id bigint, _from_key bytea, _from_version bigint,
  OUT removed bigint, OUT next_key bytea, OUT next_version bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  SELECT c.stream_key, c.version + 1 INTO next_key, next_version
    FROM (SELECT v.stream_key, v.version
            FROM stream_versions v
           WHERE v.log_id = _log_id AND (v.stream_key, v.version) >= (_from_key, _from_version)
           ORDER BY v.stream_key, v.version
           LIMIT 500) c
   ORDER BY c.stream_key DESC, c.version DESC
   LIMIT 1;
  DELETE FROM stream_versions v
   WHERE v.log_id = _log_id
     AND (v.stream_key, v.version) >= (_from_key, _from_version)
     AND (v.stream_key, v.version) < (next_key, next_version);
  GET DIAGNOSTICS removed = ROW_COUNT;
  next_key := coalesce(next_key, _from_key);
  next_version := coalesce(next_version, _from_version);
END
$$;

-- remove_stream_snapshots (private): deletes the next chunk of stream snapshots of a removed log.
--
-- Arguments: _log_id; _from_key  where the previous chunk ended.
-- Returns:   removed  snapshots deleted, limited to 500 and 2 MiB but at least one if any is left;
--            next_key  where to continue.
-- Errors:    none.
-- Tables:    stream_snapshots (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_stream_snapshots(
  _log_id bigint, _from_key bytea, OUT removed bigint, OUT next_key bytea)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  -- Appending a zero byte gives the next possible key.
  SELECT c.stream_key || E'\\x00'::bytea INTO next_key
    FROM (SELECT s.stream_key, octet_length(s.payload) AS byte_count,
                 sum(octet_length(s.payload)) OVER (ORDER BY s.stream_key) AS bytes
            FROM stream_snapshots s
           WHERE s.log_id = _log_id AND s.stream_key >= _from_key
           ORDER BY s.stream_key
           LIMIT 500) c
   WHERE c.bytes - c.byte_count < 2097152
   ORDER BY c.stream_key DESC
   LIMIT 1;
  DELETE FROM stream_snapshots s
   WHERE s.log_id = _log_id AND s.stream_key >= _from_key AND s.stream_key < next_key;
  GET DIAGNOSTICS removed = ROW_COUNT;
  next_key := coalesce(next_key, _from_key);
END
$$;

-- retire_log_objects (private): retires the next chunk of the remote objects of a removed log's partition.
--
-- Arguments: _log_id, _partition; _from  the end offset at which the previous chunk ended, initially 0.
-- Returns:   retired  the number of objects, at most 500 and 0 when finished; reached  where this chunk ended.
-- Errors:    none.
-- Tables:    remote_objects (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_log_objects(
  _log_id bigint, _partition int, _from bigint, OUT retired bigint, OUT reached bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH changed AS (
    UPDATE remote_objects o SET (state, retired_at, blocks) = ('retired', clock_timestamp(), NULL)
     WHERE o.ctid = ANY (ARRAY(SELECT s.ctid
                                 FROM remote_objects s
                                WHERE s.log_id = _log_id AND s.partition = _partition AND s.state = 'stored'
                                  AND s.end_offset >= _from
                                ORDER BY s.end_offset
                                LIMIT 500))
    RETURNING o.end_offset
  )
  SELECT count(*), coalesce(max(c.end_offset), 0) INTO retired, reached FROM changed c;
END
$$;

-- remove_log_rows (private): deletes the next chunk of a removed log's rows from one table.
--
-- Arguments: _table  its primary key begins with log_id; _log_id; _after  where the previous chunk ended, initially NULL.
-- Returns:   removed  rows found, at most 500; last_key  the primary key of the last one, NULL when finished.
-- Errors:    none.
-- Tables:    _table (written).
--
-- A row that another session updates meanwhile moves to another ctid, and is not deleted. It counts nevertheless, so
-- that the caller searches again.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_log_rows(
  _table regclass, _log_id bigint, _after jsonb, OUT removed bigint, OUT last_key jsonb)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_rows CONSTANT int := 500;
  _key      text;  -- the columns after log_id
  _bound    text := 'true';
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- the names are quoted
  SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY k.n) INTO STRICT _key
    FROM pg_index i
   CROSS JOIN LATERAL unnest(i.indkey) WITH ORDINALITY AS k (attnum, n)
    JOIN pg_attribute a ON a.attrelid = _table AND a.attnum = k.attnum
   WHERE i.indrelid = _table AND i.indisprimary AND k.n BETWEEN 2 AND i.indnkeyatts;
  IF _after IS NOT NULL THEN
    _bound := format('(%1$s) > (SELECT %1$s FROM jsonb_populate_record(NULL::%2$s, $2))', _key, _table);
  END IF;
  EXECUTE format(
    'WITH chunk AS (
       SELECT ctid, %1$s FROM %2$s WHERE log_id = $1 AND %3$s ORDER BY %1$s LIMIT $3
     ), deleted AS (
       DELETE FROM %2$s WHERE ctid = ANY (ARRAY(SELECT c.ctid FROM chunk c))
     )
     SELECT (SELECT count(*) FROM chunk),
            (SELECT to_jsonb(k) FROM (SELECT %1$s FROM chunk ORDER BY %1$s OFFSET $3 - 1) k)',
    _key, _table, _bound)
    INTO removed, last_key USING _log_id, _after, _max_rows;
END
$$;

-- latest_sequence_runs (private): joins adjacent runs, and returns the last five.
--
-- A Kafka producer has at most five batches in flight. The rows of one batch form one run.
CREATE OR REPLACE FUNCTION pgcursus_internal.latest_sequence_runs(_runs pgcursus_internal.sequence_run[])
RETURNS pgcursus_internal.sequence_run[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN ARRAY(
    SELECT ROW(j.producer_epoch, j.sequences, j.shift)::sequence_run
      FROM (SELECT r.producer_epoch, unnest(range_agg(r.sequences)) AS sequences, r.shift
              FROM unnest(_runs) r
             GROUP BY r.producer_epoch, r.shift) j
     ORDER BY j.producer_epoch DESC, j.sequences DESC
     LIMIT 5);
END
$$;

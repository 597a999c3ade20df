-- Verifying that a restored database has the records to which its state refers.
--
-- Problem
--   A dump that excludes the data of storage tables restores without an error. The end of a log is derived from its last row, so
--   offsets then restart below the positions of the queues, the groups and the relay. Queues count jobs that do not exist, and the
--   relay fails for all topics when it reuses an offset.
--
-- Design
--   storage_violations() reads every row, which takes too long after the restore of a large base backup. It also cannot see that
--   the end of a log is missing. The searches here use indexes, so their cost depends on the number of partitions.
--
-- Invariants
--   * A consistent snapshot of a sound database passes. A Kafka client may commit an offset beyond the end of a log, so committed
--     offsets count only if the database has no record at all.

-- check_restored_records: fails if a topic lacks records that the rest of the database says it has.
--
-- Errors:    data_corrupted.
-- Tables:    topic_definitions (read), and as logs_with_lost_ends() and logs_with_holes().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_restored_records()
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_names CONSTANT int := 10;  -- a dump without any record would list every topic
  _topics    text[];
BEGIN
  PERFORM FROM batch_storage_guard;
  _topics := ARRAY(SELECT format('"%s"', t.name)
                     FROM topic_definitions t
                    WHERE t.log_id IN (SELECT logs_with_lost_ends() UNION SELECT logs_with_holes())
                    ORDER BY t.name);
  IF _topics <> '{}' THEN
    RAISE EXCEPTION USING ERRCODE = 'data_corrupted',
      MESSAGE = format('database "%s" lacks records of %s: %s%s', current_database(), counted(cardinality(_topics), 'topic'),
                       array_to_string(_topics[:_max_names], ', '), CASE WHEN cardinality(_topics) > _max_names THEN ', ...' END),
      DETAIL = 'Other tables of pgcursus refer to those records. The dump may have excluded the data of only some tables.',
      HINT = 'Restore a complete dump. For one without records, use pg_dump --exclude-table-data=''pgcursus_internal.*'', and after '
             'restoring it run "pgcursusd migrate" and create the topics. To keep this database, remove those topics with drop_topic().';
  END IF;
END
$$;

-- logs_with_lost_ends (private): returns the logs that end before an offset which they must have reached.
--
-- Tables:    record_ids, cleaner_states, queue_deliveries, record_batches, offset_commits, queue_positions, stream_versions,
--            transaction_partitions, latest_keys (read), and as the view current_log_ends.
--
-- Removing records never lowers the end of a log; see partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.logs_with_lost_ends()
RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT e.log_id
    FROM current_log_ends e
    LEFT JOIN cleaner_states c USING (log_id, partition)
   WHERE e.end_offset < greatest(
           c.measured_offset, e.remote_end_offset,
           (SELECT max(i.base_offset) + 1 FROM record_ids i WHERE i.log_id = e.log_id AND i.partition = e.partition),
           (SELECT max(upper(d.offsets)) FROM queue_deliveries d WHERE d.log_id = e.log_id AND d.partition = e.partition));
  IF EXISTS (SELECT FROM record_batches) THEN
    RETURN;
  END IF;

  -- These tables have no index by offset, or can be ahead of a sound log.
  RETURN QUERY
  SELECT p.log_id
    FROM (SELECT o.log_id, o.partition, o.next_offset FROM offset_commits o JOIN group_definitions g USING (group_id) WHERE g.registered
           UNION ALL
          SELECT q.log_id, q.partition, q.next_offset FROM queue_positions q JOIN group_definitions g USING (group_id) WHERE g.registered
           UNION ALL
          SELECT v.log_id, v.partition, v.record_offset + 1 FROM stream_versions v
           UNION ALL
          SELECT x.log_id, x.partition, x.first_offset + 1 FROM transaction_partitions x
         ) AS r (log_id, partition, end_offset)
    JOIN partition_states p USING (log_id, partition)
   WHERE p.end_offset < r.end_offset
   UNION  -- compaction raises end_offset, but keeps the latest value of each key
  SELECT p.log_id
    FROM latest_keys k
    JOIN partition_states p USING (log_id, partition)
   WHERE k.record_offset >= p.earliest_offset AND k.deleted_at IS NULL AND p.erasure_count = 0;
END
$$;

-- logs_with_holes (private): returns the logs in which no storage table spans some retained offset.
--
-- Tables:    storage_tables (read), and as stored_spans(), partitions_with_gaps() and the view current_log_ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.logs_with_holes()
RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT o.log_id
    FROM (SELECT e.log_id, e.partition, int8range(e.earliest_offset, e.end_offset), true
            FROM current_log_ends e
            LEFT JOIN partitions_with_gaps() g USING (log_id, partition)
           WHERE g.log_id IS NULL AND e.earliest_offset < e.end_offset
           UNION ALL
          SELECT s.log_id, s.partition, s.offsets, false FROM storage_tables t, stored_spans(t.table_number) s
         ) AS o (log_id, partition, offsets, is_needed)
   GROUP BY o.log_id, o.partition
  HAVING NOT range_agg(o.offsets) FILTER (WHERE o.is_needed) <@ coalesce(range_agg(o.offsets) FILTER (WHERE NOT o.is_needed), '{}');
END
$$;

-- stored_spans (private): returns the offsets from the first to the last row that a storage table has of each partition.
--
-- Tables:    partition_states, the storage table (read).
--
-- A dump has all rows of a table or none, so the rows in between need no check.
CREATE OR REPLACE FUNCTION pgcursus_internal.stored_spans(_table_number int)
RETURNS TABLE (log_id bigint, partition int, offsets int8range)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY EXECUTE format($query$
    SELECT p.log_id, p.partition, int8range(f.base_offset, l.last_offset + 1)
      FROM partition_states p,
           LATERAL (SELECT b.base_offset FROM ONLY %1$s b WHERE b.log_id = p.log_id AND b.partition = p.partition
                     ORDER BY b.base_offset LIMIT 1) f,
           LATERAL (SELECT b.last_offset FROM ONLY %1$s b WHERE b.log_id = p.log_id AND b.partition = p.partition
                     ORDER BY b.base_offset DESC LIMIT 1) l$query$, storage_table(_table_number));
END
$$;

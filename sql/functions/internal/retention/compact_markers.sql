-- compact_markers: removes the markers of transactions that have no record left in a range of a compacted partition.
--
-- Arguments: _log_id, _partition; _from, _to  the range of offsets, excluding _to;
--            _before  a marker is removed if its transaction was found to be empty before this time.
-- Returns:   removed_count, removed_bytes; emptied_since  the earliest such time among the markers that have to wait.
-- Tables:    record_batches, transaction_partitions, removable_transactions (written).
--
-- As in Kafka (KIP-534), a consumer that has read a transaction's record has delete.retention.ms to reach the marker.
-- The caller excludes the partition's last row.
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_markers(
  _log_id bigint, _partition int, _from bigint, _to bigint, _before timestamptz,
  OUT removed_count bigint, OUT removed_bytes bigint, OUT emptied_since timestamptz)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  WITH empty AS MATERIALIZED (
    SELECT m.transaction_id, m.base_offset, m.byte_count, x.emptied_at, coalesce(x.emptied_at < _before, false) AS is_due
      FROM record_batches m
      JOIN transaction_partitions x USING (transaction_id, log_id, partition)
     WHERE m.log_id = _log_id AND m.partition = _partition AND m.base_offset >= _from AND m.base_offset < _to
       AND m.kind <> batch_kind('data') AND x.resolved
       AND NOT EXISTS (SELECT
                         FROM record_batches b
                        WHERE b.log_id = _log_id AND b.partition = _partition AND b.transaction_id = m.transaction_id
                          AND b.base_offset >= x.first_offset AND b.base_offset < m.base_offset
                       OFFSET 0)  -- a range scan for each marker, not a hash of the whole partition
  ), marked AS (
    UPDATE transaction_partitions x
       SET emptied_at = coalesce(e.emptied_at, clock_timestamp()),
           marker_offset = CASE WHEN e.is_due THEN -1 ELSE x.marker_offset END
      FROM empty e
     WHERE x.transaction_id = e.transaction_id AND x.log_id = _log_id AND x.partition = _partition
       AND (e.is_due OR e.emptied_at IS NULL)
  ), removed AS (
    DELETE FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset = ANY (ARRAY(SELECT e.base_offset FROM empty e WHERE e.is_due))
  ), removable AS (
    INSERT INTO removable_transactions (transaction_id) SELECT e.transaction_id FROM empty e WHERE e.is_due
        ON CONFLICT DO NOTHING
  )
  SELECT count(*) FILTER (WHERE e.is_due), coalesce(sum(e.byte_count) FILTER (WHERE e.is_due), 0),
         min(coalesce(e.emptied_at, clock_timestamp())) FILTER (WHERE NOT e.is_due)
    INTO removed_count, removed_bytes, emptied_since
    FROM empty e;
END
$$;

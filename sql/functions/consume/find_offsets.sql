-- find_offsets: the bounds of partitions, and where in them a time begins.
--
-- Arguments: _log_ids, _partitions  one element each for every question;
--            _times  likewise, Unix milliseconds: the first record that is not older is looked for. NULL: none is;
--                    9223372036854775807: the record with the greatest time.
-- Returns:   a row a question, in their order. Without a partition all columns are NULL but `place`, which counts
--            from 1. found_offset and found_time are NULL when there is no such record.
-- Errors:    none.
-- Tables:    partition_states, record_batches, transaction_partitions (read).
CREATE OR REPLACE FUNCTION pgcursus.find_offsets(_log_ids bigint[], _partitions int[], _times bigint[])
RETURNS TABLE (
  place int, earliest_offset bigint, end_offset bigint, stable_offset bigint, found_offset bigint, found_time bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT q.place::int, p.earliest_offset, ends.end_offset, coalesce(undecided.first_offset, ends.end_offset),
         found.found_offset, time_of_record(q.log_id, q.partition, found.found_offset)
    FROM unnest(_log_ids, _partitions, _times) WITH ORDINALITY AS q (log_id, partition, wanted, place)
    LEFT JOIN partition_states p USING (log_id, partition)
    LEFT JOIN LATERAL (SELECT partition_end(q.log_id, q.partition) AS end_offset) ends ON p.log_id IS NOT NULL
    LEFT JOIN LATERAL first_undecided(q.log_id, q.partition) undecided ON true
    LEFT JOIN LATERAL (
      SELECT CASE WHEN q.wanted = 9223372036854775807 THEN offset_of_latest_time(q.log_id, q.partition)
                  ELSE offset_at_timestamp(q.log_id, q.partition, q.wanted) END AS found_offset
       WHERE q.wanted IS NOT NULL AND p.log_id IS NOT NULL) found ON true
   ORDER BY q.place
$$;

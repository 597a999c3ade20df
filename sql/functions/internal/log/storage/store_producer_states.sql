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

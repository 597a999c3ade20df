-- partition_producers: the idempotent producers that recently wrote to a partition (Kafka's DescribeProducers).
--
-- Arguments: _log_id, _partition.
-- Returns:   producer  as producer_number(); epoch; last_sequence  NULL if its transaction has ended; appended_at;
--            first_offset  the first offset of its open transaction, or NULL.
-- Errors:    none.
-- Tables:    newest_batches, transaction_partitions (read).
--
-- A loose index scan: it visits each producer rather than each batch.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_producers(_log_id bigint, _partition int)
RETURNS TABLE (producer bigint, epoch bigint, last_sequence bigint, appended_at timestamptz, first_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _producer_id    pg_catalog.text := '';
  _transaction_id bigint;
BEGIN
  LOOP
    SELECT b.producer_id INTO _producer_id
      FROM newest_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id > _producer_id AND b.idempotent
     ORDER BY b.producer_id
     LIMIT 1;
    EXIT WHEN NOT FOUND;
    CONTINUE WHEN producer_number(_producer_id) IS NULL;
    SELECT producer_number(_producer_id, b.producer_epoch), b.producer_epoch % 32768, b.last_sequence, b.appended_at,
           b.transaction_id
      INTO producer, epoch, last_sequence, appended_at, _transaction_id
      FROM newest_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id AND b.idempotent
     ORDER BY b.producer_epoch DESC, b.last_sequence DESC
     LIMIT 1;
    SELECT x.first_offset INTO first_offset
      FROM transaction_partitions x
     WHERE x.transaction_id = _transaction_id AND x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved;
    IF _transaction_id IS NOT NULL AND NOT FOUND THEN
      last_sequence := NULL;
    END IF;
    RETURN NEXT;
  END LOOP;
END
$$;

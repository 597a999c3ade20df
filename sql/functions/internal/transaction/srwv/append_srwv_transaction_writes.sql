-- append_srwv_transaction_writes: moves the buffered writes of an SRWV cross-topic transaction to the log.
--
-- Arguments: _transaction_id  a transaction whose partitions exist and are locked by the caller;
--            _min_insync  as in append().
-- Returns:   one row per appended batch, in partition and offset order.
-- Errors:    lock_not_available if not enough replicas are in sync: retry.
-- Tables:    srwv_transaction_writes, and as append() (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.append_srwv_transaction_writes(_transaction_id text, _min_insync int)
RETURNS TABLE (log_id bigint, partition int, end_offset bigint, record_count int)
LANGUAGE plpgsql VOLATILE
AS $$
#variable_conflict use_column
DECLARE
  _batch  record;
  _result append_result;
BEGIN
  PERFORM check_standbys();
  FOR _batch IN
    WITH taken AS (
      DELETE FROM srwv_transaction_writes w WHERE w.transaction_id = _transaction_id RETURNING w.*
    )
    -- Batches of about 256 KiB, like a broker's.
    SELECT t.log_id, t.partition, count(*)::int AS record_count, array_agg(t.payload ORDER BY t.number) AS payloads,
           CASE WHEN count(t.key) > 0 THEN array_agg(t.key ORDER BY t.number) END AS keys
      FROM taken t
     GROUP BY t.log_id, t.partition, t.byte_total / 262144
     ORDER BY t.log_id, t.partition, t.byte_total / 262144
  LOOP
    _result := append(
      _batch.log_id, NULL, _batch.partition, _batch.record_count, NULL,
      _require_isr => true, _min_insync => _min_insync, _payloads => _batch.payloads, _keys => _batch.keys);
    IF _result.status IN ('too_few_replicas', 'standby_missing') THEN
      RAISE EXCEPTION USING ERRCODE = 'lock_not_available', MESSAGE = 'too few replicas are in sync';
    ELSIF _result.status <> 'appended' THEN
      PERFORM fail_append(_batch.log_id, _batch.partition, describe_rejection(_result));
    END IF;
    log_id := _batch.log_id;
    partition := _batch.partition;
    end_offset := _result.last_offset + 1;
    record_count := _batch.record_count;
    RETURN NEXT;
  END LOOP;
END
$$;

-- receipt_batches: parses receipts and groups them for acknowledge_records().
--
-- Returns:   one row per queue partition and holder, in lock order, with one of its receipts. Invalid receipts form a
--            row whose holder is NULL.
--
-- A receipt is GROUP_ID-LOG_ID-PARTITION-OFFSET-HOLDER. format_receipt() and broker/queue/queue_worker.c write them.
CREATE OR REPLACE FUNCTION pgcursus_internal.receipt_batches(_receipts text[])
RETURNS TABLE (group_id bigint, log_id bigint, partition int, holder text, offsets bigint[], records int, receipt text)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT p.part[1]::bigint, p.part[2]::bigint, p.part[3]::int, p.part[5], array_agg(p.part[4]::bigint), count(*)::int,
         min(p.receipt)
    FROM (SELECT CASE WHEN pgcursus_internal.is_receipt(r.receipt) THEN string_to_array(r.receipt, '-') END AS part, r.receipt
            FROM unnest(_receipts) AS r (receipt)
          OFFSET 0) p  -- parses each receipt once, not for each use of part
   GROUP BY 1, 2, 3, 4
   ORDER BY 2, 3, 1, 4
$$;

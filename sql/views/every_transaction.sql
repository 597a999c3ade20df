-- every_transaction: the view transactions, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_transaction AS
SELECT t.transactional_id,
       t.producer_id,
       t.producer_epoch,
       t.state,
       -- Written so that NOT is_final is a bounded search in the index of unfinished transactions.
       t.state NOT IN ('open', 'prepare_commit', 'prepare_abort')
         OR t.transaction_id <= (SELECT c.finished_up_to FROM pgcursus_internal.transaction_cleanup c
                                  ORDER BY c.checked_at DESC LIMIT 1) AS is_final,
       t.begun_at,
       t.deadline,
       t.changed_at,
       CASE WHEN t.state IN ('committed', 'aborted') THEN t.changed_at ELSE clock_timestamp() END
         - t.begun_at AS age,
       CASE WHEN counted.messages > 0 OR written.partitions = '{}' THEN counted.messages END AS messages,
       CASE WHEN t.state = 'open' THEN counts.offsets ELSE t.offset_count END AS offsets,
       t.group_name AS "group",
       written.partitions,
       written.blocked_records,
       t.session_epoch
  FROM pgcursus_internal.transaction_states t
  LEFT JOIN LATERAL (
    SELECT (SELECT coalesce(sum(r.request_count), 0) FROM pgcursus_internal.transaction_requests r
             WHERE r.transaction_id = t.transaction_id) AS messages,
           (SELECT count(*) FROM pgcursus_internal.transaction_offsets o
             WHERE o.transaction_id = t.transaction_id) AS offsets) counts ON t.state = 'open'
  CROSS JOIN LATERAL (
    SELECT CASE WHEN t.state = 'open' THEN counts.messages ELSE t.message_count END AS messages) counted
  CROSS JOIN LATERAL (
    SELECT coalesce(array_agg(coalesce(d.name, p.log_id::text) || '/' || p.partition
                              ORDER BY d.name, p.partition), '{}') AS partitions,
           coalesce(sum(CASE WHEN p.resolved THEN 0 ELSE b.end_offset - b.stable_offset END), 0)::bigint
             AS blocked_records
      FROM pgcursus_internal.transaction_partitions p
      LEFT JOIN pgcursus_internal.topic_definitions d USING (log_id)
      LEFT JOIN LATERAL (  -- OFFSET 0: only this partition's ends are computed, whatever the statistics
             SELECT e.end_offset, e.stable_offset
               FROM pgcursus_internal.every_partition e
              WHERE NOT p.resolved AND e.log_id = p.log_id AND e.partition = p.partition
             OFFSET 0) b ON true
     WHERE p.transaction_id = t.transaction_id) written;

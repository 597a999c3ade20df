-- check_kept_records: the findings of check_installation() about data that remains after its deletion or expiry by design.
--
-- Tables:    transaction_states, transaction_partitions, redriven_records, cleaner_states, latest_producers, latest_keys,
--            group_definitions, topic_definitions, partition_states (read).
--
-- The commands omit names, which a client has chosen and which may contain shell syntax.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_kept_records()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN QUERY
  SELECT 'transaction_holds_retention', 'warning',
         format('Transaction %s has been open for %s minutes. Its records and later ones cannot expire or be deleted.',
                x.transactional_id, floor(extract(epoch FROM now() - x.begun_at) / 60)),
         'Have its producer finish it, or abort it: pgcursus txn abort ID'
    FROM transaction_states x
   WHERE x.state IN ('open', 'prepare_commit', 'prepare_abort') AND x.begun_at < now() - interval '1 hour'
     AND EXISTS (SELECT FROM transaction_partitions p WHERE p.transaction_id = x.transaction_id)
   ORDER BY x.transaction_id
   LIMIT 10;

  RETURN QUERY
  SELECT 'removed_records_kept', 'notice',
         format('Queue %s has copies of %s redriven jobs of topic %s, whose dead letters no longer exist.', g.name, count(*), t.name),
         'Start its workers, or call cancel_job(). If the queue is abandoned: pgcursus group delete NAME'
    FROM redriven_records r
    JOIN group_definitions g ON g.group_id = r.group_id
    JOIN topic_definitions t ON t.log_id = r.log_id
   WHERE NOT EXISTS (SELECT
                       FROM topic_definitions l
                       JOIN partition_states p ON p.log_id = l.log_id AND p.partition = 0
                      WHERE l.log_id = r.letter_log_id AND p.log_start_offset <= r.letter_offset)
   GROUP BY g.name, t.name
   ORDER BY g.name, t.name
   LIMIT 10;

  RETURN QUERY
  SELECT 'removed_records_kept', 'notice',
         format('Topic %s has removed events, but keeps the key, the last version and the snapshot of each stream.', t.name),
         'To erase a snapshot, replace it. To erase the keys, truncate or delete the topic.'
    FROM topic_definitions t
   WHERE t.event_sourcing AND EXISTS (SELECT FROM partition_states p WHERE p.log_id = t.log_id AND p.log_start_offset > 0)
   ORDER BY t.name
   LIMIT 10;

  RETURN QUERY
  SELECT 'removed_records_kept', 'notice',
         format('Compaction of topic %s keeps records whose keys have a tombstone, because %s.', t.name, k.reason),
         'To erase them, delete the partition''s records up to the tombstone: pgcursus topic trim'
    FROM topic_definitions t
   CROSS JOIN LATERAL (
      SELECT CASE WHEN EXISTS (SELECT FROM cleaner_states u WHERE u.log_id = t.log_id AND u.keeps_keys AND u.deleted_since IS NOT NULL)
                  THEN 'it has records of CRS2 or SRWV transactions'
                  WHEN EXISTS (SELECT
                                 FROM latest_producers p
                                 JOIN latest_keys l USING (log_id, partition, record_key)
                                WHERE p.log_id = t.log_id AND l.deleted_at IS NOT NULL AND l.record_offset > p.record_offset)
                  THEN 'each is the newest record of its producer' END
      OFFSET 0) AS k (reason)
   WHERE t.cleanup_policy LIKE '%compact' AND k.reason IS NOT NULL
   ORDER BY t.name
   LIMIT 10;
END
$$;

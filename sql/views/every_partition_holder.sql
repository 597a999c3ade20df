-- every_partition_holder: the view partition_holders, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_partition_holder AS
WITH locks AS MATERIALIZED (
  SELECT l.pid, l.granted, l.mode = 'ExclusiveLock' AS is_exclusive, (l.classid::bigint << 32) | l.objid::bigint AS key
    FROM pg_catalog.pg_locks l
   WHERE l.locktype = 'advisory' AND l.objsubid = 1
     AND l.database = (SELECT d.oid FROM pg_catalog.pg_database d WHERE d.datname = current_database())
), held (key, topic, partition, "group") AS (
  SELECT DISTINCT l.key, t.name, (l.key & 65535)::int, NULL
    FROM locks l
    JOIN (SELECT d.name, d.log_id FROM pgcursus_internal.topic_definitions d
           UNION ALL
          SELECT '_kv_' || b.name, b.bucket_id FROM pgcursus_internal.kv_buckets b) t ON t.log_id = (l.key >> 16) & 4294967295
   WHERE l.granted AND l.key >> 48 IN (0, 28771)
   UNION ALL
  -- Inlines consumer_lock_key(), which readers may not execute.
  SELECT hashtextextended(format('%s/%s/%s', g.group_id, p.log_id, p.partition), 1) | (-9223372036854775808)::bigint,
         t.name, p.partition, g.name
    FROM pgcursus_internal.group_definitions g
    JOIN pgcursus_internal.topic_definitions t ON t.name = ANY (g.topics)
    JOIN pgcursus_internal.partition_states p USING (log_id)
   WHERE g.registered AND EXISTS (SELECT FROM locks l WHERE l.key < 0 AND l.is_exclusive)
)
SELECT p.topic,
       p.partition,
       h.pid,
       a.usename AS "user",
       a.application_name AS application,
       a.client_addr AS address,
       a.state,
       a.xact_start AS since,
       (SELECT count(*) FROM locks w WHERE w.key = h.key AND NOT w.granted) AS waiting,
       a.query,
       p."group"
  FROM held p
  JOIN locks h ON h.key = p.key AND h.granted
  LEFT JOIN pg_catalog.pg_stat_activity a ON a.pid = h.pid;

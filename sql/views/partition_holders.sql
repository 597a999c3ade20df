-- partition_holders: the PostgreSQL sessions that hold partition locks.
--
-- Brokers hold these locks for milliseconds, so a row that persists indicates an open application transaction. After
-- publish_now() or append_stream() it blocks other writers of the partition; after consume() other workers of the group
-- skip the partition. The activity of other roles is visible only to superusers and members of pg_read_all_stats.
--
-- Columns:
--   topic        topic name; a key-value bucket appears as partition 0 of _kv_BUCKET
--   partition    partition number, from 0
--   pid          backend process ID, for pg_terminate_backend()
--   user         the session's role
--   application  its application_name
--   address      client address; NULL for a Unix-domain socket
--   state        as in pg_stat_activity, for example idle in transaction
--   since        start of its transaction
--   waiting      number of sessions blocked on the lock; a broker that polls for it is not counted
--   query        its most recent statement
--   group        the group for which it consumes the partition; NULL for a writer
CREATE OR REPLACE VIEW pgcursus.partition_holders WITH (security_barrier) AS
SELECT v.*
  FROM pgcursus_internal.every_partition_holder v
 WHERE pgcursus_internal.is_authorized(current_user, 'inspect_topic', 'topic', v.topic)
   AND (v."group" IS NULL OR pgcursus_internal.is_authorized(current_user, 'describe_group', 'group', v."group"));

-- A topic gets an instance ID, by which a truncation tells it from an earlier topic of the same name.

-- ADD COLUMN with a volatile default would rewrite the table, which PostgreSQL rejects while functions use its row type.
ALTER TABLE pgcursus_internal.topic_definitions ADD COLUMN instance_id uuid, ADD COLUMN truncated_revision bigint;
UPDATE pgcursus_internal.topic_definitions SET instance_id = gen_random_uuid();
ALTER TABLE pgcursus_internal.topic_definitions
  ALTER COLUMN instance_id SET DEFAULT gen_random_uuid(), ALTER COLUMN instance_id SET NOT NULL;
COMMENT ON COLUMN pgcursus_internal.topic_definitions.instance_id IS
  'Unchanged by truncation. Random, because a restore or a failover can take topic_id back.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.truncated_revision IS
  'The revision that the last truncation produced, if it named instance_id; see truncate_topic().';
ALTER TYPE pgcursus_internal.topic_description ADD ATTRIBUTE instance_id text;

DROP FUNCTION IF EXISTS
  pgcursus_internal.describe_topic, pgcursus_internal.truncate_topic, pgcursus_internal.check_reservation,
  pgcursus_internal.read_stream_page, pgcursus_internal.join_group, pgcursus_internal.show_topic;

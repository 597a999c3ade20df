"""Statements that fill a database with topics and records in a second or two, without the functions that check them."""


def create(topics, partitions):
    """The topics are named t1, t2 and so on."""
    return f"""
        WITH created AS (
          INSERT INTO pgcursus_internal.topic_definitions (
            name, log_id, partition_count, replication_factor, idempotent, event_sourcing, aggregate_replay,
            cleanup_policy, partitioner, auth_policy)
          SELECT 't' || n, nextval('pgcursus_internal.log_ids'), {partitions}, 1, false, false, false,
                 'delete', 'murmur2', 'open'
            FROM generate_series(1, {topics}) n
          RETURNING log_id)
        INSERT INTO pgcursus_internal.partition_states (log_id, partition)
        SELECT log_id, generate_series(0, {partitions} - 1) FROM created"""


def append_first_records(table="newest_batches"):
    """One record of one byte for each partition. In record_batches, they are rows that outlived their storage table."""
    return f"""
        INSERT INTO pgcursus_internal.{table} (
          log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count, kind, idempotent, payloads,
          end_position)
        SELECT log_id, partition, 0, 0, now(), 1, 1, 0, false, '{{x}}', 1 FROM pgcursus_internal.partition_states;
        INSERT INTO pgcursus_internal.retention_schedule
        SELECT log_id, partition, now() FROM pgcursus_internal.partition_states"""

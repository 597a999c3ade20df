-- Reads and polls cost less: an index finds the epoch of an offset, and some functions get other arguments or results.

DROP FUNCTION IF EXISTS pgcursus_internal.epoch_of_offset, pgcursus_internal.queue_work, pgcursus_internal.queue_limit,
  pgcursus_internal.lagging_partitions, pgcursus_internal.batches_between;

-- An epoch that ended at 0 has no records. The condition also keeps the lookups by epoch from choosing this index.
CREATE INDEX log_epoch_ends_by_offset ON pgcursus_internal.log_epoch_ends (log_id, partition, end_offset, epoch) WHERE end_offset > 0;

-- The result of unpack_arrays(). The arrays are those of record_batches.
CREATE TYPE pgcursus_internal.unpacked_arrays AS (
  payloads           bytea[],
  keys               bytea[],
  timestamps         bigint[],
  event_types        text[],
  schema_versions    bigint[],
  aggregate_versions bigint[],
  metadata           text[],
  headers            bytea[],
  unsupported_codec  smallint
);

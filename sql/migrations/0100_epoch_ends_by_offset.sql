-- A read finds the epoch of an offset with one index lookup, however many epochs there are.

DROP FUNCTION IF EXISTS pgcursus_internal.epoch_of_offset;

-- An epoch that ended at 0 has no records. The condition also keeps the lookups by epoch from choosing this index.
CREATE INDEX log_epoch_ends_by_offset ON pgcursus_internal.log_epoch_ends (log_id, partition, end_offset, epoch) WHERE end_offset > 0;

-- expire_job_states() returns to the partitions in which it has left outcomes.

ALTER TABLE pgcursus_internal.job_state_cleanups ADD COLUMN checked_at timestamptz, SET (vacuum_truncate = off);
COMMENT ON COLUMN pgcursus_internal.job_state_cleanups.checked_at IS
  'When a cleanup left the outcomes of dead or redriven jobs behind. NULL: the log start offset has advanced since.';

-- DeleteRecords inserts into this table and must work on a full disk. Allocate its first page, as for removed_logs.
INSERT INTO pgcursus_internal.job_state_cleanups (log_id, partition) VALUES (-1, 0);
DELETE FROM pgcursus_internal.job_state_cleanups WHERE log_id = -1;

-- Earlier releases did not return to a partition for the outcomes that they had left.
INSERT INTO pgcursus_internal.job_state_cleanups (log_id, partition)
SELECT p.log_id, p.partition
  FROM pgcursus_internal.partition_states p
 WHERE p.earliest_offset > 0
   AND EXISTS (SELECT FROM pgcursus_internal.job_outcomes o
                WHERE o.log_id = p.log_id AND o.partition = p.partition AND o.record_offset < p.earliest_offset
               OFFSET 0)
    ON CONFLICT DO NOTHING;

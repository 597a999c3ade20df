-- maintain() measures the rate of publishing over a second, and runs a task once after a write.

ALTER TABLE pgcursus_internal.stand_in_leases
  DROP COLUMN written_at,
  ADD COLUMN busy_at timestamptz NOT NULL DEFAULT '-infinity';
COMMENT ON COLUMN pgcursus_internal.stand_in_leases.busy_at IS 'When the rate of publishing was last too high for notifications.';
COMMENT ON COLUMN pgcursus_internal.stand_in_leases.last_record_id IS 'The value of outbox_records_id_seq at published_at.';
COMMENT ON COLUMN pgcursus_internal.stand_in_leases.published_at IS
  'Since when published records are counted. It is at most a second before the last one.';
COMMENT ON COLUMN pgcursus_internal.stand_in_leases.write_count IS 'The last result of count_unnotified_writes().';
COMMENT ON COLUMN pgcursus_internal.stand_in_tasks.idle_due_at IS 'Applies instead until something is written.';

DROP FUNCTION IF EXISTS pgcursus_internal.dormant_housekeeping_tasks();

-- The size of a record counts all its columns. Existing rows keep their byte_count, so that none is rewritten.

ALTER TABLE pgcursus_internal.record_batches ADD COLUMN counts_all_columns boolean NOT NULL DEFAULT false;
ALTER TABLE pgcursus_internal.record_batches ALTER COLUMN counts_all_columns SET DEFAULT true;
COMMENT ON COLUMN pgcursus_internal.record_batches.byte_count IS
  'The sum of record_size() over the records, or the length of packed. See also counts_all_columns.';
COMMENT ON COLUMN pgcursus_internal.record_batches.counts_all_columns IS
  'False if the row was written before release 0.3.0, and byte_count has only keys and payloads. See the view sized_batches.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.byte_count IS 'Prefetched jobs: the size of the record.';

DO $$
BEGIN
  EXECUTE format('CREATE OR REPLACE VIEW pgcursus_internal.newest_batches AS SELECT * FROM pgcursus_internal.%I',
                 substring(pg_get_viewdef('pgcursus_internal.newest_batches'::regclass) FROM 'record_batches_[0-9]+'));
END
$$;

DROP FUNCTION IF EXISTS pgcursus_internal.append_events, pgcursus_internal.byte_count_of, pgcursus_internal.check_record_size,
  pgcursus_internal.logged_jobs, pgcursus_internal.queued_jobs, pgcursus_internal.record_rules;

-- Sizes and byte rates without reading every batch; see local_bytes in the view current_log_ends.

ALTER TABLE pgcursus_internal.record_batches ADD COLUMN end_position bigint;
COMMENT ON COLUMN pgcursus_internal.record_batches.end_position IS
  'The sum of byte_count over the appends to the partition, up to this row. NULL if the row was written by 0.1.0.';

ALTER TABLE pgcursus_internal.partition_states ADD COLUMN end_position bigint NOT NULL DEFAULT 0;
COMMENT ON COLUMN pgcursus_internal.partition_states.end_position IS
  'A lower bound of the last row''s end_position, which survives the deletion of the rows.';

DO $$
BEGIN
  EXECUTE format('CREATE OR REPLACE VIEW pgcursus_internal.newest_batches AS SELECT * FROM pgcursus_internal.%I',
                 substring(pg_get_viewdef('pgcursus_internal.newest_batches'::regclass) FROM 'record_batches_[0-9]+'));
END
$$;

ALTER TYPE pgcursus_internal.older_batch DROP ATTRIBUTE record_bytes, ADD ATTRIBUTE end_position bigint;

-- current_log_ends loses a column, so it must be dropped. CASCADE would also drop an application's views on ours, so ours
-- are emptied instead. All views are defined again after a migration.
DO $$
DECLARE
  _statement text;
BEGIN
  FOR _statement IN
    SELECT format('CREATE OR REPLACE VIEW %s AS SELECT %s', c.oid::regclass,
                  string_agg(format('NULL::%s AS %I', format_type(a.atttypid, a.atttypmod), a.attname), ', ' ORDER BY a.attnum))
      FROM pg_class c
      JOIN pg_attribute a ON a.attrelid = c.oid
     WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
       AND c.oid IN (SELECT r.ev_class
                       FROM pg_rewrite r
                       JOIN pg_depend d ON (d.classid, d.objid) = ('pg_rewrite'::regclass, r.oid)
                      WHERE d.refobjid = to_regclass('pgcursus_internal.current_log_ends'))
     GROUP BY c.oid
  LOOP
    EXECUTE _statement;
  END LOOP;
END
$$;
DROP VIEW IF EXISTS pgcursus_internal.current_log_ends;

-- These get another result.
DROP FUNCTION IF EXISTS pgcursus_internal.partition_tail, pgcursus_internal.topic_size_stats;

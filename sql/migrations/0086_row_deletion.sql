-- Housekeeping's step "erase" is now "delete", because erase() is something else.

ALTER TABLE pgcursus_internal.storage_tables DROP CONSTRAINT storage_tables_step_check;
UPDATE pgcursus_internal.storage_tables SET step = 'delete' WHERE step = 'erase';
ALTER TABLE pgcursus_internal.storage_tables ADD CHECK (step IN ('retain', 'assess', 'measure', 'delete'));
COMMENT ON COLUMN pgcursus_internal.storage_tables.step IS
  'The work in progress on a newest or closed table: retain (a retention pass), assess, measure or delete. NULL: none.';

DROP FUNCTION IF EXISTS pgcursus_internal.erase_batches, pgcursus_internal.erasure_share;

-- batch_slice_guard: the relation that SQL sessions read, and so lock, before they touch the slices.
--
-- It has one row and no column. Every public view and function that uses the slices selects from it, for two reasons:
--   * It raises an error if the snapshot needs a slice that has been truncated (check_slice_snapshot()).
--   * Housekeeping locks it to let overlapping SQL transactions drain (lock_slice_guard()). Appends and fetches of
--     brokers do not use it, so they continue meanwhile.
-- A view must name it in its own query: PostgreSQL then locks it before the planner locks the slices.
CREATE OR REPLACE VIEW pgcursus.batch_slice_guard AS
SELECT WHERE pgcursus.check_slice_snapshot();

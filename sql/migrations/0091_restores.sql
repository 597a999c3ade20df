-- A log epoch ends with the server's run. The default is evaluated once for the existing row, which keeps its xmin and stays valid.
ALTER TABLE pgcursus_internal.log_epoch_marker ADD COLUMN server_started_at timestamptz NOT NULL DEFAULT pg_postmaster_start_time();
COMMENT ON COLUMN pgcursus_internal.log_epoch_marker.server_started_at IS
  'Start of the server that wrote the row. A copy of a stopped server''s files differs in nothing else.';

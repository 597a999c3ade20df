-- A log epoch ends with the server's run. The default is evaluated once for the existing row, which keeps its xmin and stays valid.
ALTER TABLE pgcursus_internal.log_epoch_marker ADD COLUMN server_started_at timestamptz NOT NULL DEFAULT pg_postmaster_start_time();
COMMENT ON COLUMN pgcursus_internal.log_epoch_marker.server_started_at IS
  'Start of the server that wrote the row. A copy of a stopped server''s files differs in nothing else.';

-- The reserve reads its size from a table, so that it can grow without being replaced.
ALTER TABLE pgcursus_internal.disk_budget ADD COLUMN reserve_bytes bigint NOT NULL DEFAULT 0;
COMMENT ON COLUMN pgcursus_internal.disk_budget.reserve_bytes IS 'The size that disk_reserve gets when it is created or refreshed.';

-- As in create_disk_reserve(). finish.sql fills it. A reserve that was released stays so.
DO $$
BEGIN
  IF to_regclass('pgcursus_internal.disk_reserve') IS NOT NULL THEN
    DROP MATERIALIZED VIEW pgcursus_internal.disk_reserve CASCADE;
    CREATE MATERIALIZED VIEW pgcursus_internal.disk_reserve WITH (autovacuum_enabled = off) AS
    SELECT (SELECT string_agg(sha512(int4send(r) || int4send(n)), NULL) FROM generate_series(1, 31) n) AS filler
      FROM generate_series(1, (SELECT b.reserve_bytes / 8192 * 4 FROM pgcursus_internal.disk_budget b)::int) r;
  END IF;
END
$$;

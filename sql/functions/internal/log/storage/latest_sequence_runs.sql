-- latest_sequence_runs: joins adjacent runs, and returns the last five.
--
-- A Kafka producer has at most five batches in flight. The rows of one batch form one run.
CREATE OR REPLACE FUNCTION pgcursus_internal.latest_sequence_runs(_runs pgcursus_internal.sequence_run[])
RETURNS pgcursus_internal.sequence_run[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN ARRAY(
    SELECT ROW(j.producer_epoch, j.sequences, j.shift)::sequence_run
      FROM (SELECT r.producer_epoch, unnest(range_agg(r.sequences)) AS sequences, r.shift
              FROM unnest(_runs) r
             GROUP BY r.producer_epoch, r.shift) j
     ORDER BY j.producer_epoch DESC, j.sequences DESC
     LIMIT 5);
END
$$;

-- sink_has_work: tests whether a sink connector has records to deliver, or positions to commit. It writes nothing.
--
-- Tables:    as sink_positions() and claim_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_has_work(_group text, _topics text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM sink_positions(_group, _topics) p LEFT JOIN LATERAL partition_tail(p.log_id, p.partition) t ON true
     WHERE CASE WHEN p.committed IS NULL OR p.committed < p.earliest THEN true
                WHEN p.committed >= t.high_watermark THEN p.committed > t.end_offset
                ELSE (claim_partition(p.group_id, p.log_id, p.partition)).from_offset IS NOT NULL END);
END
$$;

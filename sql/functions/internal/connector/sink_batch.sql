-- sink_batch: next_sink_records(), and the accounting for offsets that were removed before the sink received them.
--
-- Returns:   records; skipped  the number of those offsets, which the group's position now passes.
-- Tables:    offset_commits (written), and as next_sink_records().
--
-- Without this, consume() would fail at such a gap. It still does if records are removed in between, and the step is
-- then retried.
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_batch(
  _group text, _topics text[], _max_records int, OUT records pgcursus.log_record[], OUT skipped bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  WITH overtaken AS (
    SELECT p.* FROM sink_positions(_group, _topics) p WHERE p.committed < p.earliest
  ), advanced AS (
    INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
    SELECT o.group_id, o.log_id, o.partition, o.earliest FROM overtaken o
        ON CONFLICT DO NOTHING
  )
  SELECT coalesce(sum(o.earliest - o.committed), 0)::bigint INTO skipped FROM overtaken o;
  records := next_sink_records(_group, _topics, _max_records);
END
$$;

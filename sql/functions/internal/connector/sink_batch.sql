-- sink_batch: next_sink_records(), and the accounting for offsets that were removed before the sink received them.
--
-- Returns:   records; skipped  the number of those offsets, which the group's position now passes.
-- Tables:    offset_commits (written), and as next_sink_records().
--
-- consume() starts at the log start offset silently. That offset is therefore read afterwards and compared with the
-- earlier position, so a concurrent removal is counted too.
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_batch(
  _group text, _topics text[], _max_records int, OUT records pgcursus.log_record[], OUT skipped bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _before CONSTANT jsonb := (SELECT jsonb_agg(p) FROM sink_positions(_group, _topics) p);
  _first  log_record;
BEGIN
  records := next_sink_records(_group, _topics, _max_records);
  _first := records[1];
  WITH overtaken AS (
    SELECT p.*, b.committed AS previous
      FROM sink_positions(_group, _topics) p
      JOIN jsonb_to_recordset(_before) b (group_id bigint, log_id bigint, partition int, committed bigint)
           USING (group_id, log_id, partition)
     WHERE b.committed < p.earliest
  ), advanced AS (
    INSERT INTO offset_commits (group_id, log_id, partition, next_offset)
    SELECT o.group_id, o.log_id, o.partition, o.earliest FROM overtaken o WHERE o.committed < o.earliest
        ON CONFLICT DO NOTHING
  )
  SELECT coalesce(sum(least(o.earliest, CASE WHEN (o.topic, o.partition) = (_first.topic, _first.partition) THEN _first."offset" END)
                      - o.previous), 0)::bigint INTO skipped
    FROM overtaken o;
END
$$;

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
#print_strict_params off
DECLARE
  _gaps record;
BEGIN
  SELECT coalesce(sum(p.earliest - p.committed), 0)::bigint AS count, min(p.group_id) AS group_id,
         array_agg(p.log_id) AS log_ids, array_agg(p.partition) AS partitions, array_agg(p.earliest) AS offsets
    INTO _gaps
    FROM sink_positions(_group, _topics) p
   WHERE p.committed < p.earliest;
  PERFORM store_offsets(_gaps.group_id, _gaps.log_ids, _gaps.partitions, _gaps.offsets);
  skipped := _gaps.count;
  records := next_sink_records(_group, _topics, _max_records);
END
$$;

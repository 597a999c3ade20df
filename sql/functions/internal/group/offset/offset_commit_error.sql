-- offset_commit_error: validates offsets after a successful check_commit_fence().
--
-- Returns:   NULL if all are valid; otherwise {code, fields} for the first invalid one: offset_regression below the
--            committed offset, or offset_out_of_range beyond the log end, which would silently skip records.
-- Tables:    offset_commits, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_commit_error(
  _fence pgcursus_internal.commit_fence, _group text, _topic text, _partitions int[], _offsets bigint[])
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (
    SELECT CASE WHEN o.current > o.next_offset THEN
             jsonb_build_object('code', 'offset_regression', 'fields', jsonb_build_object('reason', format(
               'a committed offset cannot move backward: group=%s topic=%s partition=%s current=%s got=%s',
               _group, _topic, o.partition, o.current, o.next_offset)))
           ELSE
             jsonb_build_object('code', 'offset_out_of_range', 'fields', jsonb_build_object(
               'partition', o.partition, 'requested', o.next_offset,
               'earliest', o.earliest_offset, 'latest', o.end_offset))
           END
      FROM (SELECT c.partition, c.next_offset, c.ordinal, p.log_start_offset AS earliest_offset,
                   committed_offset((_fence).group_id, p.log_id, p.partition) AS current,
                   partition_end(p.log_id, p.partition) AS end_offset
              FROM unnest(_partitions, _offsets) WITH ORDINALITY AS c (partition, next_offset, ordinal)
              JOIN partition_states p ON p.log_id = (_fence).log_id AND p.partition = c.partition) o
     WHERE o.current > o.next_offset OR o.next_offset > o.end_offset
     ORDER BY o.ordinal
     LIMIT 1);
END
$$;

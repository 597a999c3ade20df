-- consumer_group_assign_range: the range assignor: gives each subscriber consecutive partitions of each topic of a pool.
--
-- Arguments: a row of consumer_group_pools().
-- Tables:    group_assignments (written).
--
-- With n partitions and m subscribers, each gets n / m partitions and the first n mod m get one more. Topics with the
-- same subscribers and partition count are therefore co-partitioned.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_assign_range(
  _group_id bigint, _members text[], _log_ids bigint[], _partition_counts int[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _count   int;
  _targets text[];  -- by partition number + 1
BEGIN
  FOR _index IN 1 .. cardinality(_log_ids) LOOP
    _count := _partition_counts[_index];
    _targets := ARRAY(
      SELECT m.id
        FROM unnest(_members) WITH ORDINALITY AS m (id, ordinal),
             generate_series(1, _count / cardinality(_members) + (m.ordinal <= _count % cardinality(_members))::int)
       ORDER BY m.ordinal);
    UPDATE group_assignments a SET target = _targets[a.partition + 1]
     WHERE a.group_id = _group_id AND a.source_id = _log_ids[_index]
       AND a.target IS DISTINCT FROM _targets[a.partition + 1];
  END LOOP;
END
$$;

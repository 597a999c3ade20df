-- partitions_in_range: maps a range of indexes in a group's concatenated partition list to topics and partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.partitions_in_range(
  _topics text[], _partition_counts int[], _first int, _count int)
RETURNS TABLE (topic text, partition int)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT t.topic, p.n
    FROM (SELECT u.topic, u.partitions, u.ordinal,
                 sum(u.partitions) OVER (ORDER BY u.ordinal) - u.partitions AS start
            FROM unnest(_topics, _partition_counts) WITH ORDINALITY
                   AS u (topic, partitions, ordinal)) t
   CROSS JOIN LATERAL generate_series(greatest(_first - t.start, 0)::int,
                                      least(_first + _count - t.start, t.partitions)::int - 1) AS p (n)
   ORDER BY t.ordinal, p.n
$$;

-- transactional_id_count: returns the number of unexpired transactional ids.
--
-- Arguments: _principal  their creator; empty: those of the whole cluster.
-- Tables:    transactional_id_counts (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.transactional_id_count(_principal text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT coalesce(sum(newest.id_count), 0)::bigint
            FROM generate_series(0, 7) AS s (slot)
           CROSS JOIN LATERAL (
              SELECT c.id_count
                FROM transactional_id_counts c
               WHERE c.principal = _principal AND c.slot = s.slot
               ORDER BY c.version DESC
               LIMIT 1) newest);
END
$$;

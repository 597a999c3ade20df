-- dead_tuple_bytes: estimates the space of a storage table's deleted rows that VACUUM has not removed yet.
--
-- Arguments: _storage  the number of the table.
-- Returns:   bytes in the heap and the TOAST table.
-- Errors:    none.
-- Tables:    pg_class (read).
--
-- It includes the deletions that this session has not reported yet. A tuple has at most a quarter of a page.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_tuple_bytes(_storage int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT sum(d.tuples * least(2048, pg_relation_size(c.oid) / greatest(c.reltuples::bigint, d.tuples, 1)))::bigint
            FROM pg_class t
            JOIN pg_class c ON c.oid IN (t.oid, t.reltoastrelid)
           CROSS JOIN LATERAL (SELECT pg_stat_get_dead_tuples(c.oid) + pg_stat_get_xact_tuples_deleted(c.oid)) AS d (tuples)
           WHERE t.oid = storage_table(_storage));
END
$$;

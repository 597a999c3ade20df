-- disk_reserve_capacity: how many bytes of records fit in the space of disk_reserve.
--
-- Arguments: none.
-- Returns:   half of its size, or of its target size while it is released. The other half is for indexes and metadata.
-- Errors:    none.
-- Tables:    as disk_reserve_target().
CREATE OR REPLACE FUNCTION pgcursus_internal.disk_reserve_capacity()
RETURNS bigint
LANGUAGE sql VOLATILE
AS $$
  SELECT coalesce(pg_relation_size(to_regclass('pgcursus_internal.disk_reserve')), pgcursus_internal.disk_reserve_target()) / 2
$$;
